#!/usr/bin/env python3
"""Runs `raftmq chaos` with accounts, TLS, encryption, an archive and four protocols, and fails if the servers grow.

The stores are on a small tmpfs in a user namespace, so that retention turns the log over every few minutes.
Only n2 is ever restarted: a leak stays visible in n0, n1 and the name server.

With --site, it runs three groups on the sample conf/secured instead, with a large state and an operator's commands.
Every server is killed in turn, and members lose their stores. Those are on ext4 in a file, which needs root or sudo.
"""

import argparse
import csv
import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections import Counter
from contextlib import suppress
from itertools import cycle
from pathlib import Path
from typing import NamedTuple

HERE = Path(__file__).resolve().parent
SERVERS = ("broker-n0", "broker-n1", "broker-n2", "namesrv")
# A window has two rounds of these, so that all windows are alike.
FAULTS = [(action, "leader") for action in ("partition", "freeze", "silence")] + [("kill", "n2"), ("freeze", "leader")]
FAULTS += [
    ("silence", "name-server"),
    ("restart", "n2"),
    ("flip-bit", "n2"),
    ("silence", "leader"),
    ("lose-disk", "n2"),
]
SITE_FAULTS = [("kill", "n0"), ("partition", "leader"), ("lose-disk", "n1"), ("kill", "name-server"), ("kill", "n2")]
SITE_FAULTS += [("freeze", "leader"), ("lose-disk", "n0"), ("kill", "n1"), ("silence", "leader"), ("restart", "n2")]
FAULT_PERIOD_S, SAMPLE_PERIOD_S, PRUNE_PERIOD_S, WINDOW_S = 30, 2, 30, 600
DISK_MIB, SITE_DISK_MIB = 1_200, 14_000
# The site's segments are larger than its state. Bodies of this size fill the disk within the first ten minutes.
SITE_BODY_BYTES = 16_000
GROWTH_MAX = 1.1


class Usage(NamedTuple):
    memory_kib: int
    open_files: int
    threads: int
    derived_kib: int


def write_site_files(program: Path) -> list[str]:
    """Sets the sample up as docs/deploy/secured-site.md says, and adds two groups."""
    sample = (HERE.parents[2] / "conf/secured/broker-a.conf").read_text()
    sample = sample.replace("/etc/raftmq", os.getcwd()).replace("10.77.0.", "127.0.0.")
    sample = sample.replace("/mnt/raftmq-archive", tempfile.mkdtemp(prefix="archive-", dir=os.getcwd()))
    sample += (HERE / "site.conf").read_text()
    Path("broker-a.conf").write_text(sample)
    subprocess.run([program, "secure", "-c", "broker-a.conf", "--hostName", "127.0.0.1"], check=True)
    for group in ("broker-b", "broker-c"):
        Path(f"{group}.conf").write_text(f"{sample}dLegerGroup={group}\nmqttPort=0\namqpPort=0\n")
    admin = json.loads(Path("admin.json").read_text())
    os.environ.update(RAFTMQ_ACCESS_KEY=admin["username"], RAFTMQ_SECRET_KEY=admin["password"])
    return ["broker-a.conf", "broker-b.conf", "broker-c.conf"]


def write_broker_file() -> list[str]:
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2"
    server = "-subj /CN=server -keyout server.key -out server.crt -CA authority.crt -CAkey authority.key"
    extensions = "-addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1"
    authority = "-subj /CN=authority -keyout authority.key -out authority.crt -addext keyUsage=keyCertSign"
    for arguments in (authority, f"{server} {extensions}"):
        subprocess.run(f"{request} {arguments}".split(), check=True, capture_output=True)
    files = {"certPath": "server.crt", "keyPath": "server.key", "trustCertPath": "authority.crt"}
    lines = [f"tls.{side}.{key}={Path.cwd() / files[key]}\n" for side in ("client", "peer") for key in files]
    lines += [f"tls.server.{key}={Path.cwd() / files[key]}\n" for key in ("certPath", "keyPath")]
    Path("broker.conf").write_text((HERE / "broker.conf").read_text() + "".join(lines))
    os.environ.update(RAFTMQ_ACCESS_KEY="admin", RAFTMQ_SECRET_KEY="admin-secret")
    return ["broker.conf"]


