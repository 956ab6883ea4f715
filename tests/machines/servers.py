"""Runs the sample files of a mode on the three machines, and asks the servers how they are."""

import http.client
import os
import re
import shutil
import subprocess
from pathlib import Path

from network import (
    GATEWAY,
    METRICS_PORT,
    NAME_SERVER_PORT,
    REMOTING_PORT,
    TRUST_LINE,
    WEST_ADDRESS,
    WEST_GATEWAY,
    WEST_MACHINES,
    Machine,
    Network,
    at_all_members,
    execute,
)
from plans import HELD, PROJECT, Mode, Plan
from waiting import SiteError, require

CONF = PROJECT / "conf/balancer"
CLUSTER = PROJECT / "conf/cluster"
SECURED = PROJECT / "conf/secured/broker-a.conf"
UNIT = PROJECT / "conf/deploy/raftmq-broker@.service"
BALANCER_KEYS = ("groupAddress", "proxyProtocolAddresses")
QUEUES = 4
# The name and the password of the clients' user.
APPLICATION = ("application", "only-for-this-test")
HTTP_TIMEOUT_S = 3


def metric(machine: Machine, name: str) -> int:
    """0 if the member does not answer."""
    found = re.search(rf"^{name}{{.*}} (\d+)", http_get(machine, "/metrics") or "", re.MULTILINE)
    return int(found[1]) if found else 0


def http_get(machine: Machine, path: str) -> str | None:
    connection = http.client.HTTPConnection(machine.address, METRICS_PORT, timeout=HTTP_TIMEOUT_S)
    try:
        connection.request("GET", path)
        response = connection.getresponse()
        return response.read().decode() if response.status == http.client.OK else None
    except OSError, http.client.HTTPException:
        return None
    finally:
        connection.close()


def ask_haproxy(machine: Machine, command: str) -> str:
    return machine.execute("socat", "-t5", "-", "UNIX-CONNECT:/run/haproxy/admin.sock", text=command + "\n")


def servers_up(machine: Machine, backend: str) -> list[str]:
    rows = ask_haproxy(machine, "show stat")
    return re.findall(rf"^{backend},(n\d),.*,UP[ ,]", rows, re.MULTILINE)


def start_balancer(machine: Machine) -> None:
    # A copy, because keepalived runs only scripts that belong to root.
    machine.execute("mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", "/etc/keepalived")
    machine.execute("install", *CONF.iterdir(), "/etc/keepalived")
    machine.execute("chmod", "644", "/etc/keepalived/keepalived.conf")
    machine.execute("mkdir", "/run/haproxy")
    machine.start("haproxy", "env", f"RAFTMQ_MEMBER={machine.name}", "haproxy", "-db", "-f", CONF / "haproxy.cfg")
    machine.start("watch-network", "nice", "-n", "-20", "/etc/keepalived/watch-network")
    machine.start("keepalived", "keepalived", "--dont-fork", "--log-console", "--no-syslog")


def as_service(without: str = "") -> list[str]:
    """Runs a command without root, with the capabilities of the broker's unit."""
    names = re.findall(r"^AmbientCapabilities=(.*)", UNIT.read_text(), re.MULTILINE)[0].split()
    given = ",".join(["-all", *(name.lower().replace("cap_", "+") for name in names if name != without)])
    sets = [f"--{name}={given}" for name in ("inh-caps", "ambient-caps", "bounding-set")]
    return ["setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups", "--no-new-privs", *sets]


def trusting(sample: str, line: str) -> str:
    """Edits the sample's line, as an operator does."""
    return re.sub(r"^trustedNetworks=.*", line, sample, flags=re.MULTILINE)


def secure(program: str | Path, scratch: Path) -> Path:
    """Completes conf/secured below `scratch`, and lets this process's tools sign in. Returns the config."""
    etc, archive = scratch / "etc", scratch / "archive"
    etc.mkdir()
    archive.mkdir()
    file = etc / SECURED.name
    file.write_text(SECURED.read_text().replace("/etc/raftmq", str(etc)).replace("/mnt/raftmq-archive", str(archive)))
    execute(program, "secure", "-c", file, "--authorityDir", scratch / "authority")
    execute("chown", "-R", "nobody", etc, archive)
    os.environ.update(re.findall(r"export (\w+)='(.*)'", (etc / "admin.env").read_text()))
    return file


