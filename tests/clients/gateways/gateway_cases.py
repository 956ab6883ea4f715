"""What the suites for MQTT and AMQP share: their arguments, and the protocol with the runner.

Arguments: the members' ports with commas between, the leader's first; and the file of the authority that has signed
their certificates. A suite prints `PASS name` or `FAIL name reason` for each case. It may ask for `KILL-LEADER`, and
reads one line when that is done.
"""

import os
import ssl
import sys
import traceback
from collections.abc import Callable
from pathlib import Path

HOST = "localhost"
PORTS = [int(port) for port in sys.argv[1].split(",")]
AUTHORITY = sys.argv[2]
USER = os.environ["RAFTMQ_ACCESS_KEY"]
PASSWORD = os.environ["RAFTMQ_SECRET_KEY"]
LIMIT_S = 60


def equal(found: object, expected: object) -> None:
    if found != expected:
        raise AssertionError(f"found {found!r:.300}, expected {expected!r:.300}")


def certified(name: str) -> ssl.SSLContext:
    """TLS with the client's certificate of this common name, which lies beside that of the authority."""
    context, folder = ssl.create_default_context(cafile=AUTHORITY), Path(AUTHORITY).parent
    context.load_cert_chain(folder / f"{name}.crt", folder / f"{name}.key")
    return context


def kill_leader() -> None:
    print("KILL-LEADER", flush=True)
    input()


def run(*cases: Callable[[], None]) -> None:
    for case in cases:
        try:
            case()
            print("PASS", case.__name__, flush=True)
        except Exception as problem:
            traceback.print_exc()
            print("FAIL", case.__name__, repr(problem), flush=True)
