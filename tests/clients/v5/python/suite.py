"""The official gRPC client for Python against a running cluster.

Usage: suite.py HOST:PORT, a member that does not lead. One line a case on standard output (`PASS name`,
`FAIL name reason`, `INFO key=value`), and requests to the runner, each answered by one line on standard input:
`CREATE-TOPIC name queues type`, `ADMIN words` (runs raftmq admin, answers with its output as JSON), `TRY-ADMIN words`
(the same for a command that may fail) and `KILL-LEADER`.
"""

import json
import os
import sys
import threading
import time
import traceback

import grpc
from rocketmq import (ClientConfiguration, ConsumeResult, Credentials, FilterExpression, LitePushConsumer, Message,
                      MessageListener, Producer, PushConsumer, SimpleConsumer, TransactionChecker,
                      TransactionResolution)
from rocketmq.grpc_protocol import definition_pb2 as definition
from rocketmq.grpc_protocol import service_pb2 as service
from rocketmq.grpc_protocol import service_pb2_grpc
from rocketmq.v5.util.signature import Signature

ENDPOINTS = sys.argv[1]
# What clients sign with, if the cluster has accounts.
ACCESS_KEY = os.environ.get("RAFTMQ_ACCESS_KEY")
SECRET_KEY = os.environ.get("RAFTMQ_SECRET_KEY")
SUFFIX = str(int(time.time() * 1000))
TOPIC = "V5Python" + SUFFIX
FIFO_TOPIC, DELAY_TOPIC, TRANSACTION_TOPIC = TOPIC + "Fifo", TOPIC + "Delay", TOPIC + "Transaction"
PRIORITY_TOPIC, LITE_TOPIC = TOPIC + "Priority", TOPIC + "Lite"
NAMESPACE = "bank"
LIMIT_S = 120.0
MESSAGES_EACH_SIDE = 200
INVISIBLE_S = 10
# The client's own 3 s are few on a machine that runs many tests at once.
REQUEST_LIMIT_S = 30
# A push consumer's messages are invisible for 60 s, unless the server renews that.
RENEWED_S = 62
# Two attempts, one second apart.
TWO_ATTEMPTS = '-r 1 -p {"type":"CUSTOMIZED","customizedRetryPolicy":{"next":[1000]}}'
DELAY_S = 4
failed = []


def say(line):
    print(line, flush=True)


def ask(request):
    say(request)
    answer = sys.stdin.readline()
    check(answer, "the runner went away")
    return answer


def check(holds, what):
    if not holds:
        raise AssertionError(what)


def wait_for(what, holds, limit_s=LIMIT_S):
    end = time.monotonic() + limit_s
    while not holds():
        check(time.monotonic() < end, "after %s s still not: %s" % (limit_s, what))
        time.sleep(0.01)


def wait_for_admin(words, holds):
    """Runs raftmq admin until its answer is right, or fails as it should."""
    answers = []

    def asked():
        if answers:
            # Each time is a process of its own.
            time.sleep(0.5)
        answers.append(json.loads(ask("TRY-ADMIN " + words)))
        return holds(answers[-1])

    wait_for(words, asked)
    return answers[-1]


def case(function):
    name = function.__name__.replace("_", "-")
    try:
        function()
        say("PASS " + name)
    except BaseException as problem:
        failed.append(name)
        say("FAIL %s %r" % (name, problem))
        traceback.print_exc()


def configuration(namespace="", secret_key=SECRET_KEY):
    return ClientConfiguration(ENDPOINTS, Credentials(ACCESS_KEY, secret_key), namespace, REQUEST_LIMIT_S)


def message(body, topic=TOPIC, tag=None, key=None):
    made = Message()
    made.topic = topic
    made.body = body.encode()
    if tag:
        made.tag = tag
    if key:
        made.keys = key
    return made


def start_producer(*topics, checker=None, namespace=""):
    producer = Producer(configuration(namespace), topics, checker=checker)
    producer.startup()
    return producer


def start_first(group, topic, expression="*", await_s=5, namespace=""):
    """A consumer of a new group. In a new topic it begins at the first message."""
    subscriptions = {topic: FilterExpression(expression)}
    consumer = SimpleConsumer(configuration(namespace), group + SUFFIX, subscriptions, await_s)
    consumer.startup()
    return consumer


