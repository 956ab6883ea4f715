"""Follows docs/operate/machines.md with conf/secured, under stock clients whose ordered topics have a backlog."""

import json
import re
import shutil
import signal
import sys
import time
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path

from flows import GRPC, JAVA_5, JAVA_5_ORDERED, KEYS, Flow
from manual import CLUSTER, Site, blocks
from misconfigurations import SMALL
from network import GRPC_PORT, HELD_ADDRESS, NAME_SERVER_PORT, at_all_members
from plans import PROJECT, Plan
from servers import APPLICATION, QUEUES, secure
from stock import Clients
from trials import announce
from waiting import PATIENCE_S, SiteError, require, within

PAGE = PROJECT / "docs/operate/machines.md"
GRPC_ORDERED = Flow("grpc-ordered", "gRPC in order", ordered=True)
FLOWS = [JAVA_5, JAVA_5_ORDERED, GRPC, GRPC_ORDERED]
# The last key is in the last of twelve groups. A queue has a backlog for 15 s in 20.
BACKLOG_OPTIONS = ("-DkeyStep=15", "-DstallMs=15000")
BACKLOG_MIN = 10
COMMANDS_MAX = 3
LEADS_MAX = 3
# Longer than the archive lags, so that the moment of the restore is in it.
ARCHIVED_S = 6


