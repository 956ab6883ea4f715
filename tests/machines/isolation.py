"""Calls a function as the first process of new namespaces, with no way to any other network.

When that process ends, in whatever way, the kernel ends all others and removes their links, rules and mounts.
"""

import os
import pickle
import signal
import socket
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable
from pathlib import Path
from typing import cast

from waiting import SiteError

UNSHARE = ["unshare", "--net", "--mount", "--uts", "--pid", "--fork", "--kill-child", "--mount-proc"]


def isolated[Result](function: Callable[[Path], Result]) -> Result:
    """The function is given a folder that is removed afterwards."""
    as_root = [] if os.geteuid() == 0 else ["sudo"]
    path = f"PATH={os.environ['PATH']}:/usr/sbin:/sbin"
    command = [*as_root, "env", path, *UNSHARE, sys.executable, "-B", __file__]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as child:
        assert child.stdin and child.stdout
        pickle.dump(function, child.stdin)
        child.stdin.flush()
        answer = child.stdout.read()
    if not answer:
        raise SiteError("a site ended without a result")
    return cast(Result, pickle.loads(answer))


def end_with_caller() -> None:
    os.read(sys.stdin.fileno(), 1)
    os.kill(os.getpid(), signal.SIGTERM)


def serve() -> None:
    assert os.getpid() == 1, "only `isolated` starts this file"
    function = pickle.load(sys.stdin.buffer)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    threading.Thread(target=end_with_caller, daemon=True).start()
    # Java looks up its host's name, and no DNS server can be reached.
    socket.sethostname("localhost")
    with tempfile.TemporaryDirectory(prefix="raftmq-machines-", ignore_cleanup_errors=True) as scratch:
        result = function(Path(scratch))
    pickle.dump(result, sys.stdout.buffer)


if __name__ == "__main__":
    serve()
