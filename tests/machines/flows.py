"""A flow is a topic with one producer and one consumer. This file turns what they print into figures.

They print `acknowledged|failed|delivered TOPIC TIME_MS NUMBER`. The number is the message's body, padded with
spaces to more than one packet.
"""

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field
from itertools import pairwise

from plans import HELD, Mode
from servers import QUEUES

# A message's key is its number modulo this.
KEYS = QUEUES
# So many sends in a row visit every queue, those of aliases too.
STEADY_SENDS = 3 * QUEUES


@dataclass(frozen=True)
class Flow:
    topic: str
    title: str
    ordered: bool = False


JAVA_5, JAVA_5_ORDERED = Flow("java5", "Java 5.5.1"), Flow("java5-ordered", "5.5.1 in order", ordered=True)
JAVA_4, JAVA_4_ORDERED = Flow("java4", "Java 4.9.8"), Flow("java4-ordered", "4.9.8 in order", ordered=True)
GRPC, GO = Flow("grpc", "gRPC Java"), Flow("go", "Go")
MQTT, AMQP = Flow("mqtt", "MQTT Paho"), Flow("amqp", "AMQP Pika")
REMOTING = [JAVA_5, JAVA_5_ORDERED, JAVA_4, JAVA_4_ORDERED, GO]


def flows_of(mode: Mode) -> list[Flow]:
    flows = [*REMOTING, GRPC, *([MQTT, AMQP] if mode in HELD else [])]
    # Go's client 2.1.2 has no TLS.
    return [flow for flow in flows if flow != GO or mode != Mode.SECURED]


@dataclass(frozen=True)
class Figures:
    send_pause_s: float
    delivery_pause_s: float
    wait_s: float
    failed: int
    doubled: int


def longest_pause_s(times: Iterable[float], began: float, ended: float) -> float:
    inside = sorted(at for at in times if began < at < ended)
    return max(later - earlier for earlier, later in pairwise([began, *inside, ended]))


@dataclass
class History:
    """When each event first happened to each message of a flow, in the order of printing."""

    acknowledged: dict[int, float] = field(default_factory=dict)
    failed: dict[int, float] = field(default_factory=dict)
    delivered: dict[int, float] = field(default_factory=dict)

    def note(self, event: str, number: int, at: float) -> None:
        events = {"acknowledged": self.acknowledged, "failed": self.failed, "delivered": self.delivered}
        events[event].setdefault(number, at)

    def acknowledged_between(self, began: float, ended: float) -> list[int]:
        return [number for number, at in self.acknowledged.items() if began <= at < ended]

    def undelivered(self, began: float, ended: float) -> list[int]:
        return [number for number in self.acknowledged_between(began, ended) if number not in self.delivered]

    def steady_since(self, moment: float) -> bool:
        """Whether enough messages in a row were acknowledged after that moment, and delivered."""
        arrived = [number for number, at in self.acknowledged.items() if at > moment and number in self.delivered]
        last = arrived[-STEADY_SENDS:]
        return len(last) == STEADY_SENDS and last[-1] - last[0] < STEADY_SENDS

    def overtaken(self) -> list[int]:
        """Messages that came after a later one of their key. A failed send has no place in the order."""
        newest: dict[int, int] = {}
        late = []
        for number in self.delivered:
            if number not in self.acknowledged:
                continue
            if number < newest.get(number % KEYS, 0):
                late.append(number)
            else:
                newest[number % KEYS] = number
        return late

    def figures(self, began: float, ended: float, stored: Counter[int]) -> Figures:
        acknowledged = self.acknowledged_between(began, ended)
        failed = [number for number, at in self.failed.items() if began <= at < ended]
        waits_s = [self.delivered.get(number, float("inf")) - self.acknowledged[number] for number in acknowledged]
        return Figures(
            send_pause_s=longest_pause_s(self.acknowledged.values(), began, ended),
            delivery_pause_s=longest_pause_s(self.delivered.values(), began, ended),
            wait_s=max([0.0, *waits_s]),
            failed=len(failed),
            doubled=sum(stored[number] > 1 for number in acknowledged + failed),
        )
