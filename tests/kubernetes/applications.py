"""Stock clients of four kinds, inside the cluster and outside. Each sends five messages a second to its own topic."""

import os
import subprocess
from pathlib import Path
from typing import Self

from flows import KEYS, History
from network import execute
from release import Release
from servers import APPLICATION, QUEUES
from stock import BUILT, EVENT, LIGHT_JVM, OFFICIAL, EventLogs
from trials import announce
from waiting import require

KINDS = ("java", "ordered", "grpc", "python", "go")
NAME_SERVERS = 2
# The chart's node ports.
NAME_SERVER_NODE_PORT, GRPC_NODE_PORT = 30876, 30081


class Applications(EventLogs):
    """A topic's name is its kind of client, its place and a suffix, such as go-inside-1."""

    def __init__(self, release: Release, logs: Path, suffix: int) -> None:
        self.release, self.arguments, self.logs = release, release.arguments, logs / str(suffix)
        self.places = [f"{it}-{suffix}" for it in ("inside", "outside") if getattr(self.arguments, it)]
        self.processes: list[subprocess.Popen[bytes]] = []
        super().__init__({f"{kind}-{place}": History() for place in self.places for kind in KINDS})

    def __enter__(self) -> Self:
        self.logs.mkdir(parents=True)
        for topic in self.by_topic:
            queues = ["-r", str(QUEUES), "-w", str(QUEUES), "-o", str(topic.startswith("ordered")).lower()]
            self.release.admin("updateTopic", "-c", "RaftCluster", "-t", topic, *queues)
        try:
            for place in self.places:
                self.start_at(place)
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        for process in self.processes:
            process.kill()
            process.wait()

    def start_at(self, place: str) -> None:
        announce(f"starting the clients {place}")
        numbers = range(NAME_SERVERS)
        if place.startswith("inside"):
            name_servers = ";".join(f"raftmq-namesrv-{it}.{self.release.domain}:9876" for it in numbers)
            # Go's client takes only IP addresses.
            for_go = ";".join(f"{self.release.cluster_ip(f'raftmq-namesrv-{it}')}:9876" for it in numbers)
            endpoints = f"raftmq-group.{self.release.domain}:8081"
        else:
            host = self.arguments.external_host
            name_servers = for_go = ";".join(f"{host}:{NAME_SERVER_NODE_PORT + it}" for it in numbers)
            endpoints = f"{host}:{GRPC_NODE_PORT}"
        topics = [f"java-{place}", f"ordered-{place}", str(KEYS)]
        self.start("java", place, *self.java("java-5.5.1", place), "Remoting", name_servers, *topics)
        self.start("grpc", place, *self.java("v5-java", place), "Grpc", endpoints, f"grpc-{place}")
        python = execute(OFFICIAL / "prepare", "v5-python").strip() + "/venv/bin/python"
        self.start("python", place, python, Path(__file__).with_name("grpc_client.py"), endpoints, f"python-{place}")
        self.start("go-consumer", place, BUILT / "go", "consume", for_go, f"go-{place}", prints=False)
        self.start("go", place, BUILT / "go", "produce", for_go, f"go-{place}")

    def java(self, suite: str, place: str) -> list[str]:
        classes = (BUILT / suite / "classpath").read_text()
        return ["java", *LIGHT_JVM, f"-Duser.home={self.logs / place / suite}", "-Dtls.enable=true", "-cp", classes]

    def start(self, name: str, place: str, *command: str | Path, prints: bool = True) -> None:
        path, user, password = self.logs / f"{name}-{place}.log", APPLICATION[0], self.release.password
        variables = os.environ | {"CLIENT_USER": user, "CLIENT_PASSWORD": password, "HOME": str(self.logs / place)}
        with path.open("wb") as log:
            wrapped = [*getattr(self.arguments, place.partition("-")[0]), *command]
            self.processes.append(subprocess.Popen(wrapped, stdout=log, stderr=subprocess.STDOUT, env=variables))
        self.read_bytes[path] = 0
        if prints:
            require(f"{path.name} has a send", lambda: EVENT.search(path.read_bytes()))
