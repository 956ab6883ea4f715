"""Producers and consumers together, as in the OpenMessaging benchmark: the highest rate that is delivered in time."""

import subprocess
import tempfile
import time
from argparse import Namespace
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from itertools import count
from typing import Any

from groups import admin, measuring, systems

from .clients import DELIVERY_P50, DELIVERY_P99, process_us, push, scaled
from .java_clients import CLIENT, SERVERS
from .kafka_nats import CLASS_PATH, Kafka, prepare_java
from .setups import APACHE_WARM_UP_S, OTHER, ApacheWithProxy, builds, has_peer, start, with_retention
from .tables import FAILED, MISSING, RATE, Figures, Ratio, Rounds, Table, alternate

P99_MS_MAX = 50
# Queues, and consumer groups.
SHAPES = {"1x8": (8, 1), "8x8": (8, 8), "1x512": (512, 1), "8x512": (512, 8)}
RATE_MIN, FIRST_RATE = 20, 2_000
# The factor between two steps of a search, and of the first search, which has no rate to begin near.
FINE, COARSE = 1.1, 1.5
# A warm-up runs near saturation, where the JVMs compile soonest. Later topics need only a share of its time.
WARM_UP_STEP_MS, WARM_UP_P99_MS, LATER_WARM_UP_SHARE = 2_000, 500, 0.1
HEAP = ["-Xms2g", "-Xmx2g", "-XX:+ExitOnOutOfMemoryError"]
TOPIC_NUMBERS = count()
# The clients of raftmq, by the names that java/Together.java has for them.
CLIENTS = {"remoting": "remoting", "batching": "remoting with batches", "grpc": "gRPC"}

Step = Callable[[float], Figures]


class Search:
    """Finds the highest rate whose p99 is below the limit. Each search begins at the result of the last."""

    def __init__(self, options: Namespace, step: Step, rate: float) -> None:
        self.step, self.is_quick, self.rate, self.factor = step, options.quick, rate, COARSE

    def attempt(self, rate: float) -> Figures | None:
        figures = self.step(rate)
        is_kept = figures[DELIVERY_P99] <= P99_MS_MAX and not figures.get(FAILED) and not figures.get(MISSING)
        measuring.say(f"  {rate:.0f} a second: p99 {figures[DELIVERY_P99]:.0f} ms")
        return figures | {RATE: rate} if is_kept else None

    def __call__(self) -> Figures:
        if self.is_quick:
            return self.step(self.rate) | {RATE: self.rate}
        best, rate, misses = self.attempt(self.rate), self.rate, 0
        # One stall of the disk or of a garbage collector fails a step at any rate, so a search ends at two in a row.
        while best and misses < 2:
            rate *= self.factor
            found = self.attempt(rate)
            best, misses = found or best, 0 if found else misses + 1
        while not best and rate > RATE_MIN:
            rate /= self.factor
            best = self.attempt(rate)
        self.rate, self.factor = best[RATE] if best else RATE_MIN, FINE
        return best or {RATE: 0}


class Client:
    """A process of java/Together.java."""

    def __init__(self, stack: ExitStack, options: Namespace, kind: str) -> None:
        home = stack.enter_context(tempfile.TemporaryDirectory(dir=options.folder))
        command = ["java", *HEAP, f"-Duser.home={home}", "-cp", CLASS_PATH, "Together"]
        self.options, self.kind, self.warm_up_share = options, kind, 1.0
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        stack.callback(self.process.wait)
        stack.callback(self.process.kill)

    def ask(self, *words: object) -> list[int]:
        assert self.process.stdin and self.process.stdout
        print(*words, file=self.process.stdin, flush=True)
        if not (result := next((line for line in self.process.stdout if line.startswith("RESULT")), None)):
            raise SystemExit("the Java client has failed: see above")
        return [int(word) for word in result.split()[1:]]

    def used_us(self, system: Any) -> Figures:
        servers = sum(sum(process_us(server.pid)) for server in system.processes.values())
        return {SERVERS: servers, CLIENT: sum(process_us(self.process.pid))}

    def step(self, system: Any, rate: float) -> Figures:
        before = self.used_us(system)
        sent, p50_ms, p99_ms = self.ask("step", 1000 * self.options.seconds, round(rate), P99_MS_MAX)
        costs = {figure: (used - before[figure]) / sent for figure, used in self.used_us(system).items()}
        return {DELIVERY_P50: p50_ms, DELIVERY_P99: p99_ms} | costs

    def warm_up(self, seconds: float) -> float:
        """Runs at about the highest rate that is delivered at all, and returns that rate."""
        rate, until = float(scaled(self.options, FIRST_RATE)), time.monotonic() + seconds
        while time.monotonic() < until:
            p99_ms = self.ask("step", WARM_UP_STEP_MS, round(rate), WARM_UP_P99_MS)[2]
            rate = max(RATE_MIN, rate * COARSE if p99_ms <= WARM_UP_P99_MS else rate / COARSE)
        return rate

    @contextmanager
    def opened(self, system: Any, shape: str, warm_up_s: float) -> Iterator[Search]:
        """A search on a new topic, after a warm-up."""
        (queues, groups), topic = SHAPES[shape], f"Together{next(TOPIC_NUMBERS)}"
        if self.kind == "kafka":
            address = f"127.0.0.1:{system.ports[0]}"
        else:
            address = system.leaders_endpoint if self.kind == "grpc" else system.name_servers
            assert admin(system, f"updateTopic -t {topic} -r {queues} -w {queues}")
            assert all(admin(system, f"updateSubGroup -g {topic}-{group}") for group in range(groups))
        self.ask("open", self.kind, address, topic, queues, groups)
        rate = self.warm_up(warm_up_s * self.warm_up_share)
        search, self.warm_up_share = Search(self.options, partial(self.step, system), rate), LATER_WARM_UP_SHARE
        search()
        yield search
        self.ask("close")