def start_simple(group, topic, expression="*", await_s=5):
    """A consumer of a new group, after it has received everything that is there."""
    consumer = start_first(group, topic, expression, await_s)
    while earlier := consumer.receive(32, INVISIBLE_S):
        for one in earlier:
            consumer.ack(one)
    return consumer


def receive_all(consumer, wanted, limit_s=LIMIT_S):
    """Receives and acknowledges until all wanted ids came. Returns all messages in their order."""
    received = []
    end = time.monotonic() + limit_s
    while not wanted <= {one.message_id for one in received}:
        missing = len(wanted - {one.message_id for one in received})
        check(time.monotonic() < end, "%d of %d messages did not come" % (missing, len(wanted)))
        for one in consumer.receive(32, INVISIBLE_S) or []:
            check(not one.corrupted, "the digest of %s" % one.message_id)
            consumer.ack(one)
            received.append(one)
    return received


def sends_and_receives():
    consumer = start_simple("All", TOPIC)
    tagged = start_simple("Tagged", TOPIC, "TagA")
    sent = {}
    for number in range(40):
        body, tag = "body %d" % number, "TagA" if number % 2 == 0 else "TagB"
        made = message(body, tag=tag, key="key%d" % number)
        made.add_property("number", str(number))
        receipt = producer.send(made)
        check(receipt.offset >= 0, "a queue offset")
        sent[receipt.message_id] = (body, tag, number)
    check(len(sent) == 40, "ids are unique")
    for one in receive_all(consumer, set(sent)):
        body, tag, number = sent[one.message_id]
        check((one.body.decode(), one.tag) == (body, tag), one)
        check(set(one.keys) == {"key%d" % number} and one.properties == {"number": str(number)}, one)
        check(one.delivery_attempt == 1, one.delivery_attempt)
    even = {id for id, (_, tag, _) in sent.items() if tag == "TagA"}
    check({one.message_id for one in receive_all(tagged, even)} == even, "only TagA")
    consumer.shutdown()
    tagged.shutdown()


def sends_in_the_background():
    futures = [producer.send_async(message("async %d" % number)) for number in range(100)]
    check(len({future.result(LIMIT_S).message_id for future in futures}) == 100, "ids are unique")


def both_protocols_share_their_messages():
    consumer = start_simple("Shared", TOPIC)
    receipt = producer.send(message("from grpc", tag="TagG", key="shared"))
    shown = json.loads(ask("ADMIN queryMsgByUniqueKey -t %s -i %s" % (TOPIC, receipt.message_id)))
    check("TagG" in shown and "shared" in shown, shown)
    ask("ADMIN sendMessage -t %s -c TagR -k remote -p from-remoting" % TOPIC)
    found = []
    wait_for("the message of a remoting client", lambda: found.extend(
        one for one in consumer.receive(32, INVISIBLE_S) or [] if one.tag == "TagR") or found)
    check((found[0].body, set(found[0].keys)) == (b"from-remoting", {"remote"}), found[0])
    consumer.shutdown()


