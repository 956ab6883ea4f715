"""The same loads on raftmq, Kafka and NATS, each through its official Java client."""

import os
import subprocess
import time
from argparse import Namespace
from contextlib import ExitStack
from functools import partial
from itertools import product
from typing import Any

from groups import measuring, systems

from .chart import bars
from .clients import headline_seconds, process_us, scaled, send
from .consumers import evict, restart_cold
from .kafka_nats import CLASS_PATH, Kafka, Nats, prepare_java
from .setups import OTHER, builds, has_peer, start, with_retention
from .tables import P50, P99, RATE, Case, Figure, Figures, Ratio, Rounds, Table, alternate

SERVERS, CLIENT = Figure("servers' processor time", "µs"), Figure("client's", "µs")
ALONE, THREADS, BATCHES = "one sender", "64 senders", "large batches"
COLD, CACHED = "catch-up from disk", "catch-up, cached"
SENDS = {ALONE: ("send", 1), THREADS: ("send", 64), BATCHES: ("batches", 1_000_000_000)}
BACKLOG = 800_000
FILL_TIMEOUT_S = 600
GOALS = {(RATE, BATCHES): ">= 1.1", (RATE, COLD): ">= 0.7", (RATE, CACHED): ">= 0.7", (SERVERS, COLD): "<= 1.3"}
# Like raftmq's small segments, these keep the stores of all systems on one disk.
KAFKA_RETENTION = (f"segment.bytes={64 << 20}", f"retention.bytes={1 << 20}")
NATS_RETENTION = f"max_bytes={256 << 20}"


class Client:
    """A process of java/Loads.java, for one topic."""

    def __init__(self, stack: ExitStack, system: Any, topic: str, *topic_settings: str) -> None:
        if isinstance(system, systems.Raftmq):
            send(system, 1, "-t", topic, "-r", "10")
            target = ["rocketmq", system.name_servers]
        else:
            target = [type(system).__name__.lower(), f"127.0.0.1:{system.ports[0]}"]
        command = ["java", "-Xms1g", "-Xmx1g", f"-Duser.home={system.folder}", "-cp", CLASS_PATH, "Loads"]
        command += [*target, topic, *topic_settings]
        self.system = system
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        stack.callback(self.process.wait)
        stack.callback(self.process.kill)

    def used_us(self) -> Figures:
        servers = sum(sum(process_us(server.pid)) for server in self.system.processes.values())
        return {SERVERS: servers, CLIENT: sum(process_us(self.process.pid))}

    def run(self, seconds: int, load: str, count: int) -> Figures:
        assert self.process.stdin and self.process.stdout
        # What a system without fsync has left in the page cache must not slow the next one down.
        os.sync()
        before = self.used_us()
        print(load, seconds, count, file=self.process.stdin, flush=True)
        if not (result := next((line for line in self.process.stdout if line.startswith("RESULT ")), None)):
            raise SystemExit("the Java client has failed: see above")
        messages, took_ns, *latencies_ns = map(int, result.split()[1:])
        figures = {RATE: messages * 1e9 / took_ns}
        measuring.say(f"  {type(self.system).__name__}, {load} {count}: {figures[RATE]:.0f} a second")
        figures |= {figure: ns / 1e6 for figure, ns in zip((P50, P99), latencies_ns, strict=False)}
        return figures | {figure: (used - before[figure]) / messages for figure, used in self.used_us().items()}


def repeat(seconds: float, cases: list[Case]) -> None:
    until = time.monotonic() + seconds
    while time.monotonic() < until:
        for case in cases:
            case()


def send_rounds(options: Namespace, peers: dict[str, Any]) -> Rounds:
    with ExitStack() as stack:
        clients = {}
        for suffix, program in builds(options).items():
            clients[f"raftmq{suffix}"] = Client(stack, stack.enter_context(with_retention(options, program)), "Sent")
        if kafka := peers.get("Kafka"):
            clients["Kafka"] = Client(stack, kafka, "Sent", *KAFKA_RETENTION)
            clients["Kafka with fsync"] = Client(stack, kafka, "Synced", *KAFKA_RETENTION, "flush.messages=1")
        if nats := peers.get("NATS"):
            clients["NATS"] = Client(stack, nats, "Sent", NATS_RETENTION)
        cases: dict[str, Case] = {}
        for name, client in clients.items():
            warming: list[Case] = [partial(client.run, options.seconds, *it) for it in SENDS.values()]
            # Kafka's three servers have much more code to compile than a client.
            repeat(options.warm_up / (1 if name == "Kafka" else 10), warming)
            for load, arguments in SENDS.items():
                seconds = options.seconds if load == ALONE else headline_seconds(options)
                cases[f"{load}: {name}"] = partial(client.run, seconds, *arguments)
        return alternate(options, cases)


def catch_up(options: Namespace, client: Client, is_cold: bool) -> Figures:
    if is_cold and isinstance(client.system, systems.Raftmq):
        restart_cold(client.system)
    elif is_cold:
        evict(client.system)
    return client.run(options.seconds, "read", scaled(options, BACKLOG))


def read_rounds(options: Namespace, peers: dict[str, Any]) -> Rounds:
    with ExitStack() as stack:
        programs = builds(options).items()
        ours = {f"raftmq{it}": stack.enter_context(start(options.folder, program=program)) for it, program in programs}
        clients = {name: Client(stack, system, "Read") for name, system in (ours | peers).items()}
        for client in clients.values():
            client.run(FILL_TIMEOUT_S, "batches", scaled(options, BACKLOG))
            repeat(options.warm_up / 20, [partial(catch_up, options, client, False)])
        rounds: Rounds = {}
        for load in (COLD, CACHED):
            cases = {f"{load}: {name}": partial(catch_up, options, it, load == COLD) for name, it in clients.items()}
            rounds |= alternate(options, cases)
        return rounds


def java(options: Namespace) -> Table:
    """official Java clients on raftmq, on Kafka with and without fsync, and on NATS"""
    prepare_java()
    with ExitStack() as stack:
        peers = {}
        for name, kind, program in (("Kafka", Kafka, "java"), ("NATS", Nats, "nats-server")):
            if has_peer(options, program):
                peers[name] = stack.enter_context(measuring.running(kind, options.folder))
        table = Table(send_rounds(options, peers) | read_rounds(options, peers))
    loads, others = [*SENDS, COLD, CACHED], [f"raftmq{OTHER}", "Kafka", "Kafka with fsync", "NATS"]
    for figure, load, other in product((RATE, SERVERS), loads, others):
        goal = GOALS.get((figure, load), "") if other == "Kafka" else ""
        table.ratios.append(Ratio(figure, f"{load}: raftmq", f"{load}: {other}", goal))
    if options.chart:
        names = ["raftmq", *others[1:]]
        panels = {load: {name: table.values(f"{load}: {name}", RATE) for name in names} for load in loads}
        options.chart.write_text(bars("Messages a second: median and range of the rounds", panels))
    return table
