"""Servers of MQTT and AMQP on loopback: a group of raftmq, and Debian's mosquitto and RabbitMQ."""

import os
import re
import signal
import socket
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from groups import LOOPBACK, systems

RABBITMQ = "/usr/lib/rabbitmq/bin/rabbitmq-server"
BOOT_LIMIT_S = 120


class WithGateways(systems.Raftmq):  # type: ignore[misc]
    def __init__(self, folder: str, **options: Path) -> None:
        super().__init__(folder, **options)
        ports = systems.free_ports(6)
        self.gateway_ports = {"mqtt": ports[:3], "amqp": ports[3:]}

    def broker_settings(self, member: int) -> list[str]:
        own = [f"{name}Port={ports[member]}" for name, ports in self.gateway_ports.items()]
        return [*super().broker_settings(member), *LOOPBACK, *own]

    def port(self, name: str, behind_leader: int = 0) -> int:
        return int(self.gateway_ports[name][(self.leading_member + behind_leader) % 3])


@contextmanager
def server(command: list[str], port: int, folder: Path, variables: dict[str, str]) -> Iterator[None]:
    environment, deadline = os.environ | variables, time.monotonic() + BOOT_LIMIT_S
    with (folder / f"{port}.log").open("w") as log:
        process = subprocess.Popen(command, cwd=folder, env=environment, stdout=log, stderr=log, start_new_session=True)
    try:
        while not systems.is_listening(port):
            if process.poll() is not None or time.monotonic() > deadline:
                raise SystemExit(f"{command[0]} does not start: {(folder / f'{port}.log').read_text()[-2000:]}")
            time.sleep(0.2)
        yield
    finally:
        if process.poll() is None:
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def held_port(stack: ExitStack) -> int:
    """A port on which a server can listen later, and which the system gives to nobody else meanwhile."""
    holder = stack.enter_context(socket.socket())
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", 0))
    return int(holder.getsockname()[1])


def mosquitto(stack: ExitStack, folder: Path, more: str = "") -> int:
    """One process that keeps messages in memory."""
    port = held_port(stack)
    settings = f"listener {port} 127.0.0.1\nallow_anonymous true\nmax_queued_messages 0\nmax_inflight_messages 0\n"
    (folder / "mosquitto.conf").write_text(settings + more + "set_tcp_nodelay true\n")
    stack.enter_context(server(["/usr/sbin/mosquitto", "-c", "mosquitto.conf"], port, folder, {}))
    return port


def rabbitmq(stack: ExitStack, folder: Path, count: int = 3) -> int:
    """Up to three nodes. A queue is led by the one at which it is declared."""
    mapper, *ports = [held_port(stack) for _ in range(7)]
    stack.enter_context(server(["epmd", "-address", "127.0.0.1", "-port", str(mapper)], mapper, folder, {}))
    nodes = [f"cluster_formation.classic_config.nodes.{n + 1} = n{n}@localhost" for n in range(count)]
    (folder / "plugins").write_text("[].\n")
    for n in range(count):
        own = [f"listeners.tcp.1 = 127.0.0.1:{ports[n]}", "distribution.listener.interface = 127.0.0.1"]
        own += ["cluster_formation.peer_discovery_backend = classic_config"] if n else []
        (folder / f"n{n}.conf").write_text("\n".join(own + (nodes if n else [])) + "\n")
        variables = {"NODENAME": f"n{n}@localhost", "DIST_PORT": ports[3 + n], "CONFIG_FILE": folder / f"n{n}.conf"}
        variables |= {"MNESIA_BASE": folder, "LOG_BASE": folder, "ENABLED_PLUGINS_FILE": folder / "plugins"}
        named = {f"RABBITMQ_{name}": str(value) for name, value in variables.items()}
        named |= {"HOME": str(folder), "ERL_EPMD_PORT": str(mapper)}
        stack.enter_context(server([RABBITMQ], ports[n], folder, named))
    log = (folder / "n0@localhost.log").read_text()
    assert all(re.search(f"node '?n{n}@localhost'? up", log) for n in range(1, count)), "the nodes are no cluster"
    return ports[0]


def private_kib(system: Any, member: int) -> int:
    status = Path(f"/proc/{system.processes[f'broker-n{member}'].pid}/status").read_text()
    return int(re.findall(r"RssAnon:\s+(\d+)", status)[0])
