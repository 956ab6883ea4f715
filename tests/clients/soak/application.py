"""The application of the soak test. On each protocol, one job follows the other.

A job creates a topic and a group, queue or session, sends to it, consumes everything, and deletes what it has created.
Every step is retried, so a lost message shows as a job that does not end.

With --site, it also stores a large state, and an operator's commands run beside the jobs.
"""

import os
import random
import ssl
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from itertools import count
from pathlib import Path
from queue import Queue
from threading import Thread
from typing import Any

import pika
import rocketmq  # type: ignore[import-not-found]
from paho.mqtt.client import Client
from paho.mqtt.enums import CallbackAPIVersion
from pika.adapters.blocking_connection import BlockingChannel

HOST, USER, PASSWORD = "127.0.0.1", "shop", "shop-secret"
MESSAGES = 50
AUDIT_RECORDS_MAX, RECORDS_PER_JOB, FILLERS = 10_000, 5, ("north", "east", "south", "west")
STEP_TIMEOUT_S, JOB_TIMEOUT_S, JOB_PERIOD_S = 15, 180, 5
# The shortest long poll that a gRPC client may ask for.
AWAIT_S = 5
RETAINED_MESSAGES, RETAINED_BYTES = 1_000, 64 << 10
OPERATOR_PERIOD_S, RETENTION_PERIOD_S = 60, 10
# The groups' stores on n2, the one member that never loses its disk.
STORES = {"broker-a": "store-n2", "broker-b": "store-n2-1", "broker-c": "store-n2-2"}
TLS = ssl.create_default_context(cafile=os.environ["TLS_TRUST_CERT_PATH"])


def raftmq(*arguments: str, stdin: bytes = b"") -> bytes:
    command = [os.environ["RAFTMQ_PROGRAM"], *arguments]
    done = subprocess.run(command, input=stdin, capture_output=True, check=False)
    if done.returncode:
        raise RuntimeError(done.stderr.decode())
    return done.stdout


def any_port(protocol: str) -> int:
    return int(random.choice(os.environ[f"RAFTMQ_{protocol}_ADDR"].split(";")).rpartition(":")[2])


class Job:
    def __init__(self, name: str) -> None:
        self.name, self.began, self.error = name, time.monotonic(), ""
        self.unsent = [f"{name}-{number}".encode() for number in range(MESSAGES)]
        self.missing = set(self.unsent)

    def retry(self, step: Callable[[], object]) -> None:
        while True:
            try:
                step()
                return
            except Exception as error:
                self.error = repr(error)
                time.sleep(1)

    def admin(self, line: str) -> None:
        self.retry(partial(raftmq, "admin", *line.split(), "-c", "RaftCluster"))

    def run(self, exchange: Callable[[Job], None]) -> None:
        self.admin(f"updateTopic -t {self.name} -r 2 -w 2 -a +dedup=true")
        self.admin(f"updateSubGroup -g {self.name}")
        exchange(self)
        self.admin(f"deleteSubGroup -g {self.name} -r true")
        self.admin(f"deleteTopic -t {self.name}")

    def sending(self) -> Iterator[bytes]:
        """A body counts as acknowledged when the caller asks for the next one."""
        while self.unsent:
            yield self.unsent[0]
            del self.unsent[0]


def by_remoting(job: Job) -> None:
    def consume() -> None:
        # A command that fails may have committed what it has printed.
        command = [os.environ["RAFTMQ_PROGRAM"], "consume", job.name, "--group", job.name, "-o", "body"]
        done = subprocess.run(command, capture_output=True, check=False)
        job.missing -= set(done.stdout.split())
        assert not job.missing, done.stderr

    job.retry(partial(raftmq, "produce", job.name, "--delay", "1s", stdin=b"\n".join(job.unsent)))
    job.unsent.clear()
    job.retry(consume)


