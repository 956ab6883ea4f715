"""What the archive, encryption and tiers cost a group of three."""

import json
import os
import re
import shutil
import signal
import socket
import struct
import subprocess
import time
import zlib
from argparse import Namespace
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

from groups import measuring, metric, systems
from wire import GET_MAX_OFFSET, PULL_MESSAGE, QUEUES

from .clients import fill, produce, read, scaled, send
from .object_stores import Bucket, Folder, any_store, folder_store
from .producers import WINDOWS
from .setups import OTHER, start
from .tables import MEMORY, P99, RATE, TIME, Case, Figure, Figures, Ratio, Rounds, Table, alternate

MIB = 1 << 20
STORE_AWAY_S = 60
BANDWIDTH = Figure("read", "MiB/s")


def fill_archive(system: Any, mib: int, body_bytes: int) -> int:
    """Sends so much, and gives the archive time to follow. Returns the number of messages."""
    sent = 0
    while sent * body_bytes < mib * MIB:
        sent += produce(system, 1, "-w", "256", "-s", str(body_bytes))["sent"]
        system.poll("the archive has the log", lambda: metric(system, "raftmq_archive_behind_bytes") == 0)
    return sent


def storage_cases(options: Namespace, system: Any, suffix: str) -> dict[str, Case]:
    def sends(window: tuple[str, str]) -> Figures:
        figures = send(system, options.seconds, *window)
        # An archive that has fallen behind must not slow the other group down.
        system.poll("the archive follows", lambda: not metric(system, "raftmq_archive_behind_seconds") > 2)
        return figures

    fill(system, "Pulled", 1)
    # Later passes read from memory, where decrypting weighs most.
    pulls = partial(read, system, "Pulled", "-d", str(options.seconds))
    pulls()
    return {name + suffix: partial(sends, window) for name, window in WINDOWS.items()} | {f"pulls{suffix}": pulls}


def storage(options: Namespace) -> Table:
    """sends and pulls with encryption or an archive, beside a plain group or the other build with the same"""
    table = Table({})
    with folder_store(options.folder) as disk, folder_store(options.memory) as memory, any_store(options) as bucket:
        Path(disk.path, "key").write_text("ab" * 32)
        key = f"encryptionKeyFile={disk.path}/key"
        setups = {"aes": [key], "sm4": [key, "encryptionCipher=SM4-GCM"]}
        setups |= {"archive-in-memory": memory.settings(), "archive-on-the-disk": disk.settings()}
        setups |= {"archive-in-s3": bucket.settings()} if isinstance(bucket, Bucket) else {}
        for name in filter(re.compile(options.setups).search, setups):
            # Another cluster's name keeps the two archives apart.
            settings = [*setups[name], "brokerClusterName=Peer"] if options.other else []
            peer = start(options.folder, *settings, program=(options.other or systems.RAFTMQ).resolve())
            with peer as baseline, start(options.folder, *setups[name]) as system:
                ours = storage_cases(options, system, f", {name}")
                theirs = storage_cases(options, baseline, f", {name}{OTHER}" if options.other else f", no {name}")
                table.rounds |= alternate(options, ours | theirs)
            table.ratios += [Ratio(RATE, *pair) for pair in zip(ours, theirs, strict=True)]
    return table


def timed(output: Path, *command: str | Path) -> Figures:
    shutil.rmtree(output, ignore_errors=True)
    os.sync()
    began = time.monotonic()
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
    os.sync()
    return {TIME: time.monotonic() - began}


def restore(options: Namespace) -> Table:
    """a restore, beside a copy of the archive's files"""
    with folder_store(options.folder) as archive, start(options.folder, *archive.settings()) as system:
        fill_archive(system, options.mib, 1024)
        for member in range(3):
            system.processes[f"broker-n{member}"].kill()
            system.processes[f"broker-n{member}"].wait()
        copy, store, file = (system.folder / name for name in ("copy", "store-n0", "broker-n0.conf"))
        cases = {
            "cp": partial(timed, copy, "cp", "-r", "--reflink=never", archive.path, copy),
            "restore": partial(timed, store, systems.RAFTMQ, "restore", "-c", file, "--to", "last"),
        }
        rounds, began = alternate(options, cases), time.monotonic()
        system.start_member(0)
        system.await_text("broker-n0", "serving as leader")
        return Table(rounds | {"first start": [{TIME: time.monotonic() - began}]}, [Ratio(TIME, "restore", "cp")])


def tiered(options: Namespace, store: Bucket | Folder, local_mib: int, segment_mib: int) -> Any:
    sizes = [f"tieredStoreLocalBytesMax={local_mib * MIB}", f"mappedFileSizeCommitLog={segment_mib * MIB}"]
    return start(
        options.folder, *store.settings(), *sizes, "tieredStorageLevel=NOT_IN_DISK", "cleanResourceInterval=1000"
    )