def write_scenario(seconds: int, files: list[str], is_site: bool) -> None:
    lines = ['title = "Soak"', f"brokers = {json.dumps(files)}", f'duration = "{seconds}s"']
    lines += ["[load]", f"body_bytes = {SITE_BODY_BYTES}"] if is_site else []
    faults = SITE_FAULTS if is_site else FAULTS
    for at, (action, target) in zip(range(FAULT_PERIOD_S // 2, seconds, FAULT_PERIOD_S), cycle(faults)):
        lines += ["[[faults]]", f'at = "{at}s"', f'do = "{action}"', f'on = "{target}"']
        lines += [] if action == "flip-bit" else ['for = "4s"']
    Path("scenario.toml").write_text("\n".join(lines))


def usage(process: Path, stores: list[Path]) -> Usage:
    status = dict(line.split(":", 1) for line in (process / "status").read_text().splitlines())
    files = (file for store in stores for kind in ("checkpoint", "extents") for file in store.glob(f"**/{kind}/**/*"))
    derived = sum(file.stat().st_blocks for file in files)
    return Usage(
        int(status["RssAnon"].split()[0]), len(os.listdir(process / "fd")), int(status["Threads"]), derived // 2
    )


def sample(chaos: int) -> dict[str, Usage]:
    """Leaves out a server that ends meanwhile, or whose files change."""
    found = {}
    with suppress(OSError, KeyError):
        for pid in " ".join(it.read_text() for it in Path(f"/proc/{chaos}/task").glob("*/children")).split():
            process = Path("/proc", pid)
            # A machine's process runs its members of all groups.
            if files := [Path(it) for it in (process / "cmdline").read_text().split("\0") if it.endswith(".conf")]:
                stores = [it.with_name(it.stem.replace("broker", "store")) for it in files]
                found[files[0].stem] = usage(process, stores)
    return found


def watch(chaos: subprocess.Popen[bytes], program: Path, seconds: int) -> dict[int, dict[str, Usage]]:
    """Returns the servers' usage by time. Also prunes the archive, which the leader would do only once an hour."""
    samples, began = {}, time.monotonic()
    with Path("samples.csv").open("w", buffering=1) as file:
        table = csv.writer(file)
        table.writerow(["at_s", "server", *Usage._fields])
        for at in range(SAMPLE_PERIOD_S, seconds, SAMPLE_PERIOD_S):
            with suppress(subprocess.TimeoutExpired):
                chaos.wait(max(0, began + at - time.monotonic()))
                break
            if len(found := sample(chaos.pid)) == len(SERVERS):
                samples[at] = found
                table.writerows([at, server, *found[server]] for server in SERVERS)
            for config in Path("disk").glob("*/broker-n0*.conf") if at % PRUNE_PERIOD_S == 0 else ():
                pruning = [str(program), "backup", "prune", "-c", str(config), "--before", "1m"]
                subprocess.run(pruning, stdout=subprocess.DEVNULL, check=False)
    return samples


def has_grown(samples: dict[int, dict[str, Usage]], seconds: int) -> bool:
    """Compares the servers' sums, because each one's share moves with the leadership."""

    def mean(figure: str, start: int) -> float:
        window = (it for at, it in samples.items() if start <= at < start + WINDOW_S)
        return statistics.fmean(sum(getattr(server, figure) for server in it.values()) for it in window)

    means = {figure: (mean(figure, WINDOW_S), mean(figure, seconds - WINDOW_S)) for figure in Usage._fields}
    for figure, (early, late) in means.items():
        print(f"{figure}: {early:.0f} in the second ten minutes, {late:.0f} in the last ten: {late / early:.2f}")
    return any(late > GROWTH_MAX * early for early, late in means.values())


def mount_disk(is_site: bool) -> None:
    """The mount ends with this process's namespace."""
    Path("disk").mkdir()
    if not is_site:
        subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={DISK_MIB}m", "soak", "disk"], check=True)
        return
    subprocess.run(["mkfs.ext4", "-q", "-m", "0", "disk.img", f"{SITE_DISK_MIB}M"], check=True)
    subprocess.run(["mount", "-o", "loop", "disk.img", "disk"], check=True)
    Path("disk.img").unlink()


def soak(program: Path, seconds: int, python: Path, is_site: bool) -> None:
    mount_disk(is_site)
    write_scenario(seconds, write_site_files(program) if is_site else write_broker_file(), is_site)
    Path("jobs").touch()
    os.environ.update(RAFTMQ_PROGRAM=str(program))
    os.environ.update(TLS_TRUST_CERT_PATH="authority.crt", GRPC_DEFAULT_SSL_ROOTS_FILE_PATH="authority.crt")
    # Python's gRPC client writes its log below HOME.
    os.environ.update(TLS_ENABLE="true", HOME=os.getcwd())
    flags = "--file scenario.toml --keep-tls --dir disk --keep --journal journal.jsonl --report report.html".split()
    application = [str(python), str(HERE / "application.py"), *(["--site"] if is_site else [])]
    with subprocess.Popen([program, "chaos", *flags, "--", *application]) as chaos:
        samples = watch(chaos, program, seconds)
    for log in Path("disk").glob("*/*.log"):
        Path(log.name).write_bytes(log.read_bytes())
    jobs = Counter(Path("jobs").read_text().split())
    print(f"finished jobs: {dict(jobs)}")
    if chaos.returncode or len(jobs) < (6 if is_site else 4) or not samples:
        sys.exit(f"the soak has failed: see the logs in {Path.cwd()}")
    if seconds < 3 * WINDOW_S:
        print("The run is too short to judge growth.")
    elif has_grown(samples, seconds):
        sys.exit(f"the servers have grown: see {Path.cwd()}/samples.csv")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--program", type=Path, default=HERE.parents[2] / "target/release/raftmq")
    parser.add_argument("--minutes", type=int, default=60, help="default: 60; growth is judged from 30 on")
    parser.add_argument("--site", action="store_true", help="three secured groups on a disk; kills every server")
    parser.add_argument("--prepared", type=Path, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if not (program := options.program.resolve()).is_file():
        parser.error(f"there is no {program}: run `cargo build --release -p raftmq`")
    if not options.prepared:
        home = subprocess.check_output([HERE.parent / "prepare", "soak"], text=True).strip()
        # A user namespace cannot mount ext4.
        unshare = ["sudo", "unshare"] if options.site else ["unshare", "--map-root-user"]
        unshare = ["unshare"] if os.geteuid() == 0 else unshare
        os.execvp(unshare[0], [*unshare, "--mount", sys.executable, *sys.argv, "--prepared", home])
    os.chdir(tempfile.mkdtemp(prefix="run-", dir=options.prepared))
    print(f"samples, logs and report: {Path.cwd()}", flush=True)
    soak(program, 60 * options.minutes, options.prepared / "venv/bin/python", options.site)


main()
