"""The trials, their limits, and the table of what the clients have seen."""

import json
import secrets
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from applications import Applications
from flows import Figures
from release import BROKERS, COMMAND_LIMIT_S, MEMBERS, Release, image_flags
from servers import APPLICATION
from trials import announce
from verdict import print_table
from waiting import SiteError, within

PLANNED_LIMIT_S = 5
GO_LIMIT_S = 12
ALL_PODS_LIMIT_S = 20
SILENT_NODE_LIMIT_S = 60
# Longer than the limit, so that no client goes on only because the node is back.
SILENCE_S = 75
# How long the clients get to go on after a trial, before the run gives up.
RECOVERY_S = 240
# Sends 100 MB.
SEND_BACKLOG = "yes $(printf %0100000d 0) | head -n 1000 | raftmq produce Backlog"

# The time in which acknowledged messages are given up, if any.
Loss = tuple[float, float] | None


def succeed(release: Release, *flags: str) -> None:
    if (done := release.upgrade(*flags)).returncode:
        raise SiteError(f"the upgrade has failed: {done.stderr}")


def expect_members(release: Release, count: int) -> None:
    release.await_whole()
    if (voters := len(release.members()[0]["peers"]) + 1) != count:
        raise SiteError(f"the group has {voters} members, not {count}")


def delete_leader(release: Release) -> None:
    release.kubectl("delete", "pod", f"{BROKERS}-{release.leader()}")


def drain(release: Release) -> None:
    """Each drained member misses a backlog, and the next node is drained as soon as Kubernetes allows it."""
    for member in range(MEMBERS):
        node = release.node_of(member)
        nodes = [it["metadata"]["name"] for it in release.get("nodes")["items"]]
        try:
            # The member has no other node to go to.
            release.kubectl("cordon", *nodes)
            release.kubectl("drain", node, "--ignore-daemonsets", "--pod-selector", "app.kubernetes.io/name=raftmq")
            release.kubectl("exec", f"{BROKERS}-{(member + 1) % MEMBERS}", "--", "sh", "-c", SEND_BACKLOG)
        finally:
            release.kubectl("uncordon", *nodes)


def new_image(release: Release) -> None:
    tag = release.arguments.next_image.rpartition(":")[2]
    if release.get("statefulset", BROKERS)["spec"]["template"]["spec"]["containers"][0]["image"].endswith(f":{tag}"):
        release.execute("helm", "rollback", "raftmq", "1", "--wait")
    else:
        succeed(release, *image_flags(release.arguments.next_image), "--wait")


def changed_key(release: Release) -> None:
    value = str(int(time.time()) % 1000 + 1000)
    succeed(release, "--set", f"broker.config.fileReservedTime={value}", "--atomic")


def five_and_back(release: Release) -> None:
    succeed(release, "--set", "members=5", "--wait")
    expect_members(release, 5)
    announce("helm rollback")
    release.execute("helm", "rollback", "raftmq", "--wait")
    expect_members(release, MEMBERS)


def failed_upgrades(release: Release) -> None:
    """The first is refused. In the second, the new members have no node, so it is rolled back."""
    if "raftElectionTimeoutMs" not in release.upgrade("--set", "broker.config.raftHeartbeatIntervalMs=900").stderr:
        raise SiteError("an upgrade to a wrong config file was not refused")
    release.execute("helm", "rollback", "raftmq", str(last_deployed(release)), "--wait")
    if "rolled back" not in (done := release.upgrade("--set", "members=7", "--atomic", "--timeout", "60s")).stderr:
        raise SiteError(f"seven members on five nodes were not rolled back: {done.stderr}")
    expect_members(release, MEMBERS)


def last_deployed(release: Release) -> int:
    records = release.get("secrets", "--selector", "owner=helm,status=deployed")["items"]
    return max(int(it["metadata"]["labels"]["version"]) for it in records)


def one_more_group(release: Release) -> None:
    groups = len(release.get("statefulsets")["items"])
    succeed(release, "--set", f"groups={groups}", "--wait")
    if "retireBrokerGroup" not in release.upgrade("--set", f"groups={groups - 1}").stderr:
        raise SiteError("an upgrade that drops a group with messages was not refused")
    succeed(release, "--set", f"groups={groups}")


