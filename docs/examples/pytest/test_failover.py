import json
import os
import subprocess
from collections.abc import Callable, Iterator

import pytest


@pytest.fixture
def raftmq() -> Iterator[Callable[..., str]]:
    """Starts a cluster, puts its addresses into the environment, and runs commands against it."""
    serve = ["raftmq", "chaos", "--serve", "--topic", "Orders"]
    with subprocess.Popen(serve, stdout=subprocess.PIPE) as cluster:
        assert cluster.stdout
        os.environ.update(json.loads(cluster.stdout.readline()))
        yield lambda words, text="": subprocess.check_output(["raftmq", *words.split()], input=text, text=True)
        cluster.terminate()


def test_an_order_survives_the_leader(raftmq: Callable[..., str]) -> None:
    raftmq("produce Orders", "order-1")
    raftmq("chaos do kill leader")
    raftmq("produce Orders", "order-2")
    assert set(raftmq("consume Orders -o body").split()) == {"order-1", "order-2"}


def test_a_lost_answer_stores_the_order_twice(raftmq: Callable[..., str]) -> None:
    raftmq("chaos do drop-answer")
    raftmq("produce Orders", "order-1")
    assert raftmq("consume Orders -o body").split() == ["order-1", "order-1"]