def by_grpc(job: Job) -> None:
    @contextmanager
    def started(kind: Any, *arguments: object, **options: object) -> Iterator[Any]:
        settings = rocketmq.ClientConfiguration(f"{HOST}:{any_port('GRPC')}", rocketmq.Credentials(USER, PASSWORD))
        client = kind(settings, *arguments, tls_enable=True, **options)
        client.startup()
        try:
            yield client
        finally:
            client.shutdown()

    def send() -> None:
        with started(rocketmq.Producer, [job.name]) as producer:
            for body in job.sending():
                message = rocketmq.Message()
                message.topic, message.body = job.name, body
                producer.send(message)

    def consume() -> None:
        # The client polls a random queue each time. With its default of 20 s, it waits for minutes at empty ones.
        subscriptions = {job.name: rocketmq.FilterExpression()}
        with started(rocketmq.SimpleConsumer, job.name, subscriptions, await_duration=AWAIT_S) as consumer:
            while job.missing:
                for message in consumer.receive(32, invisible_duration=10) or []:
                    job.missing.discard(message.body)
                    consumer.ack(message)

    job.retry(send)
    job.retry(consume)


def with_mqtt(job: Job, step: Callable[[Client, Callable[[], Any]], None], is_clean: bool = False) -> None:
    client = Client(CallbackAPIVersion.VERSION2, job.name, clean_session=is_clean, reconnect_on_failure=False)
    reasons: Queue[Any] = Queue()
    next_reason = partial(reasons.get, timeout=STEP_TIMEOUT_S)
    client.on_connect = client.on_subscribe = client.on_publish = lambda *event: reasons.put(event[3])
    client.on_message = lambda _, __, message: job.missing.discard(bytes(message.payload))
    client.tls_set_context(TLS)
    client.username_pw_set(USER, PASSWORD)
    client.connect(HOST, any_port("MQTT"))
    client.loop_start()
    with ExitStack() as stack:
        stack.callback(client.loop_stop)
        stack.callback(client.disconnect)
        assert not next_reason().is_failure
        step(client, next_reason)


def by_mqtt(job: Job) -> None:
    topic = f"{job.name}/orders"

    def exchange(client: Client, next_reason: Callable[[], Any]) -> None:
        client.subscribe(topic, 1)
        assert not next_reason()[0].is_failure
        for body in job.sending():
            client.publish(topic, body, 1)
            assert not next_reason().is_failure
        assert not job.missing

    job.retry(partial(with_mqtt, job, exchange))
    # A clean connection removes the session.
    job.retry(partial(with_mqtt, job, lambda *_: None, is_clean=True))


def by_amqp(job: Job) -> None:
    def connected(step: Callable[[BlockingChannel], object]) -> None:
        user, tls = pika.PlainCredentials(USER, PASSWORD), pika.SSLOptions(TLS)
        with pika.BlockingConnection(
            pika.ConnectionParameters(HOST, any_port("AMQP"), credentials=user, ssl_options=tls)
        ) as connection:
            step(connection.channel())

    def send(channel: BlockingChannel) -> None:
        channel.queue_declare(job.name, durable=True)
        channel.confirm_delivery()
        for body in job.sending():
            channel.basic_publish("", job.name, body)

    def consume(channel: BlockingChannel) -> None:
        deliveries = channel.consume(job.name)
        while job.missing:
            method, _, body = next(deliveries)
            assert method and method.delivery_tag and body
            job.missing.discard(body)
            channel.basic_ack(method.delivery_tag)

    job.retry(partial(connected, send))
    job.retry(partial(connected, consume))
    job.retry(partial(connected, lambda channel: channel.queue_delete(job.name)))


def note_finished(kind: str) -> None:
    with Path("jobs").open("a") as finished:
        print(kind, file=finished)


def run_jobs(exchange: Callable[[Job], None], running: dict[str, Job]) -> None:
    protocol = exchange.__name__.removeprefix("by_")
    for number in count():
        job = running[protocol] = Job(f"{protocol}{number}")
        job.run(exchange)
        note_finished(protocol)
        time.sleep(max(0, job.began + JOB_PERIOD_S - time.monotonic()))


