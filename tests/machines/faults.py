"""The faults. Those of the network drop frames at the switch, so that no sender gets an error."""

import signal
from dataclasses import dataclass

from network import NAME_SERVER_PORT, Machine, set_rules
from servers import Servers

FROM_VICTIM, TO_VICTIM = "iifname {victim}", "oifname {victim}"
BOTH_WAYS = (FROM_VICTIM, TO_VICTIM)


@dataclass(frozen=True)
class Fault:
    name: str
    meaning: str
    stop_signal: signal.Signals | None = None
    # Which frames between the three machines are dropped.
    dropped: tuple[str, ...] = ()
    cuts_clients: bool = False
    hits_leader: bool = True
    # Whether the victim holds the group's address. None: in every other run.
    hits_holder: bool | None = None

    def begin(self, servers: Servers, victim: Machine) -> None:
        if self.stop_signal:
            servers.brokers[victim].send_signal(self.stop_signal)

        def drop(*matches: str) -> list[str]:
            return [match.format(victim=victim.name) + " drop" for match in matches]

        at_router = {"input": drop(FROM_VICTIM), "output": drop(TO_VICTIM)} if self.cuts_clients else {}
        set_rules("bridge", "fault", forward=drop(*self.dropped), **at_router)

    def heal(self, servers: Servers, victim: Machine) -> None:
        set_rules("bridge", "fault")
        if self.stop_signal:
            servers.start_member(victim)


SINGLE_FAULTS = [
    Fault("kill", "kill -9 of the leader", stop_signal=signal.SIGKILL),
    Fault("leader-silent", "the leader's machine goes silent", dropped=BOTH_WAYS, cuts_clients=True),
    Fault(
        "follower-silent",
        "a follower's machine goes silent",
        dropped=BOTH_WAYS,
        cuts_clients=True,
        hits_leader=False,
        hits_holder=False,
    ),
    Fault("cut-peers", "the leader's machine reaches only the clients", dropped=BOTH_WAYS),
    Fault(
        "cut-clients",
        "the leader reaches neither the clients nor the other name servers",
        dropped=(f"{FROM_VICTIM} tcp dport {NAME_SERVER_PORT}",),
        cuts_clients=True,
    ),
    Fault(
        "one-way",
        "the leader's machine is heard by the other two, but does not hear them",
        dropped=(f"{TO_VICTIM} ether type ip",),
    ),
    Fault("stop", "SIGTERM to the leader", stop_signal=signal.SIGTERM),
    Fault(
        "balancer-silent",
        "a follower's machine goes silent while it holds the group's address",
        dropped=BOTH_WAYS,
        cuts_clients=True,
        hits_leader=False,
        hits_holder=True,
    ),
]
ALL_CUT = Fault("all-cut", "no machine reaches another; times count from the healing", dropped=("ether type ip",))
FAULTS = {fault.name: fault for fault in [*SINGLE_FAULTS, ALL_CUT]}
