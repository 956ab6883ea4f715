"""pika and Celery against a running cluster. See gateway_cases.py."""

import datetime
import decimal
import os
import ssl
import time
from collections.abc import Callable
from typing import Any

import pika
from celery import Celery
from celery.contrib.testing.worker import start_worker
from gateway_cases import AUTHORITY, HOST, LIMIT_S, PASSWORD, PORTS, USER, certified, equal, kill_leader, run
from pika.adapters.blocking_connection import BlockingChannel
from pika.credentials import ExternalCredentials
from pika.exceptions import AMQPConnectionError, AMQPError, UnroutableError


def connect(member: int = 1, password: str = PASSWORD, **more: Any) -> BlockingChannel:
    credentials = pika.PlainCredentials(USER, password)
    parameters = pika.ConnectionParameters(HOST, PORTS[member], credentials=credentials, **more)
    return pika.BlockingConnection(parameters).channel()


def drain(channel: BlockingChannel, queue: str) -> list[object]:
    return list(iter(lambda: channel.basic_get(queue, auto_ack=True)[2], None))


def refusal(action: Callable[[], object]) -> str:
    try:
        action()
    except AMQPError as error:
        return repr(error)
    raise AssertionError("it is not refused")


def every_kind_of_exchange_routes() -> None:
    channel = connect()
    kinds: list[tuple[Any, str, dict[str, Any], list[bytes]]] = [
        ("direct", "a.b", {}, [b"a.b"]),
        ("fanout", "ignored", {}, [b"a", b"a.b", b"b.c"]),
        ("topic", "a.#", {}, [b"a", b"a.b"]),
        ("headers", "", {"x-match": "any", "key": "b.c", "other": 1}, [b"b.c"]),
    ]
    for kind, binding, arguments, expected in kinds:
        channel.exchange_declare(kind, kind)
        channel.queue_declare(kind, exclusive=True)
        channel.queue_bind(kind, kind, binding, arguments)
        for key in ["a", "a.b", "b.c"]:
            channel.basic_publish(kind, key, key, pika.BasicProperties(headers={"key": key}))
        equal(drain(channel, kind), expected)


def the_largest_message_and_all_properties_pass_through_tls_and_a_follower() -> None:
    channel = connect(ssl_options=pika.SSLOptions(ssl.create_default_context(cafile=AUTHORITY), HOST))
    channel.queue_declare("whole", auto_delete=True)
    when = datetime.datetime(2020, 1, 2, tzinfo=datetime.UTC)
    headers: dict[str, Any] = {"a": [1, None, {"b": True}], "d": decimal.Decimal("1.5"), "t": when, "x": b"\xff"}
    sent = pika.BasicProperties("a/b", "c", headers, 2, 3, "id", "reply", "60000", "m", 7, "type", USER, "app")
    body = os.urandom(4 << 20)
    channel.basic_publish("", "whole", body, sent)
    _, properties, received = channel.basic_get("whole")
    equal((received, properties), (body, sent))
    channel.confirm_delivery()
    assert "406" in refusal(lambda: channel.basic_publish("", "whole", body + b"!"))


def a_mandatory_message_without_a_queue_comes_back() -> None:
    channel = connect()
    channel.confirm_delivery()
    assert UnroutableError.__name__ in refusal(lambda: channel.basic_publish("", "nowhere", "m", mandatory=True))


def a_wrong_password_an_unknown_host_and_a_missing_right_are_refused() -> None:
    assert "403" in refusal(lambda: connect(password="guess"))
    assert "530" in refusal(lambda: connect(virtual_host="unknown"))
    channel = connect()
    channel.queue_declare("spy", exclusive=True)
    assert "403" in refusal(lambda: channel.queue_bind("spy", "amq.topic", "Secret.#"))


def virtual_hosts_are_apart() -> None:
    usual, other = connect(), connect(virtual_host="other")
    for channel in [usual, other]:
        channel.queue_declare("same", durable=True)
    other.basic_publish("", "same", "theirs")
    equal((drain(other, "same"), drain(usual, "same")), ([b"theirs"], []))


def celery_runs_tasks_with_results_and_countdowns() -> None:
    app = Celery(broker=f"amqp://{USER}:{PASSWORD}@{HOST}:{PORTS[1]}//", backend="rpc://")

    @app.task(name="add")
    def add(one: int, other: int) -> int:
        return one + other

    with start_worker(app, perform_ping_check=False, shutdown_timeout=LIMIT_S):
        results = [add.delay(number, 1) for number in range(50)] + [add.apply_async((50, 1), countdown=1)]
        equal([result.get(LIMIT_S) for result in results], list(range(1, 52)))
        equal(len(app.control.ping(timeout=LIMIT_S, limit=1) or []), 1)


def countdowns_hold_up_no_celery_worker_with_either_type_of_queue() -> None:
    for kind in ["classic", "quorum"]:
        app = Celery(broker=f"amqp://{USER}:{PASSWORD}@{HOST}:{PORTS[1]}//", backend="rpc://")
        app.conf.update(task_default_queue=kind, task_default_queue_type=kind, task_default_exchange_type="topic")

        @app.task(name="echo", shared=False)
        def echo(number: int) -> int:
            return number

        with start_worker(app, perform_ping_check=False, shutdown_timeout=LIMIT_S):
            for number in range(10):
                echo.apply_async((number,), countdown=10 * LIMIT_S)
            results = [echo.apply_async((number,), countdown=number % 4) for number in range(11)]
            equal([result.get(LIMIT_S) for result in results], list(range(11)))


def a_certificate_signs_its_user_in() -> None:
    def sign_in(name: str) -> BlockingChannel:
        tls = pika.SSLOptions(certified(name), HOST)
        parameters = pika.ConnectionParameters(HOST, PORTS[1], credentials=ExternalCredentials(), ssl_options=tls)
        return pika.BlockingConnection(parameters).channel()

    assert f"User:{USER}" in refusal(lambda: sign_in(USER).exchange_declare("Secret"))
    assert "403" in refusal(lambda: sign_in("stranger"))


def queues_bindings_and_transactions_outlast_the_leader() -> None:
    channel = connect()
    channel.queue_declare("lasting", durable=True)
    channel.queue_bind("lasting", "amq.direct", "key")
    channel.tx_select()
    for body in ["done", "taken", "waiting"]:
        channel.basic_publish("amq.direct", "key", body)
    channel.tx_commit()
    channel.basic_get("lasting", auto_ack=True)
    channel.basic_publish("amq.direct", "key", "not committed")
    channel.basic_get("lasting")
    kill_leader()
    deadline = time.monotonic() + LIMIT_S
    while True:
        try:
            channel = connect(2)
            break
        except AMQPConnectionError:
            assert time.monotonic() < deadline
    channel.basic_publish("amq.direct", "key", "new")
    method, _, taken = channel.basic_get("lasting")
    equal((taken, method and method.redelivered, drain(channel, "lasting")), (b"taken", True, [b"waiting", b"new"]))


run(
    every_kind_of_exchange_routes,
    the_largest_message_and_all_properties_pass_through_tls_and_a_follower,
    a_mandatory_message_without_a_queue_comes_back,
    a_wrong_password_an_unknown_host_and_a_missing_right_are_refused,
    virtual_hosts_are_apart,
    celery_runs_tasks_with_results_and_countdowns,
    countdowns_hold_up_no_celery_worker_with_either_type_of_queue,
    a_certificate_signs_its_user_in,
    queues_bindings_and_transactions_outlast_the_leader,
)