def java_rounds(options: Namespace) -> Rounds:
    rounds: Rounds = {}
    with ExitStack() as stack:
        programs, kinds = builds(options), options.clients_of.split(",")
        ours = {(kind, it): Client(stack, options, kind) for kind in kinds for it in programs}
        kafka = None
        if has_peer(options, "java") and kinds != ["grpc"]:
            kafka = stack.enter_context(measuring.running(Kafka, options.folder)), Client(stack, options, "kafka")
        for shape in options.shapes.split(","):
            with ExitStack() as own:
                groups = {it: own.enter_context(with_retention(options, program)) for it, program in programs.items()}
                cases = {}
                for (kind, suffix), client in ours.items():
                    opened = client.opened(groups[suffix], shape, options.warm_up / 6)
                    cases[f"{shape}: {CLIENTS[kind]}{suffix}"] = own.enter_context(opened)
                if kafka:
                    cases[f"{shape}: Kafka"] = own.enter_context(kafka[1].opened(kafka[0], shape, options.warm_up))
                rounds |= alternate(options, cases)
    return rounds


def apache_rounds(options: Namespace) -> Rounds:
    """Apache is never idle, so it runs alone."""
    rounds: Rounds = {}
    with ExitStack() as stack:
        apache = stack.enter_context(start(options.folder, kind=ApacheWithProxy))
        client = Client(stack, options, "grpc")
        for shape in options.shapes.split(","):
            with client.opened(apache, shape, min(options.warm_up, APACHE_WARM_UP_S)) as search:
                rounds |= alternate(options, {f"{shape}: gRPC, Apache": search})
    return rounds


def together(options: Namespace) -> Table:
    """the highest rate with an end-to-end p99 below 50 ms, by consumer groups x queues, beside Kafka and Apache"""
    prepare_java()
    rounds = java_rounds(options)
    if not options.without_apache and "grpc" in options.clients_of:
        rounds |= apache_rounds(options)
    ratios = []
    for shape in SHAPES:
        ratios.append(Ratio(RATE, f"{shape}: {CLIENTS['remoting']}", f"{shape}: Kafka"))
        ratios.append(Ratio(RATE, f"{shape}: {CLIENTS['batching']}", f"{shape}: Kafka", ">= 1"))
        ratios.append(Ratio(RATE, f"{shape}: gRPC", f"{shape}: gRPC, Apache", ">= 2"))
    return Table(rounds, ratios + [Ratio(RATE, name, name + OTHER) for name in rounds])


def popping(options: Namespace) -> Table:
    """the highest rate with an end-to-end p99 below 50 ms with raftmq's own client, by POP and by pull"""

    def step(system: Any, program: Any, *more: str) -> Step:
        def run(rate: float) -> Figures:
            # Each build brings its own client. A new topic has no backlog of a step that failed.
            own, systems.RAFTMQ = systems.RAFTMQ, program
            try:
                return push(system, options.seconds, f"Pushed{next(TOPIC_NUMBERS)}", rate, *more)
            finally:
                systems.RAFTMQ = own

        return run

    with ExitStack() as stack:
        cases, first_rate = {}, scaled(options, 20 * FIRST_RATE)
        for suffix, program in builds(options).items():
            system = stack.enter_context(with_retention(options, program))
            for name, more in (("pull", ()), ("POP", ("--pop",))):
                search = cases[name + suffix] = Search(options, step(system, program, *more), first_rate)
                search()
        ratios = [Ratio(RATE, "POP", "pull", ">= 0.8"), Ratio(RATE, f"POP{OTHER}", f"pull{OTHER}")]
        return Table(alternate(options, cases), ratios + [Ratio(RATE, name, name + OTHER) for name in cases])
