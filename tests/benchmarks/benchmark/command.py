"""Runs named loads on this machine, and prints their figures and ratios as Markdown.

Bodies have 1 KiB, and processor times are per message. A figure is the median of several rounds. Figures belong to one
machine, so compare only the ratios of one run. With RAFTMQ_PROGRAM=PATH that program is measured, and none is built.
"""

import argparse
import os
import sys
from pathlib import Path

from groups import measuring

from .apache import SYSTEMS, peers, sdk
from .consumers import cold, push, reads
from .hardware import cores, disk
from .producers import access, groups, secured, sends
from .scale import backlog, growth
from .stalls import steady, timers
from .tables import write_results

LOADS = {
    load.__name__: load
    for load in (sends, secured, access, groups, disk, cores, reads, cold, push, steady, timers, growth, backlog)
    + (peers, sdk)
}
# The links to tests/benchmarks/bench are documented commands of earlier releases. Each of their parts stands for loads.
LINKS = {
    "compare": {"peers": "peers"},
    "speed": {"table": "sends reads", "sdk": "sdk", "steady": "steady", "backlog": "backlog"},
    "floors": {"groups": "groups", "push": "push", "crowds": "growth", "newer": "sends reads", "secured": "access"},
    "costs": {"disk": "disk cores"},
    "loads": {"reads": "reads cold push", "growth": "growth", "cores": "cores", "steady": "steady"},
}
QUICK = {"rounds": 1, "seconds": 1, "steady_seconds": 2, "messages": 100_000, "kills": 1, "peer_kills": 0}
# The sockets of a broker and of the load generator, and as many files again for the log.
OPEN_FILES = 20_000


def parser(command: str) -> argparse.ArgumentParser:
    loads = "loads:\n" + "\n".join(f"  {name:8} {load.__doc__}" for name, load in LOADS.items())
    made = argparse.ArgumentParser(description=__doc__, epilog=loads, formatter_class=argparse.RawTextHelpFormatter)
    add = made.add_argument
    add("loads", nargs="*", metavar="LOAD", help="default: all")
    add("--quick", action="store_true", help="one short, small round, which only shows that the loads run")
    add("--rounds", type=int, default=5)
    add("--seconds", type=int, default=3, help="length of one measurement")
    add("--other", type=Path, metavar="PROGRAM", help="another build, for sends, secured, disk, reads, steady, timers")
    add("--without-apache", "--without-peer", action="store_true")
    add("--folder", help="for the stores (up to 50 GiB)")
    add("--memory", default="/dev/shm", help="a tmpfs for the stores (some GiB)")
    add("--results", metavar="FILE.json", help="write the figures for `raftmq bench --report ... --beside`")
    add("--steady-seconds", type=int, default=600, help="steady: its length")
    add("--bare-seconds", type=int, help="steady: its length on the bare log, if shorter")
    add("--messages", type=int, default=100_000_000, help="backlog: messages of 190 bytes; growth: a tenth, of 1 KiB")
    add("--clients", type=int, default=1_000, help="growth: clients that send")
    add("--queues", type=int, default=10_000, help="growth: queues")
    add("--systems", default=",".join(SYSTEMS), help="peers: some of %(default)s")
    add("--connections", type=int, default=1, help="peers: connections of the load generator")
    add("--mixed-rate", type=int, default=1_500, help="peers: sends a second of the mixed load")
    add("--kills", type=int, default=20, help="peers: how often our leader is killed")
    add("--peer-kills", type=int, default=3, help="peers: how often DLedger's leader is killed")
    add("--soak", type=int, default=0, metavar="SECONDS", help="peers: full load while our memory is watched")
    add("--only", dest="systems" if command == "compare" else "only", help=argparse.SUPPRESS)
    return made


def main() -> None:
    command = Path(sys.argv[0]).name
    arguments = parser(command)
    if arguments.parse_args().quick:
        arguments.set_defaults(**QUICK)
    options = arguments.parse_args()
    parts = LINKS.get(command, {name: name for name in LOADS})
    chosen = options.only.split(",") if vars(options).get("only") else options.loads or list(parts)
    for names, known in ((chosen, parts), (options.systems.split(","), SYSTEMS)):
        if unknown := [name for name in names if name not in known]:
            arguments.error(f"{unknown[0]} is not one of: {', '.join(known)}")
    measuring.allow_open_files(OPEN_FILES)
    measuring.build([])
    print(f"{os.cpu_count()} cores, shared with the load generator; {options.rounds} rounds of {options.seconds} s.\n")
    if options.quick:
        print("The figures of a quick run mean nothing.\n")
    tables = {}
    for name in (name for part in chosen for name in parts[part].split()):
        tables[name] = LOADS[name](options)
        print(f"## {name}: {LOADS[name].__doc__}\n\n{tables[name].markdown()}", flush=True)
    if options.results:
        write_results(options.results, tables)
