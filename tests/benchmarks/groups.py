"""A group of three on loopback, for the measuring scripts."""

import subprocess
from importlib import import_module
from typing import Any

# They have no annotations.
systems: Any = import_module("systems")
measuring: Any = import_module("measuring")

LOOPBACK = ["bindAddress=127.0.0.1", "vipChannelEnable=false"]


def group(folder: str | None, settings: list[str], **attributes: object) -> Any:
    every = [*LOOPBACK, "grpcServerPort=0", *settings]
    return measuring.running(systems.RaftmqWithMetrics, folder, extra_settings=every, **attributes)


def admin(system: Any, line: str, *more: str) -> bool:
    command = [systems.RAFTMQ, "admin", *line.split(), *more, "-n", system.name_servers, "-c", "RaftCluster"]
    return subprocess.run(command, stdout=subprocess.DEVNULL, check=False).returncode == 0


def metric(system: Any, name: str, absent: float = float("nan")) -> float:
    return float(system.leaders_metrics().get((name, None), absent))