def mistakes_have_their_codes():
    channel = grpc.insecure_channel(ENDPOINTS)
    stub = service_pb2_grpc.MessagingServiceStub(channel)
    headers = Signature.metadata(configuration(), "mistaken")
    code = definition.Code

    def sent(topic=TOPIC, body=b"b", user=None, **system):
        system.setdefault("message_id", "id")
        properties = definition.SystemProperties(**system)
        one = definition.Message(topic=definition.Resource(name=topic), body=body, system_properties=properties,
                                 user_properties=user or {})
        answer = stub.SendMessage(service.SendMessageRequest(messages=[one]), metadata=headers, timeout=10)
        return answer.entries[0].status.code if answer.entries else answer.status.code

    delivery = {"delivery_timestamp": {"seconds": int(time.time()) + 60}}
    for found, expected in [
        (sent(), code.OK),
        (sent(topic="no blanks"), code.ILLEGAL_TOPIC),
        (sent(topic="TBW102"), code.ILLEGAL_TOPIC),
        (sent(topic="V5Missing" + SUFFIX), code.TOPIC_NOT_FOUND),
        (sent(body=b""), code.BAD_REQUEST),
        (sent(body=bytes((4 << 20) + 1)), code.MESSAGE_BODY_TOO_LARGE),
        (sent(body=bytes(4 << 20)), code.OK),
        (sent(tag="a|b"), code.ILLEGAL_MESSAGE_TAG),
        (sent(keys=[" "]), code.ILLEGAL_MESSAGE_KEY),
        (sent(message_group="g" * 64), code.ILLEGAL_MESSAGE_GROUP),
        (sent(user={"TAGS": "a"}), code.ILLEGAL_MESSAGE_PROPERTY_KEY),
        (sent(user={"a": "x" * (17 << 10)}), code.MESSAGE_PROPERTIES_TOO_LARGE),
        (sent(message_id=""), code.ILLEGAL_MESSAGE_ID),
        (sent(message_group="g"), code.MESSAGE_PROPERTY_CONFLICT_WITH_TYPE),
        (sent(topic=FIFO_TOPIC), code.MESSAGE_PROPERTY_CONFLICT_WITH_TYPE),
        (sent(**delivery), code.MESSAGE_PROPERTY_CONFLICT_WITH_TYPE),
        (sent(topic=DELAY_TOPIC, delivery_timestamp={"seconds": int(time.time()) + 10 ** 8}),
         code.ILLEGAL_DELIVERY_TIME),
    ]:
        check(found == expected, "%s, not %s" % (code.Name(found), code.Name(expected)))
    empty = stub.SendMessage(service.SendMessageRequest(), metadata=headers, timeout=10)
    check(empty.status.code == code.MESSAGE_CORRUPTED, empty)
    topic, group = definition.Resource(name=TOPIC), definition.Resource(name="Mistaken" + SUFFIX)
    entry = service.AckMessageEntry(message_id="id", receipt_handle="no handle")
    acknowledge = service.AckMessageRequest(group=group, topic=topic, entries=[entry])
    ack = stub.AckMessage(acknowledge, metadata=headers, timeout=10)
    check(ack.entries[0].status.code == code.INVALID_RECEIPT_HANDLE == ack.status.code, ack)
    change = service.ChangeInvisibleDurationRequest(group=group, topic=topic, receipt_handle="no handle")
    changed = stub.ChangeInvisibleDuration(change, metadata=headers, timeout=10)
    check(changed.status.code == code.INVALID_RECEIPT_HANDLE and changed.receipt_handle == "no handle", changed)
    end = service.EndTransactionRequest(topic=topic, message_id="id", transaction_id="none", resolution=1)
    ended = stub.EndTransaction(end, metadata=headers, timeout=10)
    check(ended.status.code == code.INVALID_TRANSACTION_ID, "a transaction id")
    unsigned = stub.Heartbeat(service.HeartbeatRequest(), timeout=10).status.code
    check(unsigned == (code.UNAUTHORIZED if ACCESS_KEY else code.OK), "a heartbeat without headers")
    channel.close()


def wrong_secret_is_refused():
    stranger = Producer(configuration(secret_key="wrong"), (TOPIC,))
    try:
        stranger.startup()
        receipt = stranger.send(message("x"))
    except Exception as refusal:
        say("INFO refusal=%s" % repr(refusal).replace("\n", " "))
        return
    raise AssertionError("accepted: %r" % receipt)


def messages_of_a_group_stay_in_order():
    fifo = start_producer(FIFO_TOPIC)
    offsets = []
    for number in range(20):
        made = message("fifo %d" % number, FIFO_TOPIC)
        made.message_group = "orders of one customer"
        offsets.append(fifo.send(made).offset)
    check(offsets == list(range(offsets[0], offsets[0] + 20)), offsets)
    fifo.shutdown()


def delayed_messages_come_in_time_or_never():
    consumer = start_simple("Delayed", DELAY_TOPIC, await_s=10)
    sender = start_producer(DELAY_TOPIC)
    due = int(time.time()) + DELAY_S
    receipts = []
    for body in ("comes", "recalled"):
        made = message(body, DELAY_TOPIC)
        made.delivery_timestamp = due
        receipts.append(sender.send(made))
    comes, recalled = receipts
    check(sender.recall_message(DELAY_TOPIC, recalled.recall_handle) == recalled.message_id, "the recalled id")
    received = receive_all(consumer, {comes.message_id})
    late_ms = int((time.time() - due) * 1000)
    say("INFO delayed_late_ms=%d" % late_ms)
    check(late_ms >= 0 and [one.body for one in received] == [b"comes"], (late_ms, received))
    check(not consumer.receive(32, INVISIBLE_S), "the recalled message never comes")
    sender.shutdown()
    consumer.shutdown()


