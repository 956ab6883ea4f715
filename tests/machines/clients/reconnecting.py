"""Clients of MQTT and AMQP that reconnect: reconnecting.py HOST TOPIC QUEUE. Prints the lines that flows.py reads."""

import itertools
import os
import ssl
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress

import paho.mqtt.client as mqtt
import pika
from paho.mqtt.enums import CallbackAPIVersion
from pika.adapters.blocking_connection import BlockingChannel
from pika.exceptions import AMQPError

HOST, TOPIC, QUEUE = sys.argv[1:]
# Only a secured site has these.
USER, PASSWORD = os.environ.get("CLIENT_USER"), os.environ.get("CLIENT_PASSWORD", "")
TLS = ssl.create_default_context(cafile=os.environ.get("TLS_TRUST_CERT_PATH"))
PAUSE_S = 0.2
BODY_BYTES = 2_000
amqp_numbers = itertools.count()


def report(event: str, topic: str, number: int) -> None:
    os.write(sys.stdout.fileno(), f"{event} {topic} {time.time_ns() // 1_000_000} {number}\n".encode())


def run_mqtt() -> None:
    """Paho reconnects by itself, and repeats a publish until it is acknowledged."""
    consumer, producer = (mqtt.Client(CallbackAPIVersion.VERSION2, name, clean_session=False) for name in "cp")
    answered = threading.Semaphore(0)
    consumer.on_subscribe = producer.on_publish = lambda *_: answered.release()
    consumer.on_message = lambda _client, _data, message: report("delivered", TOPIC, int(message.payload))
    for client in (consumer, producer):
        if USER:
            client.username_pw_set(USER, PASSWORD)
            client.tls_set_context(TLS)
        client.connect(HOST)
        client.loop_start()
    consumer.subscribe(TOPIC, qos=1)
    answered.acquire()
    for number in itertools.count():
        producer.publish(TOPIC, str(number).ljust(BODY_BYTES), qos=1)
        answered.acquire()
        report("acknowledged", TOPIC, number)
        time.sleep(PAUSE_S)


def run_amqp(work: Callable[[BlockingChannel], None]) -> None:
    """Pika leaves reconnecting to the application."""
    parameters = pika.ConnectionParameters(HOST)
    if USER:
        parameters.credentials = pika.PlainCredentials(USER, PASSWORD)
        parameters.ssl_options = pika.SSLOptions(TLS, HOST)
    while True:
        with suppress(AMQPError, OSError), pika.BlockingConnection(parameters) as connection:
            channel = connection.channel()
            channel.queue_declare(QUEUE, durable=True)
            work(channel)
        time.sleep(PAUSE_S)


def publish(channel: BlockingChannel) -> None:
    channel.confirm_delivery()
    for number in amqp_numbers:
        try:
            channel.basic_publish("", QUEUE, str(number).ljust(BODY_BYTES))
        except AMQPError:
            report("failed", QUEUE, number)
            raise
        report("acknowledged", QUEUE, number)
        time.sleep(PAUSE_S)


def consume(channel: BlockingChannel) -> None:
    for method, _, body in channel.consume(QUEUE):
        assert method and method.delivery_tag and body
        report("delivered", QUEUE, int(body))
        channel.basic_ack(method.delivery_tag)


if __name__ == "__main__":
    for role in (consume, publish):
        threading.Thread(target=run_amqp, args=(role,)).start()
    run_mqtt()
