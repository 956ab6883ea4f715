"""The faults. Those of the network drop frames at the switch, so that no sender gets an error."""

import signal
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from network import METRICS_PORT, NAME_SERVER_PORT, Machine, execute, set_rules
from plans import HELD, Mode
from servers import Servers
from waiting import PATIENCE_S, SiteError, require

FROM_VICTIM, TO_VICTIM = "iifname {victim}", "oifname {victim}"
BOTH_WAYS = (FROM_VICTIM, TO_VICTIM)
LARGE = "meta length > 1400"
FLAP_DOWN_S, FLAP_UP_S, FLAPS = 2, 3, 3
BOOT_S = 3
# Long enough for an election with slow disks, or for the lead to circle.
GREY_S = 25
# Longer than a client keeps its route.
SWITCHED_S = 35
RUNS_S, STANDS_S = 0.01, 0.69


@contextmanager
def dropping(
    servers: Servers, victim: Machine, peers: tuple[str, ...] = BOTH_WAYS, clients: bool = False, only: str = ""
) -> Iterator[None]:
    """`peers` says which frames between the three machines are dropped."""
    one, other = (it.name for it in servers.others(victim))

    def drop(*matches: str) -> list[str]:
        return [f"{match.format(victim=victim.name, one=one, other=other)} {only} drop" for match in matches]

    at_router = {"input": drop(FROM_VICTIM), "output": drop(TO_VICTIM)} if clients else {}
    set_rules("bridge", "fault", forward=drop(*peers), **at_router)
    yield
    set_rules("bridge", "fault")


silent = partial(dropping, clients=True)


def link(one: str, other: str) -> tuple[str, str]:
    return f"iifname {one} oifname {other}", f"iifname {other} oifname {one}"


@contextmanager
def ended(servers: Servers, victim: Machine, by: signal.Signals = signal.SIGKILL) -> Iterator[None]:
    servers.brokers[victim].send_signal(by)
    servers.brokers[victim].wait(PATIENCE_S)
    yield
    servers.start_member(victim)


@contextmanager
def frozen(servers: Servers, victim: Machine) -> Iterator[None]:
    servers.brokers[victim].send_signal(signal.SIGSTOP)
    yield
    servers.brokers[victim].send_signal(signal.SIGCONT)


@contextmanager
def slow_disk(
    servers: Servers, victim: Machine, delay: str = "3600s", calls: str = "pwritev2,fsync,fdatasync"
) -> Iterator[None]:
    """strace holds the log's threads at each write and sync."""
    threads = Path(f"/proc/{servers.brokers[victim].pid}/task").iterdir()
    held = [it for it in threads if (it / "comm").read_text().strip() in ("log-sync", "log-prepare")]
    options = [f"--trace={calls}", f"--inject={calls}:delay_enter={delay}", *(f"--attach={it.name}" for it in held)]
    tracer = victim.start("strace", "strace", *options)
    require("strace has attached", lambda: "TracerPid:\t0" not in (held[0] / "status").read_text())
    yield
    tracer.kill()
    tracer.wait()


@contextmanager
def two_slow_disks(servers: Servers, victim: Machine) -> Iterator[None]:
    # Only the log's synchronous write, because a further delayed call would double the time of a sync.
    slow = partial(slow_disk, servers, delay="2500ms", calls="pwritev2")
    # The follower first. Otherwise the leader would hand over before any other disk is known to be slow.
    with slow(servers.others(victim)[0]), slow(victim):
        time.sleep(GREY_S)
    yield


@contextmanager
def pings_limited(servers: Servers, victim: Machine) -> Iterator[None]:
    leader = servers.leader()
    with slow_disk(servers, victim, "1200ms"):
        set_rules("ip", "pings", input=[f"icmp type echo-request ip saddr != {victim.address} drop"])
        time.sleep(GREY_S / 2)
        if servers.leader() is not leader:
            raise SiteError("a router that limits pings has moved the lead")
        yield
        set_rules("ip", "pings")


@contextmanager
def refusing(servers: Servers, victim: Machine) -> Iterator[None]:
    new_connections = f"tcp flags & (syn | ack) == syn tcp dport != {METRICS_PORT}"
    set_rules("bridge", "fault", postrouting=[f"oifname {victim.name} {new_connections} drop"])
    require("another member holds the address", lambda: servers.holders() not in ([], [victim]))
    yield
    set_rules("bridge", "fault")


@contextmanager
def starved(servers: Servers, victim: Machine) -> Iterator[None]:
    healed = threading.Event()

    def starve() -> None:
        while not healed.wait(RUNS_S):
            with frozen(servers, victim):
                time.sleep(STANDS_S)

    thread = threading.Thread(target=starve)
    thread.start()
    require("another member holds the address", lambda: servers.holders() not in ([], [victim]))
    yield
    healed.set()
    thread.join()


@contextmanager
def switched(servers: Servers, _: Machine) -> Iterator[None]:
    for voters in (servers.add_standbys(), servers.machines):
        servers.admin(f"switchSite -g broker-a --to {';'.join(it.name for it in voters)}")
        time.sleep(SWITCHED_S)
    yield