def from_last_release(release: Release) -> None:
    """There, back, and there again. Without accounts the chart asks for the clients each time."""
    flags = [*image_flags(release.arguments.next_image), "--wait"]
    clients = [{"ipBlock": {"cidr": "0.0.0.0/0"}}]
    listed = ["--set-json", f"networkPolicy.clients={json.dumps(clients)}"] if release.arguments.open else []
    for values in ("--reuse-values", "--reset-then-reuse-values") if listed else ():
        expect_question(release, values, *flags)
    succeed(release, *flags, *listed)
    if not release.get("networkpolicies")["items"]:
        raise SiteError("the upgraded release has no NetworkPolicy")
    announce("helm rollback")
    release.execute("helm", "rollback", "raftmq", "1", "--wait")
    if listed:
        expect_question(release, "--reset-then-reuse-values", "--no-hooks", *flags)
    succeed(release, *flags, *listed)


def expect_question(release: Release, values: str, *flags: str) -> None:
    if "networkPolicy.clients" not in release.upgrade(*flags, values=values).stderr:
        raise SiteError(f"an upgrade with {values} has not asked for the clients")


def new_secret(release: Release) -> None:
    former = release.servers_account()
    release.follow("Replace the servers' secret", limit_s=3 * COMMAND_LIMIT_S)
    expect_only(release, former["username"], former["password"], release.servers_account()["password"])


def new_password(release: Release) -> None:
    """The running clients keep the former password, and those of the next trial get the new one."""
    release.password = secrets.token_hex()
    keeping = ["-u", APPLICATION[0], "--keepOldPassword", "24h"]
    release.admin("updateUser", "-c", "RaftCluster", *keeping, text=release.password)
    # Longer than a gRPC port remembers an answer about a user.
    time.sleep(2 * PLANNED_LIMIT_S)


def drop_old_password(release: Release) -> None:
    release.admin("updateUser", "-c", "RaftCluster", "-u", APPLICATION[0], "--dropOldPassword")
    expect_only(release, *APPLICATION, release.password)


def expect_only(release: Release, user: str, former: str, present: str) -> None:
    if not within(GO_LIMIT_S, lambda: not release.accepts(user, former)) or not release.accepts(user, present):
        raise SiteError(f"the new password of {user} is not the only valid one")


def lose_one_volume(release: Release) -> None:
    release.lose_volumes(release.leader())


def delete_all_pods(release: Release) -> None:
    release.kubectl("delete", "pods", "--all")


def silence_node(release: Release, fault: str, healing: str) -> None:
    node = release.node_of(release.leader())
    try:
        release.execute(*release.arguments.node_command, fault, node)
        time.sleep(SILENCE_S)
    finally:
        release.execute(*release.arguments.node_command, healing, node)


def recover(release: Release) -> Loss:
    """The page's example has the survivor n1. It leads here, so no acknowledged message may be missing."""
    release.admin("transferLeader", "-g", "broker-a", "-m", "n1")
    release.lose_volumes(0, 2)
    for block in range(2):
        release.follow("Recover a group that has lost its majority", block)
    return None


def restore(release: Release) -> Loss:
    began = release.lose_volumes(*range(MEMBERS))
    lost_until = time.time()
    for block in range(2):
        release.follow("Restore a group from its archive", block)
    # Twice the default of archiveIntervalMs.
    return began - 4, lost_until


@dataclass(frozen=True)
class Trial:
    act: Callable[[Release], Loss]
    # None where an operator has to act.
    limit_s: float | None
    # No send may fail in a planned step.
    is_planned: bool = False
    # The argument without which it cannot be played.
    needs: str | None = None
    # Whether the next trial needs new clients.
    ends_clients: bool = False


planned = partial(Trial, limit_s=PLANNED_LIMIT_S, is_planned=True)
# The dead connections to a silent node last 15 minutes.
silent = partial(Trial, limit_s=SILENT_NODE_LIMIT_S, needs="node_command", ends_clients=True)
TRIALS = {
    # This is the first one, because the others need the present program.
    "from-last-release": planned(from_last_release, needs="released_image"),
    "delete-leader": planned(delete_leader),
    "drain": planned(drain),
    "new-image": planned(new_image, needs="next_image"),
    "changed-key": planned(changed_key),
    "five-and-back": planned(five_and_back),
    "failed-upgrades": planned(failed_upgrades),
    "new-secret": planned(new_secret),
    "new-password": planned(new_password, ends_clients=True),
    "drop-old-password": planned(drop_old_password),
    "lose-one-volume": Trial(lose_one_volume, PLANNED_LIMIT_S),
    "delete-all-pods": Trial(delete_all_pods, ALL_PODS_LIMIT_S),
    "power": silent(partial(silence_node, fault="off", healing="on")),
    "cable": silent(partial(silence_node, fault="cut", healing="mend")),
    "recover": Trial(recover, None),
    "restore": Trial(restore, None),
    # This is the last one, because another group would hide the pauses of the first.
    "one-more-group": planned(one_more_group),
}


