"""A correct shop for `raftmq chaos --app-faults`, with the files of docs/examples/shop. Argument: amqp, 4 or 5."""

import os
import sys
import time
import uuid
from collections.abc import Callable
from pathlib import Path
from queue import Queue
from threading import Thread

import pika
from paho.mqtt.client import Client, MQTTv5, MQTTv311
from paho.mqtt.enums import CallbackAPIVersion
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties
from pika.adapters.blocking_connection import BlockingChannel
from pika.exceptions import AMQPError, NackError

DIRECTORY = Path(os.environ["RAFTMQ_CHAOS_DIR"])


def record(name: str, order: bytes) -> None:
    with (DIRECTORY / name).open("ab+") as file:
        file.seek(0)
        if order not in file.read():
            file.write(order + b"\n")


def place_orders(send: Callable[[bytes], bool]) -> None:
    while True:
        order = uuid.uuid4().hex.encode()
        while not send(order):
            time.sleep(0.3)
        record("placed", order)
        time.sleep(0.1)


def port(protocol: str) -> int:
    return int(os.environ[f"RAFTMQ_{protocol}_ADDR"].rpartition(":")[2])


def reconnecting(work: Callable[[BlockingChannel], None]) -> None:
    while True:
        try:
            channel = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", port("AMQP"))).channel()
            channel.queue_declare("orders", durable=True)
            work(channel)
        except AMQPError, OSError:
            time.sleep(0.3)


def publish_amqp(channel: BlockingChannel) -> None:
    def send(order: bytes) -> bool:
        try:
            channel.basic_publish("", "orders", order)
        except NackError:
            return False
        return True

    channel.confirm_delivery()
    place_orders(send)


def consume_amqp(channel: BlockingChannel) -> None:
    for method, _, order in channel.consume("orders"):
        assert method and method.delivery_tag and order
        record("booked", order)
        channel.basic_ack(method.delivery_tag)


def run_mqtt(level: str) -> None:
    answers: Queue[bool] = Queue()
    if level == "5":
        client = Client(CallbackAPIVersion.VERSION2, "shop", protocol=MQTTv5)
        kept = Properties(PacketTypes.CONNECT)  # type: ignore[no-untyped-call]
        kept.SessionExpiryInterval = 600
        client.connect_async("127.0.0.1", port("MQTT"), clean_start=False, properties=kept)
    else:
        client = Client(CallbackAPIVersion.VERSION2, "shop", clean_session=False, protocol=MQTTv311)
        client.connect_async("127.0.0.1", port("MQTT"))

    def subscribe(*_: object) -> None:
        client.subscribe("Orders/new", 1)

    def send(order: bytes) -> bool:
        client.publish("Orders/new", order, 1)
        return answers.get()

    subscribed: Queue[None] = Queue()
    client.on_connect = subscribe
    client.on_subscribe = lambda *_: subscribed.put(None)
    client.on_message = lambda _, __, message: record("booked", bytes(message.payload))
    client.on_publish = lambda *answer: answers.put(not answer[3].is_failure)
    client.loop_start()
    subscribed.get()
    place_orders(send)


if sys.argv[1] == "amqp":
    Thread(target=reconnecting, args=[publish_amqp]).start()
    reconnecting(consume_amqp)
else:
    run_mqtt(sys.argv[1])
