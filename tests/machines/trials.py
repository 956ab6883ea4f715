"""Plays faults one after the other at one site, whose servers and clients are started once."""

import json
import sys
import threading
import time
from collections import Counter
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path

from faults import ALL_CUT, FAULTS, INJECTIONS, Fault
from flows import REMOTING, Figures, Flow, flows_of
from network import CLIENT_ADDRESS, GRPC_PORT, Machine, set_rules
from plans import HELD, Mode, Plan
from servers import Servers, ask_haproxy
from stock import Clients
from waiting import PATIENCE_S, SiteError, require, within

# Messages count as a sign of recovery only so long after a fault began, when the servers have reacted to it.
REACTION_S = 4
# A trial includes the messages that were on their way when its fault began.
LEAD_S = 0.5
ALL_CUT_S = 120
HOLDER_POLL_S = 0.05


@dataclass
class Trial:
    """One fault and its healing."""

    fault: Fault
    label: str
    began: float
    ended: float
    elections: int
    figures: dict[Flow, Figures] = field(default_factory=dict)


@dataclass
class Outcome:
    trials: list[Trial] = field(default_factory=list)
    acknowledged: int = 0
    lost: int = 0
    overtaken: int = 0
    # The longest time for which several machines had the group's address.
    overlap_s: float = 0
    problems: list[str] = field(default_factory=list)


def play(plan: Plan, turns: list[tuple[int, Fault]], hold_s: float, scratch: Path) -> Outcome:
    """A turn is the number of a run, and a fault."""
    site = Site(plan, scratch)
    began = time.time()
    try:
        for run, fault in turns:
            site.try_fault(run, fault, hold_s)
    except SiteError as error:
        site.outcome.problems.append(str(error))
    ended = time.time()
    within(PATIENCE_S, lambda: site.clients.have_delivered(began, ended))
    for flow in flows_of(plan.mode):
        site.audit(flow, began, ended)
    return site.outcome


class Site:
    def __init__(self, plan: Plan, scratch: Path) -> None:
        self.plan, self.outcome = plan, Outcome()
        self.servers = Servers(plan, scratch)
        self.servers.start()
        threading.Thread(target=self.watch_holders, daemon=True).start()
        for flow in flows_of(plan.mode):
            self.servers.create_topic(flow.topic, flow.ordered)
        if plan.mode == Mode.FIREWALLED:
            self.servers.network.hide_members()
        self.clients = Clients.of_mode(self.servers.network.clients, plan)
        self.await_clients()

    def watch_holders(self) -> None:
        single_at = time.monotonic()
        while True:
            time.sleep(HOLDER_POLL_S)
            if len(self.servers.holders()) > 1:
                self.outcome.overlap_s = max(self.outcome.overlap_s, time.monotonic() - single_at)
            else:
                single_at = time.monotonic()

    def await_clients(self) -> None:
        now = time.time()
        require("all clients go on", lambda: self.clients.steady_since(now))

    def place_balanced(self, fault: Fault, hits_holder: bool) -> Machine:
        """Picks the victim, with all clients' connections at the leader, where a fault hurts most."""
        holder, leader = self.servers.holder(), self.servers.leader()
        if fault.hits_leader and hits_holder:
            leader = holder
        elif leader is holder and (fault.hits_leader or hits_holder):
            leader = self.servers.others(holder)[0]
        self.servers.hand_over(leader)
        followers = self.servers.others(leader)
        for follower in followers:
            ask_haproxy(holder, f"shutdown sessions server group/{follower.name}")
        self.await_clients()
        return leader if fault.hits_leader else next(it for it in followers if (it is holder) == hits_holder)

    def place_direct(self, fault: Fault) -> Machine:
        """Picks the victim, and drives the gRPC clients there: they stay at whichever endpoint takes them."""
        leader = self.servers.leader()
        victim = leader if fault.hits_leader else self.servers.others(leader)[0]
        if self.plan.mode in HELD:
            return victim
        elsewhere = f"iifname clients ip daddr != {victim.address} tcp dport {GRPC_PORT}"
        set_rules("ip", "steering", forward=[f"{elsewhere} reject with tcp reset"])
        for other in self.servers.others(victim):
            other.execute("ss", "--kill", "--tcp", f"sport = {GRPC_PORT}")
        self.await_clients()
        set_rules("ip", "steering")
        return victim

    def try_fault(self, run: int, fault: Fault, hold_s: float) -> None:
        in_turn = (run + list(FAULTS).index(fault.name)) % 2 == 0
        hits_holder = self.plan.balanced and (in_turn if fault.hits_holder is None else fault.hits_holder)
        victim = self.place_balanced(fault, hits_holder) if self.plan.balanced else self.place_direct(fault)
        label = f"run {run}, {fault.name} at {victim.name}" + (" with the address" if hits_holder else "")
        term, began = self.servers.term(), time.time() - LEAD_S
        announce(label)
        with INJECTIONS[fault](self.servers, victim):
            if fault == ALL_CUT:
                time.sleep(hold_s or ALL_CUT_S)
                began = time.time()
            else:
                self.await_recovery(hold_s)
            announce(f"{label}: healing")
        try:
            self.servers.await_health()
            self.await_clients()
            ended = time.time()
            # The next fault must not add to the wait of this one's messages.
            within(PATIENCE_S, lambda: self.clients.have_delivered(began, ended))
        except SiteError as error:
            raise SiteError(f"{label}: {error}") from error
        self.outcome.trials.append(Trial(fault, label, began, ended, self.servers.term() - term))

    def await_recovery(self, hold_s: float) -> None:
        """If the clients do not recover while the fault lasts, the figures show it."""
        began = time.time()
        moment = began + max(REACTION_S, hold_s)
        within(
            hold_s + PATIENCE_S,
            lambda: self.clients.steady_since(moment) and self.clients.have_delivered(began - LEAD_S, moment),
        )

    def audit(self, flow: Flow, began: float, ended: float) -> None:
        """Compares what the clients saw, between the trials too, with the group's log."""
        history = self.clients.histories()[flow.topic]
        queues = json.loads(self.servers.admin(f"printMsg -t {flow.topic} -o json"))
        messages = [message for queue in queues for message in queue["messages"]]
        stored = Counter(int(message["body"]) for message in messages)
        for trial in self.outcome.trials:
            trial.figures[flow] = history.figures(trial.began, trial.ended, stored)
        lost = [number for number in history.acknowledged if number not in stored]
        overtaken = history.overtaken() if flow.ordered else []
        self.outcome.acknowledged += len(history.acknowledged)
        self.outcome.lost += len(lost)
        self.outcome.overtaken += len(overtaken)
        # A message of another protocol is born at the front end that took it.
        born_hosts = set() if flow not in REMOTING else {message["bornHost"].rpartition(":")[0] for message in messages}
        findings = {
            "lost": lost,
            "out of order": overtaken,
            "never delivered": history.undelivered(began, ended),
            "wrong bornHost": born_hosts - {CLIENT_ADDRESS},
        }
        self.outcome.problems += [f"{flow.title}: {what}: {which}" for what, which in findings.items() if which]


def announce(text: str) -> None:
    """With the time as in the members' logs."""
    sys.stderr.write(f"{datetime.now(UTC).time().isoformat('milliseconds')} {text}\n")
