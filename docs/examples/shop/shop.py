"""The shop of Shop.java, by gRPC. Arguments plant bugs: ignores-errors, books-twice, commits-early or gives-up."""

import os
import sys
import time
import uuid
from pathlib import Path
from threading import Thread

from rocketmq import (  # type: ignore[import-not-found]
    ClientConfiguration,
    Credentials,
    FilterExpression,
    Message,
    Producer,
    SimpleConsumer,
)

BUGS = sys.argv[1:]
DIRECTORY = Path(os.environ["RAFTMQ_CHAOS_DIR"])
# Python's client takes only one address.
CONFIGURATION = ClientConfiguration(os.environ["RAFTMQ_GRPC_ADDR"].split(";")[0], Credentials())


def append(name: str, text: str) -> None:
    with (DIRECTORY / name).open("a") as file:
        file.write(text)


def send(producer: Producer, order: str) -> bool:
    message = Message()
    message.topic, message.keys, message.body = "Orders", order, order.encode()
    try:
        producer.send(message)
    except Exception:
        return False
    return True


def place_orders(producer: Producer) -> None:
    while True:
        order = f"order-{uuid.uuid4().hex[:12]}"
        while not send(producer, order) and "ignores-errors" not in BUGS:
            if "gives-up" in BUGS:
                return
            time.sleep(0.5)
        append("placed", f"{order}\n")
        time.sleep(0.2)


def book(order: str) -> None:
    time.sleep(0.05)  # Stands for a call to a payment service.
    if "books-twice" in BUGS or order not in (DIRECTORY / "booked").read_text():
        append("booked", f"{order}\n")


def book_orders(consumer: SimpleConsumer) -> None:
    while True:
        try:
            for message in consumer.receive(8, invisible_duration=10) or []:
                if "commits-early" in BUGS:
                    consumer.ack(message)
                    book(message.body.decode())
                else:
                    book(message.body.decode())
                    consumer.ack(message)
        except Exception:
            time.sleep(0.5)


append("booked", "")
checkout = Producer(CONFIGURATION, ["Orders"])
billing = SimpleConsumer(CONFIGURATION, "billing", {"Orders": FilterExpression()})
checkout.startup()
billing.startup()
Thread(target=place_orders, args=[checkout]).start()
book_orders(billing)
