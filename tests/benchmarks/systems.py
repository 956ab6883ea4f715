"""The systems that are compared: how each is started, which broker leads, and how it is stopped.

Each lives in a folder of its own on loopback ports that were free. Only one is under load at a time.
"""

import http.client
import itertools
import os
import re
import shutil
import signal
import socket
import struct
import subprocess
import sys
import time
import json
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
RAFTMQ = Path(os.environ.get("RAFTMQ_PROGRAM", ROOT / "target" / "release" / "raftmq")).resolve()
BROKER_NAME = "RaftNode00"
BOOT_LIMIT_S = 90
JVM = (
    "-Xms1g -Xmx1g -XX:MaxDirectMemorySize=1g"
    " --add-exports=java.base/sun.nio.ch=ALL-UNNAMED"
    " --add-exports=java.base/jdk.internal.ref=ALL-UNNAMED"
    " --add-opens=java.base/java.nio=ALL-UNNAMED"
    " --add-opens=java.base/sun.nio.ch=ALL-UNNAMED"
).split()


# Below the range from which the kernel takes the ports of outgoing connections: one of those could take a port before
# its server binds it. The process id keeps scripts apart that run at the same time.
PORTS = itertools.islice(itertools.cycle(range(12_000, 20_000, 4)), os.getpid() * 97 % 2_000, None)


def is_free(port: int) -> bool:
    with socket.socket() as probe:
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def fetch_libraries(folder: Path) -> None:
    """Copies the dependencies of a folder's pom.xml into its target/lib, unless they are up to date."""
    libraries = folder / "target" / "lib"
    if not libraries.exists() or libraries.stat().st_mtime < (folder / "pom.xml").stat().st_mtime:
        shutil.rmtree(libraries, ignore_errors=True)
        command = ["mvn", "-q", "-B", "validate", "dependency:copy-dependencies"]
        subprocess.run(command, cwd=folder, stdout=sys.stderr, check=True)


def free_ports(count):
    """They are four apart, because a RocketMQ broker also listens at its port minus 2 and plus 1."""
    return list(itertools.islice(filter(is_free, PORTS), count))


def frame(code, fields, body=b""):
    """A request of the remoting protocol."""
    header = json.dumps({"code": code, "language": "JAVA", "version": 493, "opaque": code, "flag": 0,
                         "serializeTypeCurrentRPC": "JSON", "extFields": fields}).encode()
    return struct.pack(">II", 4 + len(header) + len(body), len(header)) + header + body


def cluster(name_server_port):
    """The brokers' addresses by broker name and broker id, as the name server knows them (request code 106)."""
    with socket.create_connection(("127.0.0.1", name_server_port), timeout=5) as connection:
        connection.sendall(frame(106, {}))
        answer = connection.makefile("rb")
        total, header_bytes = struct.unpack(">II", answer.read(8))
        body = answer.read(total - 4)[header_bytes & 0xFFFFFF:].decode()
    brokers = {}
    for before, addresses, after in re.findall(r'\{([^{}]*)"brokerAddrs":\{([^}]*)\}([^{}]*)\}', body):
        name = re.search(r'"brokerName":"([^"]+)"', before + after).group(1)
        pairs = re.findall(r'"?(\d+)"?:"([^"]+)"', addresses)
        brokers[name] = {int(broker_id): address for broker_id, address in pairs}
    return brokers


def broker_ids(name_server_port):
    """The addresses of the only group, by broker id."""
    return cluster(name_server_port).get(BROKER_NAME, {})