class Checker(TransactionChecker):
    """Commits the transactions whose outcome was never reported."""

    def __init__(self):
        self.asked = set()

    def check(self, half):
        self.asked.add(half.message_id)
        return TransactionResolution.COMMIT


def transactions_have_their_outcome():
    consumer = start_simple("Transactions", TRANSACTION_TOPIC)
    checker = Checker()
    sender = start_producer(TRANSACTION_TOPIC, checker=checker)
    ids = {}
    for outcome in ("commit", "rollback", "forget"):
        transaction = sender.begin_transaction()
        ids[outcome] = sender.send(message(outcome, TRANSACTION_TOPIC), transaction).message_id
        if outcome != "forget":
            getattr(transaction, outcome)()
    received = receive_all(consumer, {ids["commit"], ids["forget"]})
    check(checker.asked == {ids["forget"]}, checker.asked)
    check({one.message_id for one in received} == {ids["commit"], ids["forget"]}, "nothing rolled back comes")
    sender.shutdown()
    consumer.shutdown()


def unacknowledged_messages_come_again():
    consumer = start_simple("Again", TOPIC, await_s=15)
    receipt = producer.send(message("again"))
    first = [one for one in consumer.receive(32, INVISIBLE_S) if one.message_id == receipt.message_id]
    check(len(first) == 1, first)
    consumer.change_invisible_duration(first[0], 1)
    began = time.monotonic()
    second = receive_all(consumer, {receipt.message_id})
    say("INFO invisible_ms=%d" % ((time.monotonic() - began) * 1000))
    check([one.delivery_attempt for one in second] == [2], second)
    check(not consumer.receive(32, INVISIBLE_S), "an acknowledged message never comes again")
    consumer.shutdown()


class Listener(MessageListener):
    """Fails the first attempt of messages with the tag Fails."""

    def __init__(self):
        self.lock = threading.Lock()
        self.attempts = {}

    def consume(self, one):
        with self.lock:
            self.attempts.setdefault(one.message_id, []).append(one.delivery_attempt)
        fails = one.tag == "Fails" and one.delivery_attempt == 1
        return ConsumeResult.FAILURE if fails else ConsumeResult.SUCCESS

    def ids(self):
        with self.lock:
            return set(self.attempts)


def start_push():
    listener = Listener()
    consumer = PushConsumer(configuration(), "Push" + SUFFIX, listener, {TOPIC: FilterExpression("*")})
    consumer.startup()

    def probed():
        producer.send(message("probe", tag="Probe"))
        time.sleep(0.1)
        return listener.ids()

    wait_for("a push consumer gets a message", probed)
    return consumer, listener


def push_consumer_repeats_what_failed():
    ids = [producer.send(message("push %d" % number, tag="Fails" if number < 3 else "Works")).message_id
           for number in range(30)]
    wait_for("all messages", lambda: listener.ids() >= set(ids))
    wait_for("the second attempts", lambda: all(listener.attempts[id] == [1, 2] for id in ids[:3]))
    check(all(listener.attempts[id] == [1] for id in ids[3:]), "others come once")


class FailingListener(MessageListener):
    """Fails all messages with the body bad."""

    def __init__(self):
        self.consumed = []

    def consume(self, one):
        self.consumed.append(one.body.decode())
        return ConsumeResult.FAILURE if one.body == b"bad" else ConsumeResult.SUCCESS


def dead_letters_of(group):
    """Waits for dead letters. Their topic is there from the first one on."""
    topic = "%DLQ%" + group
    wait_for_admin("topicRoute -t " + topic, bool)
    consumer = SimpleConsumer(configuration(), "Reads" + group, {topic: FilterExpression("*")}, 5)
    consumer.startup()
    letters = []
    wait_for("a dead letter", lambda: letters.extend(consumer.receive(32, INVISIBLE_S) or []) or letters)
    consumer.shutdown()
    return [letter.body.decode() for letter in letters]


def start_failing(group, topic, in_order, send):
    """A push consumer that gives up after two attempts, when it has its first message."""
    ask("ADMIN updateSubGroup -c RaftCluster -g %s -o %s %s" % (group, in_order, TWO_ATTEMPTS))
    failing = FailingListener()
    consumer = PushConsumer(configuration(), group, failing, {topic: FilterExpression(group)})
    consumer.startup()

    def probed():
        send("probe")
        time.sleep(0.1)
        return failing.consumed

    wait_for("a push consumer gets a message", probed)
    return consumer, failing


