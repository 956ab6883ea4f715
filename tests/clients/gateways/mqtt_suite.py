"""paho-mqtt against a running cluster. See gateway_cases.py."""

import itertools
import os
import threading
import time
from collections import Counter
from collections.abc import Callable
from functools import partial
from typing import Literal

from gateway_cases import AUTHORITY, HOST, LIMIT_S, PASSWORD, PORTS, USER, certified, equal, kill_leader, run
from paho.mqtt.client import Client, MQTTMessage
from paho.mqtt.enums import CallbackAPIVersion, MQTTErrorCode, MQTTProtocolVersion
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

V3 = MQTTProtocolVersion.MQTTv311
V5 = MQTTProtocolVersion.MQTTv5
PAYLOAD_BYTES_MAX = 4 << 20
COUNT = 100_000
WINDOW = 200
KILLS = 3


def has_more(items: list[int], count: int) -> bool:
    return len(items) > count


def is_served(port: int) -> bool:
    probe = Client(CallbackAPIVersion.VERSION2)
    probe.username_pw_set(USER, PASSWORD)
    try:
        probe.connect(HOST, port)
    except ConnectionError:
        return False
    while not probe.is_connected() and probe.loop(0.1) == MQTTErrorCode.MQTT_ERR_SUCCESS:
        pass
    return probe.is_connected() and probe.disconnect() == MQTTErrorCode.MQTT_ERR_SUCCESS


class Device:
    """A client without a thread of its own. A session of version 3.1.1 lasts."""

    def __init__(
        self, name: str, version: MQTTProtocolVersion = V3, transport: Literal["tcp", "websockets"] = "tcp"
    ) -> None:
        clean = False if version == V3 else None
        self.client = Client(CallbackAPIVersion.VERSION2, name, clean, protocol=version, transport=transport)
        self.client.username_pw_set(USER, PASSWORD)
        self.client.max_inflight_messages_set(0)
        self.messages: list[MQTTMessage] = []
        # The reasons of CONNACK, SUBACK and the acknowledgements of its messages.
        self.reasons: list[int] = []
        self.ports = itertools.cycle(PORTS)
        self.client.on_message = lambda _, __, message: self.messages.append(message)
        self.client.on_connect = lambda _, __, ___, reason, ____: self.reasons.append(reason.value)
        self.client.on_publish = lambda _, __, ___, reason, ____: self.reasons.append(reason.value)
        self.client.on_subscribe = lambda _, __, ___, reasons, ____: self.reasons.append(reasons[0].value)

    def until(self, holds: Callable[[], bool]) -> None:
        """Reads and writes. After a broken connection it goes on with the next member."""
        deadline = time.monotonic() + LIMIT_S
        while not holds():
            if time.monotonic() > deadline:
                raise TimeoutError(self.reasons[-5:])
            if self.client.loop(0.1) != MQTTErrorCode.MQTT_ERR_SUCCESS and not holds():
                port = next(self.ports)
                # After an attempt that fails, paho-mqtt sends PUBLISH again for messages that it has released. A
                # server has to take those for new ones.
                if is_served(port):
                    self.client.connect(HOST, port)

    def answer(self, _asked: object) -> int:
        self.until(lambda: bool(self.reasons))
        return self.reasons.pop(0)

    def connect(self, member: int = 0) -> Device:
        equal(self.answer(self.client.connect(HOST, PORTS[member])), 0)
        return self

    def next_message(self) -> MQTTMessage:
        self.until(lambda: bool(self.messages))
        return self.messages.pop(0)


def every_version_transport_and_quality() -> None:
    transports: list[Literal["tcp", "websockets"]] = ["tcp", "websockets"]
    for number, (version, transport, has_tls, member) in enumerate(
        itertools.product([MQTTProtocolVersion.MQTTv31, V3, V5], transports, [False, True], [0, 1])
    ):
        device = Device(f"way{number}", version, transport)
        if has_tls:
            device.client.tls_set(AUTHORITY)
        equal(device.connect(member).answer(device.client.subscribe(f"ways/{number}/+", 2)), 2)
        for qos, payload in enumerate([b"", b"\0small", os.urandom(300_000)]):
            equal(device.answer(device.client.publish(f"ways/{number}/{qos}", payload, qos)), 0)
            message = device.next_message()
            equal((message.topic, message.qos, message.payload), (f"ways/{number}/{qos}", qos, payload))
        device.client.disconnect()