class System:
    """A name server and brokers. Subclasses know how a process is started and configured."""

    def __init__(self, folder, members):
        self.folder = Path(folder)
        shutil.rmtree(self.folder, ignore_errors=True)
        (self.folder / "pids").mkdir(parents=True)
        ports = free_ports(1 + 2 * members)
        self.name_server_port = ports[0]
        self.ports = ports[1:1 + members]
        self.peer_ports = ports[1 + members:]
        self.processes = {}

    @property
    def name_servers(self):
        return "127.0.0.1:%d" % self.name_server_port

    @property
    def leader(self):
        """The address of the only group's leader."""
        return broker_ids(self.name_server_port)[0]

    @property
    def leading_member(self):
        return self.ports.index(int(self.leader.rsplit(":", 1)[1]))

    def kill_leader(self):
        port = self.leader.rsplit(":", 1)[1]
        os.kill(int((self.folder / "pids" / port).read_text()), signal.SIGKILL)

    def start_name_server(self):
        self.write("namesrv.conf", self.name_server_settings())
        self.spawn("namesrv", self.name_server_command(), self.name_server_port)
        self.await_text("namesrv", "The Name Server boot success")

    def name_server_settings(self):
        return ["listenPort=%d" % self.name_server_port, "kvConfigPath=%s/kvConfig.json" % self.folder]

    def start(self):
        self.start_name_server()
        self.start_members()
        return self

    def start_members(self):
        for member in range(len(self.ports)):
            self.write("broker-n%d.conf" % member, self.broker_settings(member))
            self.start_member(member)
        for member in range(len(self.ports)):
            self.await_text("broker-n%d" % member, "boot success")
        self.await_leader()

    def start_member(self, member):
        name = "broker-n%d" % member
        self.spawn(name, self.broker_command(name), self.ports[member])

    def restart_dead(self):
        """Starts killed brokers again with their data, and waits until they are registered."""
        for member, port in enumerate(self.ports):
            name = "broker-n%d" % member
            if self.processes[name].poll() is not None:
                self.start_member(member)
                self.await_text(name, "boot success")
                address = "127.0.0.1:%d" % port
                self.poll("%s is registered" % name,
                          lambda: address in broker_ids(self.name_server_port).values())
        self.await_leader()

    def await_leader(self):
        self.poll("the NameServer names a leader", lambda: 0 in broker_ids(self.name_server_port))

    def poll(self, what, holds):
        end = time.monotonic() + BOOT_LIMIT_S
        while not holds():
            if time.monotonic() > end:
                raise SystemExit("after %d s still not: %s (see %s)"
                                 % (BOOT_LIMIT_S, what, self.folder))
            time.sleep(0.1)

    def write(self, file, lines):
        (self.folder / file).write_text("\n".join(lines) + "\n")

    def spawn(self, name, command, *ports):
        log = open(self.folder / (name + ".log"), "wb")
        environment = dict(os.environ, ROCKETMQ_HOME=str(self.folder))
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log,
                                   stderr=subprocess.STDOUT, cwd=self.folder, env=environment)
        self.processes[name] = process
        for port in ports:
            (self.folder / "pids" / str(port)).write_text(str(process.pid))

    def await_text(self, name, text):
        log = self.folder / (name + ".log")

        def said():
            if self.processes[name].poll() is not None:
                raise SystemExit("%s ended at once, see %s" % (name, log))
            return text in log.read_text(errors="replace")

        self.poll("%s says %r" % (name, text), said)

    def memory_mib(self, field):
        """The largest VmRSS, RssAnon or VmHWM of a live broker."""
        largest = 0
        for name, process in self.processes.items():
            if name != "namesrv" and process.poll() is None:
                status = Path("/proc/%d/status" % process.pid).read_text()
                largest = max(largest, int(re.search(field + r":\s+(\d+)", status).group(1)))
        return largest / 1024

    def stop(self):
        for process in self.processes.values():
            # An instrumented build writes its profile at an orderly exit.
            process.send_signal(signal.SIGTERM if "LLVM_PROFILE_FILE" in os.environ else signal.SIGKILL)
        for process in self.processes.values():
            process.wait()
        shutil.rmtree(self.folder, ignore_errors=True)

    def common_settings(self, member):
        store = self.folder / ("store-n%d" % member)
        return [
            "brokerClusterName=RaftCluster",
            "brokerName=" + BROKER_NAME,
            "brokerIP1=127.0.0.1",
            "listenPort=%d" % self.ports[member],
            "namesrvAddr=" + self.name_servers,
            "storePathRootDir=%s" % store,
            "storePathCommitLog=%s/commitlog" % store,
            "sendMessageThreadPoolNums=4",
        ]

    def group_settings(self, member):
        peers = ";".join("n%d-127.0.0.1:%d" % pair for pair in enumerate(self.peer_ports))
        return self.common_settings(member) + [
            "enableDLegerCommitLog=true",
            "dLegerGroup=" + BROKER_NAME,
            "dLegerPeers=" + peers,
            "dLegerSelfId=n%d" % member,
        ]


