"""Three machines at a switch, and the clients' machine behind a router, each with its own namespaces.

The calling process is the switch and the router. It must be isolated (see isolation.py).
"""

import os
import subprocess
from pathlib import Path

from waiting import SiteError

# As in conf/balancer.
MEMBER_ADDRESSES = ("10.77.0.10", "10.77.0.11", "10.77.0.12")
GROUP_ADDRESS = "10.77.0.100"
# As in conf/cluster.
HELD_ADDRESS = "10.77.0.200"
GATEWAY = "10.77.0.1"
# A second site, in its own subnet.
WEST_GATEWAY, WEST_ADDRESS = "10.77.2.1", "10.77.2.200"
WEST_MACHINES = {"n3": "10.77.2.10", "n4": "10.77.2.11", "n5": "10.77.2.12"}
NAME_SERVER_PORT, REMOTING_PORT, GRPC_PORT, METRICS_PORT = 9876, 10911, 8081, 5557

CLIENT_ADDRESS = "10.77.1.10"
CLIENT_GATEWAY = "10.77.1.1"
# The samples list only the members' subnet. This adds the clients' and the second site's.
TRUST_LINE = "trustedNetworks=10.77.0.0/24,10.77.1.0/24,10.77.2.0/24"


def at_all_members(port: int) -> str:
    return ";".join(f"{address}:{port}" for address in MEMBER_ADDRESSES)


def execute(*command: str | Path, text: str = "") -> str:
    done = subprocess.run(command, input=text, text=True, capture_output=True)
    if done.returncode:
        raise SiteError(f"{' '.join(map(str, command))}: {done.stderr}{done.stdout}")
    return done.stdout


class Machine:
    """Its port at the switch has its name."""

    def __init__(self, name: str, address: str, gateway: str, logs: Path) -> None:
        self.name, self.address, self.folder = name, address, logs / name
        self.folder.mkdir()
        # The namespaces last as long as this process.
        self.anchor = subprocess.Popen(
            ["unshare", "--net", "--mount", "sh", "-c", "mount -t tmpfs -o mode=755 tmpfs /run && echo && exec cat"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        )
        if not (self.anchor.stdout and self.anchor.stdout.readline()):
            raise SiteError(f"no namespaces for {name}")
        self.enter = ["nsenter", f"--target={self.anchor.pid}", "--net", "--mount", f"--wd={self.folder}"]
        execute(*f"ip link add {name} up type veth peer name eth0 netns {self.anchor.pid}".split())
        steps = ["link set lo up", "link set eth0 up", f"address add {address}/24 dev eth0"]
        self.execute("ip", "-batch", "-", text="\n".join([*steps, f"route add default via {gateway}"]))

    def execute(self, *command: str | Path, text: str = "") -> str:
        return execute(*self.enter, *command, text=text)

    def has(self, address: str) -> bool:
        return f"-- {address}\n" in Path(f"/proc/{self.anchor.pid}/net/fib_trie").read_text()

    def log(self, name: str) -> Path:
        return self.folder / f"{name}.log"

    def start(self, name: str, *command: str | Path, home: Path | None = None) -> subprocess.Popen[bytes]:
        environment = os.environ | {"HOME": str(home or self.folder)}
        with self.log(name).open("a") as log:
            return subprocess.Popen(
                [*self.enter, *command], stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment
            )


def set_rules(family: str, table: str, **rules_by_hook: list[str]) -> None:
    """Replaces a table of the switch (family `bridge`) or of the router (`ip`), in one step."""
    lines = [f"{verb} table {family} {table}" for verb in ("add", "delete", "add")]
    for hook, rules in rules_by_hook.items():
        lines.append(f"add chain {family} {table} {hook} {{ type filter hook {hook} priority 0; }}")
        lines += [f"add rule {family} {table} {hook} {rule}" for rule in rules]
    execute("nft", "-f", "-", text="\n".join(lines) + "\n")


class Network:
    def __init__(self, logs: Path) -> None:
        self.logs = logs
        for switch in ("switch", "west"):
            execute(*f"ip link add {switch} up type bridge mcast_snooping 0".split())
        self.members = [self.add(f"n{n}", address, GATEWAY, "switch") for n, address in enumerate(MEMBER_ADDRESSES)]
        self.clients = Machine("clients", CLIENT_ADDRESS, CLIENT_GATEWAY, logs)
        gateways = {"switch": GATEWAY, "west": WEST_GATEWAY, "clients": CLIENT_GATEWAY}
        steps = [f"address add {address}/24 dev {link}" for link, address in gateways.items()]
        execute("ip", "-batch", "-", text="\n".join(["link set lo up", *steps]))
        Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
        # Silence is the harder case, so the router does not tell clients that a machine is gone.
        set_rules("ip", "quiet", output=["oifname clients icmp type destination-unreachable drop"])

    def add(self, name: str, address: str, gateway: str, switch: str) -> Machine:
        machine = Machine(name, address, gateway, self.logs)
        execute("ip", "link", "set", name, "master", switch)
        return machine

    def hide_members(self) -> None:
        """Clients then reach only the group's address and the name servers."""
        rule = f"iifname clients ip daddr != {GROUP_ADDRESS} tcp dport != {NAME_SERVER_PORT} drop"
        set_rules("ip", "firewall", forward=[rule])
