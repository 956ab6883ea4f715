"""What the loads of MQTT and AMQP cost other clients, and the memory that ended queues keep."""

import socket
import time
from argparse import Namespace
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from multiprocessing import Event, Process, synchronize
from typing import Any

from gateway_wire import Amqp, Mqtt, method, packet, publish
from groups import admin
from wire import SEND_MESSAGE_V2, Wire, sending

from .clients import scaled, settle
from .mqtt_amqp import leader_first_kib, started
from .tables import Figure, Figures, Ratio, Rounds, Table

PAUSE_S = 0.005
BURST = 500
# For the allocator to return free pages.
SETTLE_S = 21
SEND_P99, DEVICE_P99 = Figure("a RocketMQ send, p99", "ms"), Figure("another device's message, p99", "ms")


def slow_devices(port: int) -> Iterator[None]:
    """400 devices that do not read their 2 MB"""
    devices = [Mqtt(port, "") for _ in range(400)]
    for device in devices:
        device.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        device.send(device.subscription("firmware"))
        device.until(Mqtt.SUBACK)
    yield
    devices[0].send(devices[0].publication("firmware", bytes(2_000_000), 0))
    while True:
        time.sleep(1)
        yield


def retain(client: Mqtt, count: int) -> None:
    for first in range(0, count, BURST):
        client.send(
            b"".join(client.publication(f"fleet/{n % 3}/{n // 3}", b"x", 0, True) for n in range(first, first + BURST))
        )
        client.ping()


def wildcards(port: int) -> Iterator[None]:
    """300 wildcard subscriptions a second, beside 60,000 retained messages"""
    retain(client := Mqtt(port, ""), 60_000)
    while True:
        yield
        client.send(b"".join(client.subscription(f"fleet/+/{n}") for n in range(300)))
        client.ping()
        time.sleep(1)


def busy_publisher(port: int) -> Iterator[None]:
    """one publisher with QoS 0 that never waits"""
    client = Mqtt(port, "")
    burst = BURST * client.publication("busy", bytes(100), 0)
    while True:
        yield
        client.send(burst)


def expiring(port: int) -> Iterator[None]:
    """1,000 retained messages a second that expire"""
    client = Mqtt(port, "", 5)
    client.no_properties = b"\x05\x02\0\0\0\1"
    for first in range(0, 1 << 30, 100):
        yield
        client.send(b"".join(client.publication(f"short/{n}", b"x", 0, True) for n in range(first, first + 100)))
        time.sleep(0.1)


def crowd(port: int) -> Iterator[None]:
    """744 devices that ping each second"""
    devices = [Mqtt(port, "") for _ in range(744)]
    while True:
        yield
        for device in devices:
            device.send(packet(0xC0))
            time.sleep(1 / len(devices))


def run_load(load: Callable[[int], Iterator[None]], port: int, is_ready: synchronize.Event) -> None:
    """At module level, because the fork server gets its target by name."""
    for _ in load(port):
        is_ready.set()


@contextmanager
def beside(load: Callable[[int], Iterator[None]], port: int) -> Iterator[None]:
    is_ready = Event()
    (process := Process(target=run_load, args=(load, port, is_ready))).start()
    try:
        assert is_ready.wait(120), "the load has not begun"
        yield
        assert process.is_alive(), "the load has failed"
    finally:
        process.kill()
        process.join()


def p99_ms(system: Any, seconds: int) -> Figures:
    """Of a RocketMQ send, and from a device's publish to its delivery."""
    sender, device = Wire(system), Mqtt(system.port("mqtt"), "")
    device.send(device.subscription("calm"))
    device.until(Mqtt.SUBACK)
    samples, deadline = [], time.monotonic() + seconds
    while (began := time.monotonic()) < deadline:
        sender.play([(sending(SEND_MESSAGE_V2, "Calm", 0, "", bytes(1024)), 1)], 1)
        sent = time.monotonic()
        device.send(device.publication("calm", bytes(100)))
        device.until(Mqtt.PUBLISH)
        samples.append((sent - began, time.monotonic() - sent))
        time.sleep(PAUSE_S)
    device.close()
    sends, deliveries = (1000 * sorted(times)[len(times) * 99 // 100] for times in zip(*samples, strict=True))
    return {SEND_P99: sends, DEVICE_P99: deliveries}


def isolation(options: Namespace) -> Table:
    """other clients' p99 beside five kinds of MQTT load; one round"""
    table = Table({})
    for load in [slow_devices, wildcards, busy_publisher, expiring, crowd]:
        name, baseline = str(load.__doc__), f"before {load.__doc__}"
        with started(options) as system:
            admin(system, "updateTopic -t Calm")
            settle(options)
            # A new group still prepares its segments, which would raise the baseline.
            p99_ms(system, options.seconds)
            table.rounds[baseline] = [p99_ms(system, options.seconds)]
            with beside(load, system.port("mqtt")):
                table.rounds[name] = [p99_ms(system, options.seconds)]
        table.ratios += [Ratio(figure, name, baseline) for figure in (SEND_P99, DEVICE_P99)]
    return table


def create_and_delete(system: Any, count: int, is_control: bool) -> None:
    """Each queue and each subscription gets a message and ends. The control has the messages alone."""
    application, device = Amqp(system.port("amqp")), Mqtt(system.port("mqtt"), "")
    application.send(method(1, (50, 10), 0, 0, "lasting", 16, {}))
    device.send(device.subscription("lasting"))
    for first in range(0, count, BURST):
        names = [] if is_control else [f"reply-{n}" for n in range(first, first + BURST)]
        targets = names or BURST * ["lasting"]
        frames = [method(1, (50, 10), 0, 0, name, 16, {}) for name in names]
        frames += [publish(1, "", name, b"answer") for name in targets]
        frames += [method(1, (50, 40), 0, 0, name, 4) for name in names]
        application.send(b"".join(frames) + method(1, (50, 30), 0, 0, "lasting", 0))
        packets = [device.publication(name, b"answer", 0) for name in targets]
        device.send(b"".join([*map(device.subscription, names), *packets, *map(device.cancellation, names)]))
        assert application.read().code == (50, 31)
        device.ping()


def churn(options: Namespace) -> Table:
    """the memory that remains of a million short-lived AMQP queues and MQTT subscriptions; one round"""
    rounds: Rounds = {}
    for name in ("control", "queues and subscriptions"):
        with started(options) as system:
            create_and_delete(system, options.count or 1_000_000, name == "control")
            time.sleep(scaled(options, SETTLE_S))
            leader, *followers = (kib / 1024 for kib in leader_first_kib(system))
            rounds[name] = [{Figure("leader", "MiB"): leader, Figure("follower", "MiB"): max(followers)}]
    return Table(rounds)
