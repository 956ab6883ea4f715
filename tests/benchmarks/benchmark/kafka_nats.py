"""Three nodes of Kafka or of NATS on loopback."""

import os
import subprocess
import sys
from typing import Any

from groups import systems

JAVA = systems.HERE / "java"
CLASS_PATH = f"{JAVA}/target/classes:{JAVA}/target/lib/*"


def prepare_java() -> None:
    """Fetches Kafka and the clients, and compiles the loads."""
    systems.fetch_libraries(JAVA)
    flags = ["-proc:none", "-Xlint:all,-path,-classfile", "-Werror", "-cp", CLASS_PATH, "-d", "target/classes"]
    subprocess.run(["javac", *flags, *JAVA.glob("*.java")], cwd=JAVA, check=True)


class Kafka(systems.System):  # type: ignore[misc]
    """Each node is a broker and a controller, with Kafka's default heap and without logging."""

    def __init__(self, folder: str) -> None:
        super().__init__(folder, 3)

    def start(self) -> Any:
        java, cluster_id = ["java", "-Xms1g", "-Xmx1g", "-XX:+UseG1GC", "-cp", CLASS_PATH], os.urandom(11).hex()
        voters = ",".join(f"{node}@127.0.0.1:{port}" for node, port in enumerate(self.peer_ports))
        for node, port in enumerate(self.ports):
            file = f"broker-n{node}.conf"
            settings = ["process.roles=broker,controller", f"node.id={node}", f"controller.quorum.voters={voters}"]
            settings += [f"listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{self.peer_ports[node]}"]
            settings += ["controller.listener.names=CONTROLLER", f"log.dirs=store-n{node}", "min.insync.replicas=2"]
            # Retention has to keep up with the load.
            settings += ["log.retention.check.interval.ms=500", "log.segment.delete.delay.ms=0"]
            self.write(file, [*settings, "log.initial.task.delay.ms=0"])
            formatting = [*java, "kafka.tools.StorageTool", "format", "-t", cluster_id, "-c", file]
            subprocess.run(formatting, cwd=self.folder, stdout=sys.stderr, check=True)
            self.spawn(f"broker-n{node}", [*java, "kafka.Kafka", file])
        self.poll("Kafka listens", lambda: all(map(systems.is_listening, self.ports)))
        return self


class Nats(systems.System):  # type: ignore[misc]
    """JetStream as it is shipped, which syncs every two minutes."""

    def __init__(self, folder: str) -> None:
        super().__init__(folder, 3)

    def start(self) -> Any:
        routes = [f"nats://127.0.0.1:{port}" for port in self.peer_ports]
        for node, port in enumerate(self.ports):
            own = ["-n", f"n{node}", "-a", "127.0.0.1", "-p", str(port), "-js", "-sd", f"store-n{node}"]
            cluster = ["--cluster_name", "peers", "--cluster", routes[node], "--routes", ",".join(routes)]
            self.spawn(f"broker-n{node}", ["nats-server", *own, *cluster])
        for name in self.processes:
            self.await_text(name, "metadata leader")
        return self