@contextmanager
def unplugged(victim: Machine) -> Iterator[None]:
    execute("ip", "link", "set", victim.name, "down")
    yield
    execute("ip", "link", "set", victim.name, "up")


@contextmanager
def flapping(_: Servers, victim: Machine) -> Iterator[None]:
    for _flap in range(FLAPS):
        with unplugged(victim):
            time.sleep(FLAP_DOWN_S)
        time.sleep(FLAP_UP_S)
    yield


@contextmanager
def powerless(servers: Servers, victim: Machine) -> Iterator[None]:
    with unplugged(victim), ended(servers, victim):
        victim.execute("ss", "--kill", "--tcp")
        yield


@contextmanager
def rebooted_in_turn(servers: Servers, victim: Machine) -> Iterator[None]:
    for machine in [victim, *servers.others(victim)]:
        servers.admin(f"waitUntilStoppable -g broker-a -m {machine.name}")
        with ended(servers, machine, signal.SIGTERM), unplugged(machine):
            time.sleep(BOOT_S)
        servers.admin(f"waitUntilBack -g broker-a -m {machine.name}")
    yield


@contextmanager
def handed_over(servers: Servers, victim: Machine) -> Iterator[None]:
    servers.hand_over(servers.others(victim)[0])
    yield


@dataclass(frozen=True)
class Fault:
    name: str
    meaning: str
    hits_leader: bool = True
    # Behind a balancer: whether the victim holds the group's address. None: in every other run.
    hits_holder: bool | None = None
    # The modes that play it unless faults are named.
    modes: tuple[Mode, ...] = HELD


ALL, BALANCED = tuple(Mode), (Mode.BALANCER, Mode.FIREWALLED)
ALL_CUT = Fault("all-cut", "no machine reaches another; times count from the healing", modes=())
INJECTIONS: dict[Fault, Callable[[Servers, Machine], AbstractContextManager[None]]] = {
    Fault("kill", "kill -9 of the leader", modes=ALL): ended,
    Fault("leader-silent", "the leader's machine goes silent", modes=ALL): silent,
    Fault(
        "follower-silent", "a follower's machine goes silent", hits_leader=False, hits_holder=False, modes=ALL
    ): silent,
    Fault("cut-peers", "the leader's machine reaches only the clients", modes=ALL): dropping,
    Fault("cut-clients", "the leader reaches neither the clients nor the other name servers", modes=ALL): partial(
        silent, peers=(f"{FROM_VICTIM} tcp dport {NAME_SERVER_PORT}",)
    ),
    Fault("one-way", "the leader's machine is heard by the other two, but does not hear them", modes=ALL): partial(
        dropping, peers=(f"{TO_VICTIM} ether type ip",)
    ),
    Fault("stop", "SIGTERM to the leader", modes=ALL): partial(ended, by=signal.SIGTERM),
    Fault(
        "balancer-silent",
        "a follower with the address goes silent",
        hits_leader=False,
        hits_holder=True,
        modes=BALANCED,
    ): silent,
    Fault("hand-over", "transferLeader"): handed_over,
    Fault("disk-slow", "the leader's syncs take 0.5 s"): partial(slow_disk, delay="500ms"),
    Fault("disk-hangs", "the leader's disk hangs", modes=(*HELD, *BALANCED)): slow_disk,
    Fault("follower-hangs", "a follower's disk hangs", hits_leader=False): slow_disk,
    Fault("frozen", "SIGSTOP to the leader"): frozen,
    Fault("loss-5", "the leader's link loses 5 % each way"): partial(silent, only="numgen random mod 100 < 5"),
    Fault("loss-30", "the leader's link loses 30 % each way"): partial(silent, only="numgen random mod 100 < 30"),
    Fault("flap", "the leader's link is down for 2 s and up for 3 s, three times"): flapping,
    Fault("pair-cut", "the leader does not reach one follower"): partial(dropping, peers=link("{victim}", "{one}")),
    Fault("followers-cut", "the followers do not reach each other"): partial(dropping, peers=link("{one}", "{other}")),
    Fault("mtu", "the leader's link drops large packets"): partial(silent, only=LARGE),
    Fault("mtu-peers", "the same, only towards its peers"): partial(dropping, only=LARGE),
    Fault("mtu-clients", "the same, only towards the clients"): partial(silent, peers=(), only=LARGE),
    Fault("power-cut", "the leader's machine loses its link, its broker and its connections"): powerless,
    Fault("rolling-reboot", "each machine stops, and is away for 3 s"): rebooted_in_turn,
    Fault("cut-clients-ip", "the router drops the leader's packets, but answers ARP"): partial(
        silent, peers=(), only="ether type ip"
    ),
    Fault("two-disks-slow", "the syncs of the leader and a follower take 2.5 s"): two_slow_disks,
    Fault("pings-limited", "the router answers only a slow follower's pings", hits_leader=False): pings_limited,
    Fault("no-connections", "the leader's machine drops new connections"): refusing,
    Fault("starved", "the leader runs for 10 ms in each 0.7 s"): starved,
    # The last, because its standbys stay.
    Fault("switch-site", "switchSite to another subnet, and back"): switched,
    ALL_CUT: partial(dropping, peers=("ether type ip",)),
}
FAULTS = {fault.name: fault for fault in INJECTIONS}