def messages_that_always_fail_become_dead_letters():
    group = "GivesUp" + SUFFIX
    consumer, failing = start_failing(group, TOPIC, "false", lambda body: producer.send(message(body, tag=group)))
    producer.send(message("bad", tag=group))
    check(dead_letters_of(group) == ["bad"], "one dead letter")
    check(failing.consumed.count("bad") == 2, failing.consumed)
    consumer.shutdown()


def push_consumer_keeps_the_order_and_gives_up():
    group = "InOrder" + SUFFIX
    fifo = start_producer(FIFO_TOPIC)

    def send(body):
        made = message(body, FIFO_TOPIC, tag=group)
        made.message_group = "one customer"
        fifo.send(made)

    consumer, failing = start_failing(group, FIFO_TOPIC, "true", send)
    for body in ("0", "1", "bad", "2", "3"):
        send(body)
    wait_for("all messages", lambda: "3" in failing.consumed)
    consumed = [body for body in failing.consumed if body != "probe"]
    check(consumed == ["0", "1", "bad", "bad", "2", "3"], consumed)
    check(dead_letters_of(group) == ["bad"], "one dead letter")
    fifo.shutdown()
    consumer.shutdown()


def namespaces_are_apart():
    ask("CREATE-TOPIC %s%%%s 4 NORMAL" % (NAMESPACE, TOPIC))
    consumer = start_first("Namespace", TOPIC, namespace=NAMESPACE)
    within = start_producer(TOPIC, namespace=NAMESPACE)
    producer.send(message("outside"))
    receipt = within.send(message("inside"))
    received = receive_all(consumer, {receipt.message_id})
    found = [(one.namespace, one.topic, one.body) for one in received]
    check(found == [(NAMESPACE, TOPIC, b"inside")], found)
    within.shutdown()
    consumer.shutdown()


def messages_with_a_higher_priority_come_first():
    sender = start_producer(PRIORITY_TOPIC)
    sent = set()
    for priority in (0, 2, 1, 9, 2):
        made = message(str(priority), PRIORITY_TOPIC)
        made.priority = priority
        sent.add(sender.send(made).message_id)
    consumer = start_first("Priority", PRIORITY_TOPIC)
    received = [(one.priority, one.body) for one in receive_all(consumer, sent)]
    check(received == [(9, b"9"), (2, b"2"), (2, b"2"), (1, b"1"), (0, b"0")], received)
    sender.shutdown()
    consumer.shutdown()


class LiteListener(MessageListener):
    """Fails the first attempt of one message."""

    def __init__(self):
        self.consumed = []

    def consume(self, one):
        self.consumed.append((one.lite_topic, one.body.decode()))
        return ConsumeResult.FAILURE if self.consumed.count(("a", "3")) == 1 and one.body == b"3" \
            else ConsumeResult.SUCCESS


def lite_topics_stay_in_order():
    group = "Lite" + SUFFIX
    ask("ADMIN updateSubGroup -c RaftCluster -g %s -o true" % group)
    consumed = LiteListener()
    consumer = LitePushConsumer(configuration(), group, LITE_TOPIC, consumed)
    consumer.startup()
    for name in ("a", "b"):
        consumer.subscribe_lite(name)
    sender = start_producer(LITE_TOPIC)
    for number in range(6):
        for name in ("a", "b", "unwanted"):
            made = message(str(number) if name == "a" else "x%d" % number, LITE_TOPIC)
            made.lite_topic = name
            sender.send(made)
    wait_for("all messages", lambda: {("a", "5"), ("b", "x5")} <= set(consumed.consumed))
    check([body for name, body in consumed.consumed if name == "a"] == list("0123345"), consumed.consumed)
    check([body for name, body in consumed.consumed if name == "b"] == ["x%d" % n for n in range(6)],
          consumed.consumed)
    check(len(consumed.consumed) == 13, consumed.consumed)
    consumer.unsubscribe_lite("b")
    for name in ("b", "a"):
        made = message("last", LITE_TOPIC)
        made.lite_topic = name
        sender.send(made)
    wait_for("the last message", lambda: ("a", "last") in consumed.consumed)
    check(("b", "last") not in consumed.consumed, consumed.consumed)
    sender.shutdown()
    consumer.shutdown()


