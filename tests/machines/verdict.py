"""The limits, and the tables that show how the trials compare with them."""

from collections.abc import Iterator

from faults import ALL_CUT, FAULTS, GREY_S
from flows import GO, GRPC, Flow, flows_of
from plans import HELD, Mode
from trials import Outcome, Trial

BALANCED_LIMIT_S = 5
BALANCED_GO_LIMIT_S = 12
# Where the leader holds the address. Go keeps its own limit.
LEADER_LIMITS_S = {"stop": 2, "hand-over": 2, "loss-30": 10}
TWO_SLOW_DISKS_LIMIT_S = 20
LEASE_S = 2
DIRECT_LIMIT_S = 35
# The clients' own time limits, which no server can shorten. A pull may go to the former leader just before the route is
# renewed. The client waits 30 s for it, and 3 s before the next: Java if the machine is silent, Go in any case.
LOST_PULL_S = 30 + 3
# If a Java client's name server is on the silent machine, its lookup times out, and the next comes a period later.
LOST_LOOKUP_S = 30
HEALED_SEND_LIMIT_S = 3
# One for the fault, and room for split votes. More is a loop.
ELECTIONS_MAX = 4


def limits_s(mode: Mode, trial: Trial, flow: Flow) -> tuple[float, float]:
    """For the producer, and for the consumer."""
    if trial.fault == ALL_CUT:
        return HEALED_SEND_LIMIT_S, DIRECT_LIMIT_S
    if trial.fault.name == "two-disks-slow":
        # A commit takes 2.5 to 5 s then. That misses the 3 s of a gRPC call, so this client resumes with the healing.
        slow_s = GREY_S + BALANCED_LIMIT_S if flow == GRPC else TWO_SLOW_DISKS_LIMIT_S
        return slow_s, slow_s
    if mode == Mode.DIRECT:
        java_meets_silence = trial.fault.name.endswith(("-silent", "cut-clients")) and flow not in (GO, GRPC)
        route_s = DIRECT_LIMIT_S + (LOST_LOOKUP_S if java_meets_silence else 0)
        return route_s, route_s + (LOST_PULL_S if java_meets_silence or flow == GO else 0)
    special_s = LEADER_LIMITS_S if mode in HELD else {}
    limit_s = BALANCED_GO_LIMIT_S if flow == GO else special_s.get(trial.fault.name, BALANCED_LIMIT_S)
    return limit_s, limit_s


def excesses(mode: Mode, trial: Trial) -> Iterator[str]:
    if trial.elections > ELECTIONS_MAX:
        yield f"{trial.label}: {trial.elections} elections"
    for flow, figures in trial.figures.items():
        producer_s, consumer_s = limits_s(mode, trial, flow)
        for what, took_s, limit_s in (
            ("sends paused", figures.send_pause_s, producer_s),
            ("deliveries paused", figures.delivery_pause_s, consumer_s),
            ("a message waited", figures.wait_s, consumer_s),
        ):
            if took_s > limit_s:
                yield f"{trial.label}: {flow.title}: {what} for {took_s:.1f} s, above {limit_s} s"


def print_table(caption: str, head: list[str], rows: list[list[str]]) -> None:
    print(f"{caption}\n")
    for row in [head, ["---"] * len(head), *rows]:
        print(f"| {' | '.join(row)} |")
    print()


def producer_cell(trials: list[Trial], flow: Flow) -> str:
    runs = [trial.figures[flow] for trial in trials]
    pause_s = max(it.send_pause_s for it in runs)
    return f"{pause_s:.1f} / {max(it.failed for it in runs)} / {max(it.doubled for it in runs)}"


def consumer_cell(trials: list[Trial], flow: Flow) -> str:
    runs = [trial.figures[flow] for trial in trials]
    return f"{max(it.delivery_pause_s for it in runs):.1f} / {max(it.wait_s for it in runs):.1f}"


def report(mode: Mode, outcomes: list[Outcome]) -> bool:
    """Whether all is within the limits."""
    trials = [trial for outcome in outcomes for trial in outcome.trials]
    producers, consumers = [], []
    for fault in FAULTS.values():
        if runs := [trial for trial in trials if trial.fault == fault]:
            counts = [str(len(runs)), str(max(trial.elections for trial in runs))]
            producers.append([fault.name, *(producer_cell(runs, flow) for flow in flows_of(mode)), *counts])
            consumers.append([fault.name, *(consumer_cell(runs, flow) for flow in flows_of(mode))])
    head = ["fault", *(flow.title for flow in flows_of(mode))]
    print(f"Mode: {mode}. Each figure is the worst of its runs. Times are seconds.\n")
    print_table("Producers: longest pause / failed sends / stored twice", [*head, "runs", "elections"], producers)
    print_table("Consumers: longest pause / longest wait of a message", head, consumers)
    overlap_s = max(it.overlap_s for it in outcomes)
    print(
        f"Acknowledged: {sum(it.acknowledged for it in outcomes)}. Lost: {sum(it.lost for it in outcomes)}.",
        f"Out of order: {sum(it.overtaken for it in outcomes)}.",
        f"Longest time with two holders of the address: {overlap_s:.1f}.",
    )
    problems = [problem for outcome in outcomes for problem in outcome.problems]
    problems += [excess for trial in trials for excess in excesses(mode, trial)]
    if mode in HELD and overlap_s > LEASE_S:
        problems.append("two machines had the address for longer than its lease")
    for problem in problems:
        print(f"FAILED: {problem}")
    return not problems
