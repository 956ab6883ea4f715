"""Waits for states of other processes, which announce nothing."""

import time
from collections.abc import Callable

POLL_S = 0.2
PATIENCE_S = 90


class SiteError(Exception):
    """The site is not in the state that the next step needs."""


def within(limit_s: float, condition: Callable[[], object]) -> bool:
    deadline = time.monotonic() + limit_s
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(POLL_S)
    return True


def require(what: str, condition: Callable[[], object]) -> None:
    if not within(PATIENCE_S, condition):
        raise SiteError(f"waited {PATIENCE_S} s until {what}")