class Raftmq(System):
    """raftmq: three brokers in one group, SYNC_FLUSH."""

    title = "raftmq, three brokers, SYNC_FLUSH"
    program = RAFTMQ
    extra_settings = []

    def __init__(self, folder):
        super().__init__(folder, 3)

    def name_server_command(self):
        return [self.program, "namesrv", "-c", "namesrv.conf"]

    def name_server_settings(self):
        """It needs the brokers' credentials to register them, and a certificate that the load can verify."""
        shared = ("innerClientAuthenticationCredentials=", "tls.server.")
        return super().name_server_settings() + [it for it in self.extra_settings if it.startswith(shared)]

    def broker_command(self, name):
        return [self.program, "broker", "-c", name + ".conf"]

    def broker_settings(self, member):
        return self.group_settings(member) + ["flushDiskType=SYNC_FLUSH"] + self.extra_settings


class RaftmqWithGrpc(Raftmq):
    """The same, each broker with a port for gRPC clients."""

    def __init__(self, folder):
        super().__init__(folder)
        self.grpc_ports = free_ports(3)

    def broker_settings(self, member):
        return super().broker_settings(member) + ["grpcServerPort=%d" % self.grpc_ports[member]]

    @property
    def leaders_endpoint(self):
        return "127.0.0.1:%d" % self.grpc_ports[self.leading_member]


class RaftmqWithMetrics(Raftmq):
    """The same, each broker with a port for Prometheus."""

    def __init__(self, folder):
        super().__init__(folder)
        self.metrics_ports = free_ports(3)

    def broker_settings(self, member):
        port = "metricsPromExporterPort=%d" % self.metrics_ports[member]
        return super().broker_settings(member) + ["metricsExporterType=PROM", port]

    def leaders_metrics(self):
        """Each sample's value, by its name and the upper bound of its bucket, which is None if it has none."""
        connection = http.client.HTTPConnection("127.0.0.1", self.metrics_ports[self.leading_member])
        connection.request("GET", "/metrics")
        page = connection.getresponse().read().decode()
        samples = re.findall(r'^(\w+)\{.*?(?:\ble="([^"]+)",?)?\} (\S+)$', page, re.MULTILINE)
        return {(name, float(bound) if bound else None): float(value) for name, bound, value in samples}


class RaftmqWithAccounts(Raftmq):
    """The same, and clients have to sign."""

    user = ("root", "root-secret")
    extra_settings = [
        "authenticationEnabled=true",
        "authorizationEnabled=true",
        'initAuthenticationUser={"username":"%s","password":"%s"}' % user,
        'innerClientAuthenticationCredentials={"accessKey":"members","secretKey":"m-secret"}',
    ]


class RaftmqThreeGroups(Raftmq):
    """raftmq: three nodes, each with a member of three groups and the leader of one, SYNC_FLUSH."""

    title = "raftmq, three nodes x three groups, SYNC_FLUSH"
    groups = ["broker-a", "broker-b", "broker-c"]

    def __init__(self, folder):
        System.__init__(self, folder, 9)

    @property
    def leader(self):
        """The address of the first group's leader."""
        return cluster(self.name_server_port)[self.groups[0]][0]

    def start(self):
        self.start_name_server()
        for node in range(3):
            for group in range(3):
                self.write("node%d-%d.conf" % (node, group), self.member_settings(node, group))
        for node in range(3):
            self.start_node(node)
        for node in range(3):
            self.await_text("node%d" % node, "boot success")
        self.await_leader()
        return self

    def start_node(self, node):
        files = ["node%d-%d.conf" % (node, group) for group in range(3)]
        command = [self.program, "broker"] + [part for file in files for part in ("-c", file)]
        self.spawn("node%d" % node, command, *self.ports[3 * node:3 * node + 3])

    def member_settings(self, node, group):
        name = self.groups[group]
        peers = ["n%d-127.0.0.1:%d" % (peer, self.peer_ports[3 * peer + group]) for peer in range(3)]
        replaced = {
            "brokerName": name,
            "storePathRootDir": "%s/store-node%d-%s" % (self.folder, node, name),
            "storePathCommitLog": "%s/store-node%d-%s/commitlog" % (self.folder, node, name),
            "dLegerGroup": name,
            "dLegerPeers": ";".join(peers),
            "dLegerSelfId": "n%d" % node,
        }
        settings = dict(line.split("=", 1) for line in self.broker_settings(3 * node + group))
        settings.update(replaced, preferredLeaderId="n%d" % group)
        return ["%s=%s" % setting for setting in settings.items()]

    def await_leader(self):
        def spread():
            brokers = cluster(self.name_server_port)
            leaders = [brokers.get(name, {}).get(0) for name in self.groups]
            return leaders == ["127.0.0.1:%d" % self.ports[4 * group] for group in range(3)]

        self.poll("each node leads its group", spread)


