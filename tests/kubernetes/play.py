"""Installs the Helm chart with its production values, and measures what stock clients see of each trial.

It works in a new namespace of the context that you name, and deletes that namespace with its volumes at the end. The
cluster needs five nodes in three zones, the image, and a default StorageClass. Some trials drain and cut off whole
nodes, so use a cluster that nothing else runs on. This machine needs kubectl, Helm, jq, a JDK, Maven and Go.

The clients run on this machine, behind the commands that --inside and --outside give. For kind, the first one enters
a node's network with the cluster's DNS, and the second one is env. A pause is the longest time without an acknowledged
send, or without a delivery.

Exit code: 0 if all is within the limits of scenarios.py, 1 if not, 2 if the site could not be set up.
"""

import argparse
import shlex
import sys
import tempfile
from pathlib import Path

import scenarios
import stock
from plans import PROJECT
from release import Release
from waiting import SiteError


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser("run", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("trials", nargs="*", metavar="TRIAL", help=f"of {', '.join(scenarios.TRIALS)}; default: all but the first")
    add("--context", required=True, help="kubectl's current context, named to confirm it")
    add("--inside", required=True, type=shlex.split, metavar="COMMAND", help="runs a program inside the cluster")
    add("--outside", type=shlex.split, metavar="COMMAND", help="runs a program outside; needs --external-host")
    add("--external-host", metavar="IP", help="a load balancer that passes the chart's node ports on")
    add("--node-command", type=shlex.split, metavar="COMMAND", help="is called with off, on, cut or mend, and a node")
    add("--next-image", metavar="REPOSITORY:TAG", help="for the trials new-image and from-last-release")
    add("--released-image", metavar="REPOSITORY:TAG", help="begins with the last release's chart and this image of it")
    add("--open", action="store_true", help="with the default values, which have no accounts; name the trials")
    add("--values", "-f", action="append", default=[], type=Path, metavar="FILE", help="overrides, such as the image")
    add("--archive-class", metavar="NAME", help="a StorageClass with ReadWriteMany volumes, if not the default one")
    add("--program", type=Path, default=PROJECT / "target/debug/raftmq", help="makes the Secret's files")
    add("--runs", type=int, default=1, help="how often each trial is played")
    add("--logs", type=Path, metavar="DIR", help="keeps the clients' logs in this new directory")
    arguments = parser.parse_args()
    if unknown := set(arguments.trials) - set(scenarios.TRIALS):
        parser.error(f"there is no trial {min(unknown)}")
    if bool(arguments.outside) != bool(arguments.external_host):
        parser.error("give both --outside and --external-host, or neither")
    if arguments.released_image and not arguments.next_image:
        parser.error("--released-image needs --next-image")
    if arguments.open and (arguments.outside or not arguments.trials):
        parser.error("with --open, name the trials, and leave --outside out")
    usual = [it for it, trial in scenarios.TRIALS.items() if trial.needs != "released_image"]
    arguments.trials = arguments.trials or (["from-last-release"] if arguments.released_image else usual)
    for name in arguments.trials:
        if (needed := scenarios.TRIALS[name].needs) and not getattr(arguments, needed):
            parser.error(f"{name} needs --{needed.replace('_', '-')}")
    return arguments


def main() -> int:
    arguments = parse()
    with tempfile.TemporaryDirectory() as temporary:
        logs = arguments.logs or Path(temporary, "logs")
        try:
            with Release(arguments, Path(temporary)) as release:
                stock.build()
                release.install()
                return 0 if scenarios.play(release, logs) else 1
        except SiteError as error:
            print(f"FAILED: {error}", file=sys.stderr)
            return 2


if __name__ == "__main__":
    sys.exit(main())