def archived(options: Namespace) -> Table:
    """a consumer of archived messages, beside the store's own rate; and senders' p99 meanwhile"""
    local_mib = 16 if options.quick else 128
    with any_store(options) as store, tiered(options, store, local_mib, local_mib // 2) as system:
        fill_archive(system, options.mib, 1024)
        system.poll(
            "the disks are short", lambda: metric(system, "raftmq_tiered_bytes") > (options.mib - local_mib) * MIB
        )
        paced = partial(send, system, options.seconds, "-t", "Live", "-r", str(scaled(options, 2_000)))

        def download() -> Figures:
            began = time.monotonic()
            return {BANDWIDTH: store.download_bytes() / MIB / (time.monotonic() - began)}

        def beside_consumer() -> Figures:
            with measuring.CatchUp(system, "BenchTopic"):
                return paced()

        cases: dict[str, Case] = {"store": download, "senders": paced, "beside the consumer": beside_consumer}
        cases["consumer"] = lambda: {BANDWIDTH: measuring.bench(system, "consume")["mib_per_second"]}
        ratios = [Ratio(BANDWIDTH, "consumer", "store"), Ratio(P99, "beside the consumer", "senders")]
        return Table(alternate(options, cases), ratios)


class Reader:
    """Reads all queues in turn from the leader, and asks again after any error, as a client does."""

    def __init__(self, system: Any) -> None:
        self.system = system
        self.connection: socket.socket | None = None
        self.errors = 0

    def ask(self, code: int, fields: dict[str, str]) -> tuple[Any, bytes]:
        end = time.monotonic() + STORE_AWAY_S + systems.BOOT_LIMIT_S
        while time.monotonic() < end:
            try:
                if self.connection is None:
                    host, port = self.system.leader.split(":")
                    self.connection = socket.create_connection((host, int(port)), timeout=10)
                self.connection.sendall(systems.frame(code, {"topic": "BenchTopic", **fields}))
                with self.connection.makefile("rb") as answer:
                    total, header_bytes = struct.unpack(">II", answer.read(8))
                    header = json.loads(answer.read(header_bytes & 0xFFFFFF))
                    body = answer.read(total - 4 - (header_bytes & 0xFFFFFF))
                if header["code"] == 0:
                    return header["extFields"], body
                assert header["code"] != 21, f"the reader is moved past messages: {header}"
            except OSError, KeyError, ValueError, struct.error:
                self.connection = None
            self.errors += 1
            time.sleep(0.1)
        raise SystemExit("no answer")

    def pull(self, queue: int, offset: int) -> int:
        """Checks the offsets and the bodies of the next messages, and returns how many they are."""
        fields = {"consumerGroup": "TOOLS_CONSUMER", "queueId": str(queue), "queueOffset": str(offset)}
        fields |= {"maxMsgNums": "32", "sysFlag": "4", "commitOffset": "0", "suspendTimeoutMillis": "0"}
        records = memoryview(self.ask(PULL_MESSAGE, {**fields, "subscription": "*", "subVersion": "0"})[1])
        count = 0
        while records:
            size, _, crc, _, _, stored_offset = struct.unpack_from(">IIIIIQ", records)
            (body_bytes,) = struct.unpack_from(">I", records, 84)
            assert stored_offset == offset + count and zlib.crc32(records[88 : 88 + body_bytes]) & 0x7FFFFFFF == crc
            records, count = records[size:], count + 1
        return count


def keep(options: Namespace) -> Table:
    """more messages than the disks keep, all checked while the leader dies and the S3 store hangs; one round"""
    rounds: Rounds = {}
    local_mib, segment_mib = (16, 8) if options.quick else (1024, 128)
    with any_store(options) as store, tiered(options, store, local_mib, segment_mib) as system:

        def report(what: str) -> None:
            stores = [system.folder / f"store-n{member}" for member in range(3)]
            used = subprocess.run(["du", "-sm", *stores], capture_output=True, text=True, check=False).stdout
            disk_mib = max(int(line.split()[0]) for line in used.splitlines())
            rounds[what] = [{Figure("on a disk", "MiB"): float(disk_mib), MEMORY: system.memory_mib("RssAnon")}]

        sent = 0
        for quarter in range(1, 5):
            sent += fill_archive(system, quarter * options.mib // 4 - sent * 16384 // MIB, 16384)
            report(f"{sent * 16384 // MIB} MiB of bodies")
        reader, offsets = Reader(system), [0] * QUEUES
        ends = [int(reader.ask(GET_MAX_OFFSET, {"queueId": str(queue)})[0]["offset"]) for queue in range(QUEUES)]
        faults = [
            "the leader is killed",
            *(["the store hangs"] if isinstance(store, Bucket) else []),
            "the member returns",
        ]
        with ThreadPoolExecutor(1) as pool:
            while offsets != ends:
                queue = min(range(QUEUES), key=lambda queue: offsets[queue] / ends[queue])
                offsets[queue] += reader.pull(queue, offsets[queue])
                if faults and sum(offsets) > sum(ends) * (4 - len(faults)) // 4:
                    report(fault := faults.pop(0))
                    if fault == "the leader is killed":
                        system.processes[f"broker-n{system.leading_member}"].kill()
                    elif fault == "the store hangs" and isinstance(store, Bucket):
                        store.process.send_signal(signal.SIGSTOP)
                        pool.submit(time.sleep, STORE_AWAY_S)
                        pool.submit(store.process.send_signal, signal.SIGCONT)
                    else:
                        system.restart_dead()
        report(f"{sum(offsets)} messages read and checked, of {sent} acknowledged; {reader.errors} pulls repeated")
        assert sum(offsets) >= sent
    return Table(rounds)