class Story:
    def __init__(self, plan: Plan, scratch: Path) -> None:
        scratch.chmod(0o755)
        self.site = Site(shutil.copy(plan.program, str(scratch)), plan.keep or scratch, scratch / "disks")
        self.clients = Clients(self.site.network.clients, FLOWS, True, *BACKLOG_OPTIONS)
        # The sends of this time are given up by the restore.
        self.given_up = (0.0, 0.0)
        self.rows: list[str] = []
        self.last_status = ""
        heading = "Begin with one group"
        first = secure(self.site.program, scratch).read_text() + blocks(PAGE, heading, language="")[0]
        (self.site.first.etc / "groups").mkdir(parents=True)
        lines = [first, SMALL, "diskMaxUsedSpaceRatio=95", *plan.settings, ""]
        (self.site.first.etc / "groups/broker-a.conf").write_text("\n".join(lines))
        self.site.follow(blocks(PAGE, heading)[0])

    def admin(self, line: str) -> str:
        return self.site.raftmq("admin", *line.split())

    def start_clients(self) -> None:
        for name, password in (APPLICATION, ("leaver", "only-for-this-test")):
            self.admin(f"createUser -c RaftCluster -u {name} -p {password}")
            self.admin(f"createAcl -c RaftCluster -s User:{name} -r Topic:*,Group:* -a Pub,Sub,Create -d Allow")
        for flow in FLOWS:
            kind = "-a +message.type=FIFO" if flow == GRPC_ORDERED else ""
            order = f"-o {str(flow.ordered).lower()}"
            self.admin(f"updateTopic -c RaftCluster -t {flow.topic} -r {QUEUES} -w {QUEUES} {order} {kind}")
        self.admin(f"updateSubGroup -c RaftCluster -g {GRPC_ORDERED.topic}-consumer -o true")
        self.clients.start_java("v5-java", f"{HELD_ADDRESS}:{GRPC_PORT}", GRPC.topic, GRPC_ORDERED.topic, str(KEYS))
        name_servers = at_all_members(NAME_SERVER_PORT)
        self.clients.start_java("java-5.5.1", name_servers, JAVA_5.topic, JAVA_5_ORDERED.topic, str(KEYS))

    def backlogs(self) -> list[int]:
        histories = self.clients.histories()
        return [len(histories[it.topic].undelivered(self.given_up[1], time.time())) for it in FLOWS if it.ordered]

    def leads(self) -> list[int]:
        """Empty unless `status` finds the cluster healthy."""
        try:
            return [it["leads"] for it in json.loads(self.admin("status -o json"))["machines"]]
        except SiteError as error:
            self.last_status = str(error).partition('"groups"')[0]
            return []

    def step(self, heading: str, groups: int, play: Callable[[list[str]], None] | None = None) -> None:
        require("the ordered topics have a backlog", lambda: min(self.backlogs()) >= BACKLOG_MIN)
        self.site.commands.clear()
        began, printed = time.time(), blocks(PAGE, heading)
        if play:
            play(printed)
        else:
            self.site.follow(*printed)
        ended = time.time()
        leads: list[int] = []

        def is_balanced() -> bool:
            leads[:] = self.leads()
            return sum(leads) == groups and max(leads) <= LEADS_MAX

        try:
            require(f"{groups} groups serve, and no machine leads more than {LEADS_MAX}", is_balanced)
        except SiteError as error:
            raise SiteError(f"{error}: {leads or self.last_status}") from error
        balanced = time.time()
        require("all clients go on", lambda: self.clients.steady_since(ended))
        commands = self.site.commands
        assert max(commands.values()) <= COMMANDS_MAX, commands
        of_a_machine = max((count for host, count in commands.items() if host != CLUSTER), default=0)
        self.rows.append(
            f"{heading:36}{commands.total():9}{of_a_machine:10}{commands[CLUSTER]:9}{ended - began:7.0f}"
            f"{balanced - ended:12.0f}  {'/'.join(map(str, leads))}"
        )
        announce(self.rows[-1])

    def replace_dead_machine(self, printed: list[str]) -> None:
        self.site.hosts["10.77.0.12"].end(signal.SIGKILL)
        self.site.follow(*printed)

    def delete_user(self, printed: list[str]) -> None:
        """Two machines of the last group die. The first group, which has the name servers, keeps its majority."""
        peers = re.findall(r"^dLegerPeers=(.*)", (self.site.first.etc / "groups/broker-l.conf").read_text(), re.M)[0]
        addresses = re.findall(r"-([\d.]+):", peers)
        dead = sorted(addresses, key=lambda it: it in ("10.77.0.10", "10.77.0.11", "10.77.0.16"))[:2]
        for address in dead:
            self.site.hosts[address].end(signal.SIGKILL)
        try:
            self.site.follow(printed[0])
        except SiteError as error:
            assert "broker-l" in str(error), error
        else:
            raise SiteError("deleteUser has succeeded while a group was down")
        for address in dead:
            self.site.hosts[address].systemctl("start")
        self.site.follow(printed[1])
        for file in (self.site.first.etc / "groups").iterdir():
            address = re.findall(r"^groupAddress=(.*)", file.read_text(), re.M)[0]
            users = self.admin(f"listUser -b {address}")
            assert APPLICATION[0] in users and "leaver" not in users, f"{file.stem}: {users}"

    def restore(self, printed: list[str]) -> None:
        moment = time.time()
        require("later sends are archived", lambda: time.time() > moment + ARCHIVED_S)
        text = datetime.fromtimestamp(moment, UTC).isoformat(timespec="milliseconds")
        stop, _, start = re.sub(r"^moment=.*", f"moment={text}", printed[0]).rpartition("for host")
        self.site.follow(stop)
        self.given_up = (moment, time.time())
        self.site.follow(f"for host{start}")
        for topic, history in self.clients.histories().items():
            stored = {int(it) for it in self.site.raftmq("consume", topic, "-o", "body").split()}
            earlier = set(history.acknowledged_between(moment - 1, moment))
            later = set(history.acknowledged_between(moment + 1, self.given_up[1]))
            assert later and earlier <= stored and not later & stored, f"{topic} is not as it was at {text}"

    def report(self) -> bool:
        end = time.time()

        def lost(topic: str) -> list[int]:
            history = self.clients.histories()[topic]
            return history.undelivered(0, self.given_up[0]) + history.undelivered(self.given_up[1], end)

        within(PATIENCE_S, lambda: not any(lost(it.topic) for it in FLOWS))
        lines = [f"{'step':36} commands   machine  cluster      s  balanced s  leads", *self.rows, ""]
        lines.append(f"{'clients':16}acknowledged  failed  lost  out of order")
        wrong = []
        for flow in FLOWS:
            history = self.clients.histories()[flow.topic]
            late = history.overtaken() if flow.ordered else []
            counts = f"{len(history.acknowledged):12}{len(history.failed):8}{len(lost(flow.topic)):6}"
            lines.append(f"{flow.title:16}{counts}{len(late) if flow.ordered else '-':>14}")
            wrong += [f"{flow.topic} {number}" for number in lost(flow.topic) + late]
        sys.stderr.write("\n".join([*lines, *wrong[:20], ""]))
        return not wrong


def play(plan: Plan, scratch: Path) -> bool:
    story = Story(plan, scratch)
    story.start_clients()
    story.step("Grow to twelve groups", 12)
    story.step("Restart all machines", 12)
    story.step("Replace a machine", 12, story.replace_dead_machine)
    story.step("Delete a user while a group is down", 12, story.delete_user)
    story.step("Retire two groups", 10)
    story.step("Restore all groups to one moment", 10, story.restore)
    return story.report()
