"""Replaces the servers' secret and a user's password at a secured site, under stock clients.

No send may fail, with one exception that every restart of a leader has: the group's address moves, and resets its
connections. A client that does not retry then fails one send.
"""

import json
import os
import secrets
import signal
import sys
import time
from collections import Counter
from pathlib import Path

from faults import ended
from flows import AMQP, GRPC, JAVA_4_ORDERED, JAVA_5, JAVA_5_ORDERED, KEYS, Flow
from network import GATEWAY, GRPC_PORT, HELD_ADDRESS, NAME_SERVER_PORT, at_all_members, execute
from plans import Plan
from servers import APPLICATION, Servers
from stock import Clients
from trials import Site, announce
from waiting import PATIENCE_S, SiteError, require, within

# The flows of the clients that have the new password.
RENEWED = [Flow(f"{it.topic}-renewed", it.title, it.ordered) for it in (JAVA_5, JAVA_5_ORDERED, GRPC)]
WITHOUT_RETRY = [it.topic for it in (JAVA_5_ORDERED, JAVA_4_ORDERED, AMQP)]
ROUNDS = 3


def play(plan: Plan, scratch: Path) -> bool:
    site = Site(plan, scratch)
    began = time.time()
    replace_secret(site.servers, scratch / "etc/cluster.json")
    passed = report("the servers' secret", site.clients, began, leader_restarts=ROUNDS)

    began, (user, former), password = time.time(), APPLICATION, secrets.token_hex()
    site.servers.admin(f"updateUser -c RaftCluster -u {user} --keepOldPassword 24h", text=password)
    renewed = start_renewed(site.servers, password)
    passed &= report("the former password", site.clients, began)
    site.clients.stop()
    began = time.time()
    site.servers.admin(f"updateUser -c RaftCluster -u {user} --dropOldPassword")
    if is_valid(site.servers, user, former) or not is_valid(site.servers, user, password):
        raise SiteError("the new password is not the only valid one")
    return report("the new password", renewed, began) and passed


def replace_secret(servers: Servers, file: Path) -> None:
    """The three rounds of docs/deploy/security.md. Servers read the file only at their start."""
    account, new = json.loads(file.read_text()), secrets.token_hex()
    old = account["password"]
    for change in ({"acceptedSecretKey": new}, {"password": new, "acceptedSecretKey": old}, {"password": new}):
        file.write_text(json.dumps(account | change))
        leader = servers.leader()
        for machine in [*servers.others(leader), leader]:
            servers.admin(f"waitUntilStoppable -g broker-a -m {machine.name}")
            with ended(servers, machine, signal.SIGTERM):
                announce(f"restarting {machine.name} with a new {' and '.join(change)}")
            servers.admin(f"waitUntilBack -g broker-a -m {machine.name}")
    if is_valid(servers, account["username"], old) or not is_valid(servers, account["username"], new):
        raise SiteError("the new secret is not the only valid one")


def start_renewed(servers: Servers, password: str) -> Clients:
    for flow in RENEWED:
        servers.create_topic(flow.topic, flow.ordered)
    plain, ordered, grpc = (it.topic for it in RENEWED)
    clients = Clients(servers.network.add("renewed", "10.77.0.20", GATEWAY, "switch"), RENEWED, True)
    os.environ["CLIENT_PASSWORD"] = password
    clients.start_java("v5-java", f"{HELD_ADDRESS}:{GRPC_PORT}", grpc)
    clients.start_java("java-5.5.1", at_all_members(NAME_SERVER_PORT), plain, ordered, str(KEYS))
    return clients


def is_valid(servers: Servers, user: str, password: str) -> bool:
    signed = ["env", f"RAFTMQ_ACCESS_KEY={user}", f"RAFTMQ_SECRET_KEY={password}", servers.program]
    try:
        execute(*signed, "admin", "topicRoute", "-t", JAVA_5.topic, "-n", at_all_members(NAME_SERVER_PORT))
    except SiteError:
        return False
    return True


def report(title: str, clients: Clients, began: float, leader_restarts: int = 0) -> bool:
    done = time.time()
    require("all clients go on", lambda: clients.steady_since(done))
    end = time.time()
    within(PATIENCE_S, lambda: clients.have_delivered(began, end))
    lines, passed = [f"{title:24}acknowledged  failed  lost  longest pause of sends"], True
    for topic, history in clients.histories().items():
        figures, lost = history.figures(began, end, Counter()), len(history.undelivered(began, end))
        sent = len(history.acknowledged_between(began, end))
        lines.append(f"{topic:24}{sent:12}{figures.failed:8}{lost:6}{figures.send_pause_s:22.1f} s")
        passed &= figures.failed <= (leader_restarts if topic in WITHOUT_RETRY else 0) and not lost
    sys.stderr.write("\n".join([*lines, "", ""]))
    return passed