def operate(running: dict[str, Job]) -> None:
    """Each round looks at the cluster, changes a setting, makes and deletes a user, and moves one leader."""
    for number in count():
        job = running["operator"] = Job(f"operator{number}")
        job.admin(f"updateBrokerConfig -k fileReservedTime -v {72 + number % 2}")
        job.admin(f"createUser -u {job.name} -p {PASSWORD}")
        job.admin(f"createAcl -s User:{job.name} -r Topic:{job.name} -a Pub -d Allow")
        job.admin(f"deleteUser -u {job.name}")
        job.admin("auditLog")
        job.admin("brokerStatus")
        for line in ("waitUntilBack", f"transferLeader -g broker-{'abc'[number % 3]}", "raftStatus", "topicList"):
            job.retry(partial(raftmq, "admin", *line.split()))
        # Its exit code reports the faults, and the full disk that drives retention.
        subprocess.run([os.environ["RAFTMQ_PROGRAM"], "admin", "doctor"], capture_output=True, check=False)
        note_finished("operator")
        time.sleep(max(0, job.began + OPERATOR_PERIOD_S - time.monotonic()))


def steer_retention(running: dict[str, Job]) -> None:
    """Only the group with the most segments may delete early.

    The groups share a disk. If all could delete, one would at times be left with only its open segment, and lose
    messages that are seconds old.
    """

    def segments(group: str) -> int:
        return sum(it.name.isdigit() for it in Path("disk").glob(f"*/{STORES[group]}/dledger-n2/*"))

    def set_early_removal(group: str, value: str) -> None:
        rows = (line.split() for line in raftmq("admin", "clusterList").decode().splitlines())
        leader = next(row[3] for row in rows if row[1:3] == [group, "0"])
        raftmq("admin", "updateBrokerConfig", "-b", leader, "-k", "cleanFileForciblyEnable", "-v", value)

    deleting = None
    while True:
        job = running["retention"] = Job("retention")
        longest = max(STORES, key=lambda group: (segments(group), group == deleting))
        if longest != deleting:
            if deleting:
                job.retry(partial(set_early_removal, deleting, "false"))
            job.retry(partial(set_early_removal, longest, "true"))
            deleting = longest
        time.sleep(RETENTION_PERIOD_S)


def store_state(running: dict[str, Job]) -> None:
    """MQTT's retained messages are part of the state, so every snapshot has them."""
    job = running["state"] = Job("state")
    job.unsent = [str(number).encode() for number in range(RETAINED_MESSAGES)]

    def publish(client: Client, next_reason: Callable[[], Any]) -> None:
        for name in job.sending():
            client.publish(f"state/{name.decode()}", random.randbytes(RETAINED_BYTES), 1, retain=True)
            assert not next_reason().is_failure
            # Storing all of it takes minutes on a busy machine, so this job is stuck only if it makes no progress.
            job.began = time.monotonic()

    job.retry(partial(with_mqtt, job, publish, is_clean=True))
    del running["state"]
    note_finished("state")


def fill_audit_log(prefix: str) -> None:
    """The jobs alone would take most of the hour to fill it, which looks like a leak."""
    for number in range(AUDIT_RECORDS_MAX // RECORDS_PER_JOB // len(FILLERS)):
        Job(f"{prefix}{number}").run(lambda _: None)


def main() -> None:
    setup = Job("setup")
    setup.admin(f"createUser -u {USER} -p {PASSWORD}")
    setup.admin(f"createAcl -s User:{USER} -r Topic:*,Group:* -a Pub,Sub -d Allow")
    running: dict[str, Job] = {}
    for exchange in (by_remoting, by_grpc, by_mqtt, by_amqp):
        Thread(target=run_jobs, args=[exchange, running], daemon=True).start()
    for work in (operate, steer_retention, store_state) if "--site" in sys.argv else ():
        Thread(target=work, args=[running], daemon=True).start()
    for prefix in FILLERS:
        Thread(target=fill_audit_log, args=[prefix], daemon=True).start()
    while not (late := [job for job in list(running.values()) if time.monotonic() > job.began + JOB_TIMEOUT_S]):
        time.sleep(1)
    for job in late:
        print(f"{job.name} is stuck: {len(job.unsent)} unsent, {len(job.missing)} missing; {job.error}", flush=True)
    # The clients' own threads would keep the process alive.
    os._exit(1)


main()