class Apache(System):
    """The common part of the RocketMQ systems: the class path and the main classes."""

    # Otherwise it refuses sends when other programs have filled the disk.
    disk_settings = ["diskMaxUsedSpaceRatio=95"]

    def java(self, name, main, arguments):
        # Logs and default stores go below the user's home.
        home = "-Duser.home=%s" % (self.folder / ("home-" + name))
        return ["java", *JVM, home, "-cp", "%s/target/lib/*" % HERE, main, *arguments]

    def name_server_command(self):
        main = "org.apache.rocketmq.namesrv.NamesrvStartup"
        return self.java("namesrv", main, ["-c", "namesrv.conf"])

    def broker_command(self, name):
        main = "org.apache.rocketmq.broker.BrokerStartup"
        return self.java(name, main, ["-c", name + ".conf"])

    @staticmethod
    def prepare():
        fetch_libraries(HERE)


class ApacheDLedger(Apache):
    """Three brokers, one DLedger group: an answer means the page cache of a majority."""

    title = "Apache DLedger, three brokers, page cache"

    def __init__(self, folder):
        super().__init__(folder, 3)

    def broker_settings(self, member):
        return self.group_settings(member) + self.disk_settings


class ApacheController(Apache):
    """A master and a replica, of which the controller in the name server chooses the master: what RocketMQ recommends
    in place of DLedger. An answer means the page cache of both."""

    title = "Apache Controller, master and sync replica, page cache"

    def __init__(self, folder):
        super().__init__(folder, 2)
        self.controller_port, *self.replica_ports = free_ports(3)

    def name_server_settings(self):
        return super().name_server_settings() + [
            "enableControllerInNamesrv=true",
            "controllerDLegerGroup=controller",
            "controllerDLegerPeers=n0-127.0.0.1:%d" % self.controller_port,
            "controllerDLegerSelfId=n0",
            "controllerStorePath=%s/controller" % self.folder,
        ]

    def await_leader(self):
        """Also waits for the replica, without which the master refuses sends."""
        super().await_leader()
        command = [RAFTMQ, "admin", "getSyncStateSet", "-b", BROKER_NAME,
                   "-a", "127.0.0.1:%d" % self.controller_port]

        def in_sync():
            answer = subprocess.run(command, stdout=subprocess.PIPE, text=True).stdout
            return answer.count("\nInSyncReplica:") == 2

        self.poll("the replica is in sync", in_sync)

    def broker_settings(self, member):
        return self.common_settings(member) + self.disk_settings + [
            "enableControllerMode=true",
            "controllerAddr=127.0.0.1:%d" % self.controller_port,
            "haListenPort=%d" % self.replica_ports[member],
            "allAckInSyncStateSet=true",
            "minInSyncReplicas=2",
            "inSyncReplicas=2",
            "flushDiskType=ASYNC_FLUSH",
        ]


class ApacheSingle(Apache):
    """One broker without a replica."""

    flush = ""

    def __init__(self, folder):
        super().__init__(folder, 1)

    def broker_settings(self, member):
        flush = "flushDiskType=" + self.flush
        return self.common_settings(member) + ["brokerId=0", flush] + self.disk_settings


class ApacheSync(ApacheSingle):
    title = "Apache, one broker, SYNC_FLUSH"
    flush = "SYNC_FLUSH"


class ApacheAsync(ApacheSingle):
    title = "Apache, one broker, ASYNC_FLUSH"
    flush = "ASYNC_FLUSH"
