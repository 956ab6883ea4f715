"""Runs the commands of a page of the manual on machines in network namespaces.

Bash expands a block's loops and variables. This file then stands in for ssh, rsync, runuser and systemd.
"""

import os
import re
import shlex
import shutil
import signal
import subprocess
from collections import Counter
from pathlib import Path

from network import GATEWAY, Machine, Network, execute
from plans import PROJECT
from servers import as_service
from trials import announce
from waiting import PATIENCE_S, SiteError

UNIT = PROJECT / "conf/deploy/raftmq-machine.service"
ETC = "/etc/raftmq"
# Counts the commands that are for no single machine.
CLUSTER = "cluster"
PRINT_COMMANDS = "".join(f'{it}() {{ echo {it} "${{@@Q}}"; }}\n' for it in ("raftmq", "ssh", "rsync", "export"))


def blocks(page: Path, heading: str, language: str = "bash") -> list[str]:
    section = page.read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return [text for tag, text in re.findall(r"^```(\w*)\n(.*?)^```", section, re.M | re.S) if tag == language]


class Host:
    """A machine with the package installed."""

    def __init__(self, machine: Machine, program: str, disks: Path) -> None:
        self.machine, self.program = machine, program
        self.etc, self.home = disks / machine.name / "etc", disks / machine.name / "home"
        self.home.mkdir(parents=True)
        shutil.chown(self.home, "nobody")
        self.service: subprocess.Popen[bytes] | None = None

    def path(self, word: str) -> str:
        return word.replace(ETC, str(self.etc))

    def local(self, words: list[str]) -> list[str]:
        """A command of raftmq, with this machine's paths."""
        assert Path(words[0]).name == "raftmq", words
        return [self.program, *map(self.path, words[1:])]

    def as_raftmq(self, words: list[str]) -> str:
        return self.machine.execute("env", f"HOME={self.home}", *as_service(), *self.local(words))

    def unit_command(self, key: str) -> list[str]:
        """The first command of a line of the unit."""
        return shlex.split(re.findall(rf"^{key}=([^;\n]*)", UNIT.read_text(), re.M)[0])

    def systemctl(self, verb: str) -> None:
        if verb == "reload":
            assert self.service, "the service does not run"
            self.as_raftmq(self.unit_command("ExecReload"))
            self.service.send_signal(signal.SIGHUP)
        if verb in ("stop", "restart"):
            self.end(signal.SIGTERM)
        if verb in ("enable --now", "start", "restart"):
            command = self.local(self.unit_command("ExecStart"))
            self.service = self.machine.start("machine", *as_service(), *command, home=self.home)

    def end(self, by: signal.Signals) -> None:
        assert self.service, "the service does not run"
        self.service.send_signal(by)
        code = self.service.wait(PATIENCE_S)
        assert code == (0 if by == signal.SIGTERM else -by), f"{self.machine.name} has ended with {code}"
        self.service = None


class Site:
    """The operator works on the first machine. Another machine exists from the first command that names it."""

    def __init__(self, program: str, logs: Path, disks: Path) -> None:
        self.network, self.program, self.disks = Network(logs), program, disks
        self.hosts = {it.address: Host(it, program, disks) for it in self.network.members}
        self.first = self.hosts[self.network.members[0].address]
        self.commands: Counter[str] = Counter()

    def host(self, address: str) -> Host:
        if address not in self.hosts:
            machine = self.network.add(f"n{len(self.hosts)}", address, GATEWAY, "switch")
            self.hosts[address] = Host(machine, self.program, self.disks)
        return self.hosts[address]

    def raftmq(self, *words: str) -> str:
        return self.first.machine.execute(*self.first.local(["raftmq", *words]))

    def follow(self, block: str) -> None:
        for line in execute("bash", "-eu", text=PRINT_COMMANDS + block).splitlines():
            announce(" ".join(shlex.split(line)))
            self.run(shlex.split(line))

    def run(self, words: list[str]) -> None:
        match words:
            case ["export", assignment]:
                name, _, value = assignment.partition("=")
                os.environ[name] = value
            case ["raftmq", *rest]:
                self.commands[rest[-1] if "--machine" in rest else CLUSTER] += 1
                self.raftmq(*rest)
            case ["rsync", "-a", *flags, source, target]:
                address, _, path = target.partition(":")
                self.commands[address] += 1
                copy(Path(self.first.path(source)), Path(self.host(address).path(path)), flags)
            case ["ssh", address, "systemctl", *verb, UNIT.stem]:
                self.commands[address] += 1
                self.host(address).systemctl(" ".join(verb))
            case ["ssh", address, "runuser", "-u", "raftmq", "--", *rest]:
                self.commands[address] += 1
                self.host(address).as_raftmq(rest)
            case _:
                raise SiteError(f"the page has an unknown command: {words}")


def copy(source: Path, target: Path, flags: list[str]) -> None:
    if source == target:
        return
    if flags == ["--delete"]:
        shutil.rmtree(target)
    execute("cp", "-aT", source, target)
