"""The Python clients of gRPC with all their defaults: grpc_client.py ENDPOINTS TOPIC. They send no keepalives.

Prints the lines that tests/machines/flows.py reads.
"""

import itertools
import os
import sys
import time
from typing import Any

import rocketmq  # type: ignore[import-not-found]

SEND_PAUSE_S = 0.2
ENDPOINTS, TOPIC = sys.argv[1:]


def report(event: str, rest: str) -> None:
    # One write, because the consumer has threads.
    os.write(1, f"{event} {TOPIC} {time.time_ns() // 1_000_000} {rest}\n".encode())


class Listener(rocketmq.MessageListener):  # type: ignore[misc]
    def consume(self, message: Any) -> Any:
        report("delivered", message.body.decode().strip())
        return rocketmq.ConsumeResult.SUCCESS


def main() -> None:
    credentials = rocketmq.Credentials(os.environ["CLIENT_USER"], os.environ["CLIENT_PASSWORD"])
    settings = rocketmq.ClientConfiguration(ENDPOINTS, credentials)
    rocketmq.PushConsumer(settings, f"{TOPIC}-consumer", Listener(), {TOPIC: rocketmq.FilterExpression()}).startup()
    producer = rocketmq.Producer(settings, [TOPIC])
    producer.startup()
    for number in itertools.count():
        message = rocketmq.Message()
        message.topic, message.body = TOPIC, f"{number:<2000}".encode()
        try:
            producer.send(message)
            report("acknowledged", str(number))
        except Exception as problem:
            report("failed", f"{number} {' '.join(str(problem).split())}")
        time.sleep(SEND_PAUSE_S)


if __name__ == "__main__":
    main()
