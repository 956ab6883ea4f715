"""Builds and starts the programs of clients/, and follows what they print."""

import fcntl
import os
import re
import subprocess
from pathlib import Path
from typing import Self

from flows import AMQP, GO, GRPC, JAVA_4, JAVA_4_ORDERED, JAVA_5, JAVA_5_ORDERED, KEYS, MQTT, Flow, History, flows_of
from network import GRPC_PORT, NAME_SERVER_PORT, Machine, at_all_members, execute
from plans import HELD, PROJECT, Mode, Plan
from servers import APPLICATION
from waiting import require

SOURCES = Path(__file__).resolve().parent / "clients"
OFFICIAL = PROJECT / "tests/clients"
PYTHON = OFFICIAL / "gateways/target/python/venv/bin/python"
BUILT = PROJECT / "target/machines"
MAIN_CLASSES = {"java-5.5.1": "Remoting", "java-4.9.8": "Remoting", "v5-java": "Grpc"}
LIGHT_JVM = ["-Xmx192m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData"]
EVENT = re.compile(rb"^(acknowledged|failed|delivered) (\S+) (\d+) (\d+)", re.MULTILINE)


def build() -> None:
    """With the libraries of tests/clients, so that their versions are kept in one place."""
    BUILT.mkdir(parents=True, exist_ok=True)
    for suite, main in MAIN_CLASSES.items():
        libraries = execute(OFFICIAL / "prepare", suite).strip() + "/lib/*"
        sources = [SOURCES / "Events.java", SOURCES / f"{main}.java"]
        execute("javac", "-proc:none", "-cp", libraries, "-d", BUILT / suite, *sources)
        (BUILT / suite / "classpath").write_text(f"{BUILT / suite}:{libraries}")
    execute(OFFICIAL / "prepare", "gateways-python")
    go_build = ["go", "build", "-buildvcs=false", "-mod=readonly"]
    subprocess.run([*go_build, "-o", BUILT / "go", SOURCES / "client.go"], cwd=OFFICIAL / "go", check=True)


class EventLogs:
    """Follows what clients print."""

    def __init__(self, by_topic: dict[str, History]) -> None:
        self.by_topic = by_topic
        self.read_bytes: dict[Path, int] = {}

    def histories(self) -> dict[str, History]:
        """By topic, up to now."""
        for path, position in self.read_bytes.items():
            with path.open("rb") as log:
                log.seek(position)
                whole_lines = log.read().rpartition(b"\n")[0]
            self.read_bytes[path] += len(whole_lines)
            for event, topic, at_ms, number in EVENT.findall(whole_lines):
                self.by_topic[topic.decode()].note(event.decode(), int(number), int(at_ms) / 1000)
        return self.by_topic

    def steady_since(self, moment: float) -> bool:
        return all(history.steady_since(moment) for history in self.histories().values())

    def have_delivered(self, began: float, ended: float) -> bool:
        return not any(history.undelivered(began, ended) for history in self.histories().values())


class Clients(EventLogs):
    def __init__(self, machine: Machine, flows: list[Flow], is_secured: bool, *java_options: str) -> None:
        super().__init__({flow.topic: History() for flow in flows})
        self.machine, self.is_secured, self.java_options = machine, is_secured, java_options
        self.processes: list[subprocess.Popen[bytes]] = []
        if is_secured:
            os.environ["CLIENT_USER"], os.environ["CLIENT_PASSWORD"] = APPLICATION

    @classmethod
    def of_mode(cls, machine: Machine, plan: Plan) -> Self:
        """Starts all clients that the mode has."""
        clients = cls(machine, flows_of(plan.mode), plan.mode == Mode.SECURED)
        name_servers = at_all_members(NAME_SERVER_PORT)
        endpoints = f"{plan.group_address}:{GRPC_PORT}" if plan.mode != Mode.DIRECT else at_all_members(GRPC_PORT)
        # Sites and JVMs take turns, because among many starting JVMs a client misses the deadline of its first call.
        with open(__file__) as turn:
            fcntl.flock(turn, fcntl.LOCK_EX)
            clients.start_java("v5-java", endpoints, GRPC.topic)
            clients.start_java("java-5.5.1", name_servers, JAVA_5.topic, JAVA_5_ORDERED.topic, str(KEYS))
            clients.start_java("java-4.9.8", name_servers, JAVA_4.topic, JAVA_4_ORDERED.topic, str(KEYS))
            for role in ("consume", "produce") if GO in flows_of(plan.mode) else ():
                clients.start(f"go-{role}", BUILT / "go", role, name_servers, GO.topic)
            if plan.mode in HELD:
                gateways = [PYTHON, SOURCES / "reconnecting.py"]
                clients.start("gateways", *gateways, plan.group_address, MQTT.topic, AMQP.topic)
            require("all producers send", lambda: all(it.acknowledged for it in clients.histories().values()))
        return clients

    def start_java(self, suite: str, *arguments: str) -> None:
        options = [f"-Duser.home={self.machine.folder / suite}", "-cp", (BUILT / suite / "classpath").read_text()]
        options += ["-Dtls.enable=true"] if self.is_secured else []
        self.start(suite, "java", *LIGHT_JVM, *self.java_options, *options, MAIN_CLASSES[suite], *arguments)
        require(f"{suite} sends", lambda: EVENT.search(self.machine.log(suite).read_bytes()))

    def start(self, name: str, *command: str | Path) -> None:
        self.processes.append(self.machine.start(name, *command))
        self.read_bytes[self.machine.log(name)] = 0

    def stop(self) -> None:
        for process in self.processes:
            process.kill()
            process.wait()