class Servers:
    def __init__(self, plan: Plan, scratch: Path) -> None:
        self.plan, self.stores = plan, scratch / "stores"
        self.network = Network(plan.keep or scratch)
        self.machines = self.network.members
        self.brokers: dict[Machine, subprocess.Popen[bytes]] = {}
        # Where a user without root can run it.
        scratch.chmod(0o755)
        self.program = shutil.copy(plan.program, scratch)
        self.shared_file = secure(self.program, scratch) if plan.mode == Mode.SECURED else CLUSTER / "broker-a.conf"
        self.standbys: list[Machine] = []

    def start(self) -> None:
        for machine in self.machines:
            if self.plan.mode not in HELD:
                file = machine.folder / "namesrv.conf"
                file.write_text(trusting((CONF / file.name).read_text(), TRUST_LINE))
                machine.start("namesrv", self.program, "namesrv", "-c", file)
            self.start_member(machine)
            if self.plan.balanced:
                start_balancer(machine)
        self.await_health()
        if self.plan.mode == Mode.SECURED:
            name, password = APPLICATION
            self.admin(f"createUser -c RaftCluster -u {name} -p {password}")
            self.admin(f"createAcl -c RaftCluster -s User:{name} -r Topic:*,Group:* -a Pub,Sub,Create -d Allow")

    def add_standbys(self) -> list[Machine]:
        """Sets a second site up, once, as docs/recover/standby.md says."""
        if not self.standbys:
            self.standbys = [self.network.add(*it, WEST_GATEWAY, "west") for it in WEST_MACHINES.items()]
            for machine in self.standbys:
                self.start_standby(machine)
            self.admin(f"addStandby -g broker-a -m {peers_of(self.standbys)}")
            self.admin("waitUntilBack -g broker-a")
        return self.standbys

    def start_standby(self, machine: Machine) -> None:
        peers = f"dLegerPeers={peers_of([*self.machines, *self.standbys])}"
        address = f"groupAddress={WEST_ADDRESS}:{REMOTING_PORT}"
        self.start_member(machine, peers, f"dLegerSelfId={machine.name}", "raftJoinsGroup=true", address)

    def start_member(self, machine: Machine, *more: str) -> None:
        shipped = self.shared_file if self.plan.mode in HELD else CONF / f"{machine.name}.conf"
        lines = shipped.read_text().splitlines()
        if self.plan.mode == Mode.DIRECT:
            lines = [line for line in lines if not line.startswith(BALANCER_KEYS)] + ["routeAliasEnable=true"]
        self.brokers[machine] = self.start_service(machine, "broker", [*lines, *more])

    def start_service(
        self, machine: Machine, name: str, lines: list[str], without: str = ""
    ) -> subprocess.Popen[bytes]:
        home = self.stores / machine.name / name
        home.mkdir(parents=True, exist_ok=True)
        shutil.chown(home, "nobody")
        file = home / "broker.conf"
        # With accounts, only this process needs the key, for the metrics.
        trust = f"trustedNetworks={GATEWAY},{WEST_GATEWAY}" if self.plan.mode == Mode.SECURED else TRUST_LINE
        file.write_text("\n".join([trusting("\n".join(lines), trust), *self.plan.settings, ""]))
        return machine.start(name, *as_service(without), self.program, "broker", "-c", file, home=home)

    def admin(self, line: str, text: str = "") -> str:
        return execute(self.plan.program, "admin", *line.split(), "-n", at_all_members(NAME_SERVER_PORT), text=text)

    def create_topic(self, topic: str, ordered: bool = False) -> None:
        leader = f"{self.leader().address}:{REMOTING_PORT}"
        self.admin(f"updateTopic -b {leader} -t {topic} -r {QUEUES} -w {QUEUES} -o {str(ordered).lower()}")

    def others(self, machine: Machine) -> list[Machine]:
        return [other for other in self.machines if other is not machine]

    def term(self) -> int:
        return max(metric(machine, "raftmq_raft_term") for machine in self.machines)

    def leader(self) -> Machine:
        return only("leader", [it for it in self.machines if metric(it, "raftmq_raft_serving")])

    def holders(self, address: str = "") -> list[Machine]:
        return [it for it in self.machines if it.has(address or self.plan.group_address)]

    def holder(self) -> Machine:
        return only("holder of the group's address", self.holders())

    def hand_over(self, machine: Machine) -> None:
        leader = self.leader()
        if leader is not machine:
            self.admin(f"transferLeader -b {leader.address}:{REMOTING_PORT} -m {machine.name}")
            self.await_health()

    def await_health(self) -> None:
        require("all members are ready", lambda: all(http_get(it, "/ready") is not None for it in self.machines))
        require("one member leads, and any balancers agree", self.agree)

    def agree(self) -> bool:
        try:
            leader = self.leader()
            if not self.plan.balanced:
                return self.plan.mode == Mode.DIRECT or self.holder() is leader
            all_up = all(len(servers_up(it, "ready")) == len(self.machines) for it in self.machines)
            return all_up and servers_up(self.holder(), "leader") == [leader.name]
        except SiteError:
            return False


def peers_of(machines: list[Machine]) -> str:
    return ";".join(f"{it.name}-{it.address}:40911" for it in machines)


def only(role: str, machines: list[Machine]) -> Machine:
    if len(machines) != 1:
        raise SiteError(f"not one {role}, but {[machine.name for machine in machines]}")
    return machines[0]