def the_largest_message_and_its_properties_pass_through_a_follower() -> None:
    device, payload = Device("large", V5).connect(1), os.urandom(PAYLOAD_BYTES_MAX)
    properties = Properties(PacketTypes.PUBLISH)  # type: ignore[no-untyped-call]
    properties.UserProperty = [("b", "1"), ("a", "\x02"), ("b", "2"), ("DELAY", "18")]
    properties.CorrelationData = b"\0\xff"
    device.answer(device.client.subscribe("large", 1))
    equal(device.answer(device.client.publish("large", payload + b"!", 1)), 0x83)
    equal(device.answer(device.client.publish("large", payload, 1, properties=properties)), 0)
    message = device.next_message()
    # Paho delivers binary data as a memoryview, whose text has no content.
    received = vars(message.properties)
    received["CorrelationData"] = bytes(received["CorrelationData"])
    # A subscriber gets a blank for a control character.
    equal((message.payload, str(message.properties)), (payload, str(properties).replace(r"\x02", " ")))


def a_wrong_password_and_a_missing_right_are_refused() -> None:
    stranger, device = Device("stranger", V5), Device("limited", V5).connect()
    stranger.client.username_pw_set(USER, "guess")
    equal(stranger.answer(stranger.client.connect(HOST, PORTS[1])), 0x86)
    equal(device.answer(device.client.subscribe("Secret/#")), 0x87)
    equal(device.answer(device.client.publish("Secret/x", "forged", 1)), 0x87)


def a_session_is_taken_over_on_another_member_and_the_will_of_the_first_is_published() -> None:
    watcher, first, second = Device("watcher").connect(), Device("twin"), Device("twin")
    watcher.answer(watcher.client.subscribe("wills/#", 1))
    first.client.will_set("wills/twin", "gone", 1)
    first.connect(1).answer(first.client.subscribe("twin/in", 1))
    watcher.answer(watcher.client.publish("twin/in", "unread", 1))
    message = second.connect(2).next_message()
    equal((message.payload, message.dup), (b"unread", True))
    equal(watcher.next_message().payload, b"gone")


def sessions_and_retained_messages_outlast_the_leader() -> None:
    sender, sleeper = Device("sender").connect(), Device("sleeper").connect(1)
    sleeper.answer(sleeper.client.subscribe("$share/night/news/#", 1))
    sleeper.client.disconnect()
    sender.answer(sender.client.publish("news/today", "kept", 1, retain=True))
    kill_leader()
    equal(Device("sleeper").next_message().payload, b"kept")
    newcomer = Device("newcomer")
    newcomer.answer(None)
    newcomer.client.subscribe("+/today")
    message = newcomer.next_message()
    equal((message.payload, message.retain), (b"kept", True))


def messages_with_qos_2_arrive_once_through_failovers() -> None:
    sender, receiver = Device("counter"), Device("collector")
    sender.answer(None)
    receiver.answer(None)
    receiver.answer(receiver.client.subscribe("count", 2))
    numbers: list[int] = []
    receiver.client.on_message = lambda _, __, message: numbers.append(int(message.payload))
    sender.client.on_connect = None

    def collect() -> None:
        while numbers[-1:] != [COUNT]:
            receiver.until(partial(has_more, numbers, len(numbers)))

    collecting, killing = threading.Thread(target=collect), threading.Thread()
    collecting.start()
    killing.start()
    for number in range(COUNT + 1):
        sender.until(partial(has_more, sender.reasons, number - WINDOW))
        if number in range(COUNT // (KILLS + 1), COUNT, COUNT // (KILLS + 1)):
            killing.join()
            killing = threading.Thread(target=kill_leader)
            killing.start()
        sender.client.publish("count", str(number), 2)
    sender.until(lambda: len(sender.reasons) > COUNT)
    collecting.join()
    killing.join()
    counts = Counter(numbers)
    lost, twice = sum(number not in counts for number in range(COUNT)), len(numbers) - len(counts)
    print(f"INFO qos2={COUNT} messages, {KILLS} kills, {lost} lost, {twice} twice", flush=True)
    equal((lost, twice), (0, 0))
    equal(numbers, sorted(numbers))


def a_certificate_signs_its_user_in_but_not_the_clusters_own() -> None:
    for port, (name, reason) in itertools.product(PORTS[:2], [(USER, 0), ("members", 0x86), ("stranger", 0x86)]):
        device = Device("certified", V5)
        device.client.username_pw_set(None)
        device.client.tls_set_context(certified(name))
        device.client.connect(HOST, port)
        device.until(partial(has_more, device.reasons, 0))
        equal(device.reasons, [reason])


run(
    a_certificate_signs_its_user_in_but_not_the_clusters_own,
    every_version_transport_and_quality,
    the_largest_message_and_its_properties_pass_through_a_follower,
    a_wrong_password_and_a_missing_right_are_refused,
    a_session_is_taken_over_on_another_member_and_the_will_of_the_first_is_published,
    sessions_and_retained_messages_outlast_the_leader,
    messages_with_qos_2_arrive_once_through_failovers,
)
