"""Rates of MQTT and AMQP, and the cost of idle devices."""

import subprocess
from argparse import Namespace
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import Any

from gateway_servers import RABBITMQ, WithGateways, mosquitto, private_kib, rabbitmq
from groups import admin, systems
from wire import GET_MAX_OFFSET, Wire

from .clients import scaled, send, settle
from .setups import OTHER, builds, compiled, has_peer, start
from .tables import RATE, Case, Figure, Figures, Ratio, Table, alternate

IDLE_CLIENTS = 10_000
# The queues of MQTT_DEFAULT.
MQTT_QUEUES = 4


@contextmanager
def started(options: Namespace, program: Path = systems.RAFTMQ, *settings: str) -> Iterator[Any]:
    with start(options.folder, *settings, kind=WithGateways, program=program) as system:
        system.poll("the group has its feature level", partial(admin, system, "raiseFeatureLevel"))
        yield system


def leader_first_kib(system: Any) -> list[int]:
    """The private memory of the leader and the followers."""
    return [private_kib(system, (system.leading_member + step) % 3) for step in range(3)]


def gateways(options: Namespace) -> Table:
    """MQTT with QoS 1 and AMQP with confirms, 64 in flight, beside mosquitto and a quorum queue of RabbitMQ"""
    with compiled(options.folder, "gateway_load") as generator, ExitStack() as stack:

        def rate(protocol: str, port: int) -> Figures:
            return {RATE: float(subprocess.check_output([generator, protocol, str(port), str(options.seconds)]))}

        cases: dict[str, Case] = {}
        for suffix, program in builds(options).items():
            system = stack.enter_context(started(options, program))
            cases[f"remoting{suffix}"] = partial(send, system, options.seconds)
            for protocol in ("mqtt", "amqp"):
                for step, way in enumerate(("", " through a follower")):
                    cases[protocol.upper() + way + suffix] = partial(rate, protocol, system.port(protocol, step))
        if has_peer(options, "/usr/sbin/mosquitto"):
            cases["mosquitto"] = partial(rate, "mqtt", mosquitto(stack, generator.parent))
        if has_peer(options, RABBITMQ):
            cases["RabbitMQ"] = partial(rate, "amqp", rabbitmq(stack, generator.parent))
        settle(options)
        pairs = [("AMQP", "RabbitMQ"), ("MQTT", "mosquitto"), ("MQTT", "remoting"), *((it, it + OTHER) for it in cases)]
        return Table(alternate(options, cases), [Ratio(RATE, *pair) for pair in pairs])


def idle_devices(options: Namespace, generator: Path, behind_leader: int) -> Figures:
    count = scaled(options, IDLE_CLIENTS)
    with started(options) as system:
        before = leader_first_kib(system)
        command = [str(generator), "idle", str(system.port("mqtt", behind_leader)), str(count)]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as clients:
            assert clients.stdout and clients.stdout.readline() == "ready\n"
            after = leader_first_kib(system)
            seconds = float(clients.communicate("\n")[0])
        records = sum(Wire(system).bound(GET_MAX_OFFSET, "MQTT_DEFAULT", queue) for queue in range(MQTT_QUEUES))
    return {
        Figure("each, on the leader", "KiB"): (after[0] - before[0]) / count,
        Figure("on the follower", "KiB"): (after[1] - before[1]) / count,
        Figure("one message to all", "s"): seconds,
        Figure("its records", ""): records,
    }


def devices(options: Namespace) -> Table:
    """10,000 idle MQTT clients, and one message to all of them; one round"""
    with compiled(options.folder, "gateway_load") as generator:
        members = enumerate(("at the leader", "at a follower"))
        return Table({name: [idle_devices(options, generator, step)] for step, name in members})