def operators_see_the_clients():
    consumer = start_first("Seen", TOPIC, "TagA")
    consumers = "consumerConnection -o json -g Seen" + SUFFIX
    found = json.loads(wait_for_admin(consumers, bool))
    check([one["clientId"] for one in found["connectionSet"]] == [consumer.client_id], found)
    check(found["subscriptionTable"][TOPIC]["subString"] == "TagA", found)
    producers = "producerConnection -o json -g %s -t %s" % (TOPIC, TOPIC)
    ids = [one["clientId"] for one in json.loads(wait_for_admin(producers, bool))]
    check(ids.count(producer.client_id) == 1, ids)
    consumer.shutdown()
    wait_for_admin(consumers, lambda answer: not answer)


class SlowListener(MessageListener):
    """Keeps its first message until it may go on."""

    def __init__(self):
        self.attempts = []
        self.began = None
        self.goes_on = threading.Event()

    def consume(self, one):
        self.attempts.append((one.message_id, one.delivery_attempt))
        if self.began is None:
            self.began = time.monotonic()
            self.goes_on.wait(2 * LIMIT_S)
        return ConsumeResult.SUCCESS


def start_slow():
    slow = SlowListener()
    consumer = PushConsumer(configuration(), "Slow" + SUFFIX, slow, {TOPIC: FilterExpression("Slow")})
    consumer.startup()

    def probed():
        producer.send(message("slow", tag="Slow"))
        time.sleep(0.1)
        return slow.began

    wait_for("a push consumer gets a message", probed)
    return slow


def a_slow_listener_keeps_its_message():
    wait_for("the first invisible time is over", lambda: time.monotonic() > slow.began + RENEWED_S)
    attempts = list(slow.attempts)
    slow.goes_on.set()
    check(len(dict(attempts)) == len(attempts) and all(attempt == 1 for _, attempt in attempts), attempts)


acknowledged = set()
gap = {"longest": 0.0, "refused": 0}
stop = threading.Event()


def send_until_stopped():
    last = time.monotonic()
    while not stop.is_set():
        try:
            acknowledged.add(producer.send(message("failover")).message_id)
            now = time.monotonic()
            gap["longest"] = max(gap["longest"], now - last)
            last = now
        except Exception:
            gap["refused"] += 1
            time.sleep(0.02)


def sends_go_on_after_a_kill():
    wait_for("sends before the kill", lambda: len(acknowledged) >= MESSAGES_EACH_SIDE)
    ask("KILL-LEADER")
    enough = len(acknowledged) + MESSAGES_EACH_SIDE
    wait_for("sends after the kill", lambda: len(acknowledged) >= enough)


def nothing_acknowledged_is_lost():
    wait_for("every acknowledged message", lambda: listener.ids() >= acknowledged)
    say("INFO failover_acknowledged=%d" % len(acknowledged))


for topic, kind in ((TOPIC, "NORMAL"), (FIFO_TOPIC, "FIFO"), (DELAY_TOPIC, "DELAY"),
                    (TRANSACTION_TOPIC, "TRANSACTION"), (PRIORITY_TOPIC, "PRIORITY"), (LITE_TOPIC, "LITE")):
    ask("CREATE-TOPIC %s 4 %s" % (topic, kind))
producer = start_producer(TOPIC)
# Its message is in the listener's hands while the other cases run.
slow = start_slow()
for test in (
    sends_in_the_background,
    mistakes_have_their_codes,
    messages_of_a_group_stay_in_order,
    sends_and_receives,
    both_protocols_share_their_messages,
    unacknowledged_messages_come_again,
    delayed_messages_come_in_time_or_never,
    transactions_have_their_outcome,
    messages_that_always_fail_become_dead_letters,
    push_consumer_keeps_the_order_and_gives_up,
    namespaces_are_apart,
    messages_with_a_higher_priority_come_first,
    lite_topics_stay_in_order,
    operators_see_the_clients,
):
    case(test)
if ACCESS_KEY:
    case(wrong_secret_is_refused)
push, listener = start_push()
case(push_consumer_repeats_what_failed)
sending = threading.Thread(target=send_until_stopped, daemon=True)
sending.start()
case(sends_go_on_after_a_kill)
stop.set()
sending.join(30)
say("INFO failover_gap_ms=%d" % (gap["longest"] * 1000))
say("INFO failover_sends_failed=%d" % gap["refused"])
case(nothing_acknowledged_is_lost)
case(a_slow_listener_keeps_its_message)
sys.stdout.flush()
# Ends at once: the client's threads would wait for their long polls.
os._exit(1 if failed else 0)