def play_once(name: str, release: Release, applications: Applications, problems: list[str]) -> dict[str, Figures]:
    announce(f"== {name}")
    trial, began = TRIALS[name], time.time()
    loss = trial.act(release)
    release.await_whole()
    healed = time.time()
    within(RECOVERY_S, lambda: applications.steady_since(healed))
    ended = time.time()
    if loss:
        for history in applications.histories().values():
            for number in history.undelivered(*loss):
                del history.acknowledged[number]
    within(RECOVERY_S, lambda: applications.have_delivered(0, ended))
    figures = {topic: it.figures(began, ended, Counter()) for topic, it in applications.histories().items()}
    for topic, seen in figures.items():
        limit_s = max(trial.limit_s or float("inf"), GO_LIMIT_S if topic.startswith("go") else 0)
        if (pause_s := max(seen.send_pause_s, seen.delivery_pause_s)) > limit_s:
            problems.append(f"{name}: {topic} paused for {pause_s:.1f} s, above {limit_s} s")
        if trial.is_planned and seen.failed:
            problems.append(f"{name}: {seen.failed} sends of {topic} have failed")
        if not applications.by_topic[topic].steady_since(healed):
            problems.append(f"{name}: {topic} has not gone on")
    announce(", ".join(f"{topic} {cell([it])}" for topic, it in figures.items()))
    return {topic.rpartition("-")[0]: it for topic, it in figures.items()}


def cell(runs: list[Figures]) -> str:
    pauses_s = max(it.send_pause_s for it in runs), max(it.delivery_pause_s for it in runs)
    return f"{pauses_s[0]:.1f} / {pauses_s[1]:.1f} / {max(it.failed for it in runs)}"


def series(names: list[str], runs: int) -> list[list[str]]:
    """The trials that share their clients."""
    all_series: list[list[str]] = [[]]
    for name in (name for name in names for _ in range(runs)):
        all_series[-1].append(name)
        all_series += [[]] if TRIALS[name].ends_clients else []
    return [it for it in all_series if it]


def play(release: Release, logs: Path) -> bool:
    """Returns whether all is within the limits."""
    runs: dict[str, list[dict[str, Figures]]] = {name: [] for name in release.arguments.trials}
    problems: list[str] = []
    acknowledged = lost = overtaken = 0
    for number, names in enumerate(series(list(runs), release.arguments.runs)):
        with Applications(release, logs, number) as applications:
            if not within(RECOVERY_S, partial(applications.steady_since, time.time())):
                raise SiteError("not all clients send and receive")
            for name in names:
                runs[name].append(play_once(name, release, applications, problems))
            ended = time.time()
            within(RECOVERY_S, partial(applications.have_delivered, 0, ended))
        for topic, history in applications.histories().items():
            acknowledged += len(history.acknowledged_between(0, ended))
            lost += len(history.undelivered(0, ended))
            overtaken += len(history.overtaken()) if topic.startswith("ordered") else 0
    clients = list(next(iter(runs.values()))[0])
    rows = [[name, *(cell([run[it] for run in played]) for it in clients)] for name, played in runs.items()]
    print_table("The worst run's longest pause of sends / of deliveries / failed sends", ["trial", *clients], rows)
    print(f"Acknowledged: {acknowledged}. Lost: {lost}. Out of order: {overtaken}.")
    problems += ["messages were lost or out of order"] if lost or overtaken else []
    doctor = release.attempt("kubectl", "exec", f"{BROKERS}-0", "--", "raftmq", "admin", "doctor")
    print(doctor.stdout)
    problems += ["doctor has found errors"] if doctor.returncode == 2 else []
    for problem in problems:
        print(f"FAILED: {problem}")
    return not problems
