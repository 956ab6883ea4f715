"""Clients without an account: each connects, sends one request, reads that it is refused, and goes."""

import collections
import multiprocessing
import os
import socket
import struct
import time

import systems

# So many connections are open while the oldest one waits for its answer.
OPEN_AT_ONCE = 64
# One process does not reach 5,000 a second.
PROCESSES = 2


def request():
    """A send without a signature (request code 310)."""
    return systems.frame(310, {"a": "strangers", "b": "Secured", "e": "0", "j": "0"})


def knock(address, per_second, seconds, refused):
    # They stand for other machines, which do not share the broker's processors.
    # With a low priority alone, a broker that wakes up would wait for the end of their time slice.
    os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))
    frame, waiting, count = request(), collections.deque(), 0
    begin = time.monotonic()

    def finish():
        connection = waiting.popleft()
        answer = connection.recv(4096)
        if b'"code":16' not in answer:
            raise SystemExit("a stranger was not refused: %r" % answer)
        # A reset leaves no port in TIME_WAIT, or the machine's ports would not last for ten seconds.
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        connection.close()

    while (elapsed := time.monotonic() - begin) < seconds:
        if count >= elapsed * per_second:
            time.sleep(0.001)
            continue
        connection = socket.create_connection(address, timeout=10)
        connection.sendall(frame)
        waiting.append(connection)
        count += 1
        if len(waiting) > OPEN_AT_ONCE:
            finish()
    while waiting:
        finish()
    with refused.get_lock():
        refused.value += count


class Strangers:
    """So many of them a second, for as long as the load beside them. `refused` is their number."""

    def __init__(self, address, per_second, seconds):
        host, port = address.rsplit(":", 1)
        self.count = multiprocessing.Value("i", 0)
        arguments = ((host, int(port)), per_second / PROCESSES, seconds, self.count)
        self.processes = [multiprocessing.Process(target=knock, args=arguments)
                          for _ in range(PROCESSES)]

    def __enter__(self):
        for process in self.processes:
            process.start()
        return self

    def __exit__(self, *_):
        for process in self.processes:
            process.join()
            if process.exitcode != 0:
                raise SystemExit("the strangers were not served as they should")

    @property
    def refused(self):
        return self.count.value
