"""Follows the manual's procedures that change a site's machines and addresses, with the files of conf/cluster."""

import shutil
import subprocess
from functools import partial
from pathlib import Path

from misconfigurations import SMALL, doctor_says, file_of, restart, stop
from network import GATEWAY, HELD_ADDRESS, NAME_SERVER_PORT, REMOTING_PORT, WEST_ADDRESS, Machine
from plans import Plan
from servers import Servers, as_service, peers_of
from trials import announce
from waiting import require

NEW_ADDRESS = "10.77.0.210"
NEW_LINE = f"groupAddress={NEW_ADDRESS}:{REMOTING_PORT}"
NEW_MACHINE = "10.77.0.13"


def play(plan: Plan, scratch: Path) -> bool:
    plan.settings.extend([SMALL, "diskMaxUsedSpaceRatio=95", "drainTimeoutMs=1000"])
    servers = Servers(plan, scratch)
    servers.start()
    servers.create_topic("Orders")
    for step in (standby_site, changed_address, replaced_machine):
        step(servers)
    return True


def succeeds(servers: Servers, line: str, name_server: Machine | None = None) -> bool:
    """From the clients' machine."""
    asked = f"{(name_server or servers.machines[0]).address}:{NAME_SERVER_PORT}"
    command = [*servers.network.clients.enter, servers.program, "admin", *line.split(), "-n", asked]
    return subprocess.run(command, capture_output=True).returncode == 0


def serves_at(servers: Servers, address: str) -> None:
    """Only the leader answers this request, so any other holder has to forward it."""
    line = f"updateTopic -t Orders -b {address}:{REMOTING_PORT}"
    require(f"the group serves at {address}", lambda: succeeds(servers, line))
    announce(f"the group serves at {address}")


def standby_site(servers: Servers) -> None:
    """docs/recover/standby.md"""
    west = servers.add_standbys()
    doctor_says(servers, "6 of 6 brokers answered, 0 findings")
    serves_at(servers, WEST_ADDRESS)
    holder = next(it for it in west if it.has(WEST_ADDRESS))
    stop(servers.brokers[holder])
    serves_at(servers, WEST_ADDRESS)
    rehearse(servers, holder)
    for voters in (west, servers.machines):
        servers.admin(f"switchSite -g broker-a --to {';'.join(it.name for it in voters)}")
        doctor_says(servers, "6 of 6 brokers answered, 0 findings")
        serves_at(servers, HELD_ADDRESS)
        serves_at(servers, WEST_ADDRESS)
    servers.admin("removeMember -g broker-a -m n3;n4;n5")
    require("removed members give their address up", lambda: not any(it.has(WEST_ADDRESS) for it in west))
    for machine in west:
        stop(servers.brokers[machine])


def rehearse(servers: Servers, standby: Machine) -> None:
    """The standby is stopped, and runs again afterwards."""
    home = servers.stores / standby.name
    shutil.copytree(home / "broker/store", home / "drill/store")
    subprocess.run(["chown", "-R", "nobody", home / "drill"], check=True)
    servers.start_standby(standby)
    own = [
        f"storePathRootDir={home}/drill/store",
        f"dLegerPeers={standby.name}-{standby.address}:40919",
        "raftJoinsGroup=false",
        "listenPort=10919",
        "namesrvListenPort=9879",
        "namesrvAddr=",
        *(f"{key}=0" for key in ("grpcServerPort", "mqttPort", "amqpPort", "consolePort")),
        "metricsExporterType=DISABLE",
        *(f"{key}=" for key in ("groupAddress", "groupAddressHeldByLeader", "groupAddressOnly")),
    ]
    lines = [*(home / "broker/broker.conf").read_text().splitlines(), *own]
    file = home / "drill/drill.conf"
    file.write_text("\n".join(lines))
    recover = ["recover", "-c", str(file), "--rehearse", "--yes"]
    standby.execute("env", f"HOME={home}/drill", *as_service(), servers.program, *recover)
    drill = servers.start_service(standby, "drill", lines)
    read = [*standby.enter, servers.program, "admin", "topicStatus", "-t", "Orders", "-n", f"{standby.address}:9879"]
    require("the drill serves", lambda: subprocess.run(read, capture_output=True).returncode == 0)
    stop(drill)
    servers.admin("waitUntilBack -g broker-a")
    announce("a standby's copy serves as a drill")


def changed_address(servers: Servers) -> None:
    """docs/deploy/three-machines.md"""
    last = servers.leader()
    for machine in servers.others(last):
        assert not servers.holders(NEW_ADDRESS), "one file has changed the group's address"
        restart(servers, machine, NEW_LINE)
        servers.admin("waitUntilBack -g broker-a")
    serves_at(servers, NEW_ADDRESS)
    serves_at(servers, HELD_ADDRESS)
    restart(servers, last, NEW_LINE)
    require("the former address is given up", lambda: not servers.holders())
    doctor_says(servers, "3 of 3 brokers answered, 0 findings")


def replaced_machine(servers: Servers) -> None:
    """docs/operate/members.md, on machines that also run a second group."""
    for machine in servers.machines:
        servers.start_service(machine, "broker-b", file_of("broker-b"))
    require("broker-b serves", lambda: succeeds(servers, "updateTopic -t Other -b 10.77.0.201:10921"))
    servers.admin("updateKvConfig -s Teams -k owner -v billing")
    old, new = servers.machines[2], servers.network.add("n6", NEW_MACHINE, GATEWAY, "switch")
    servers.brokers[old].kill()
    peers = peers_of([*servers.machines, new])
    servers.start_member(new, f"dLegerPeers={peers}", "dLegerSelfId=n6", "raftJoinsGroup=true", NEW_LINE)
    require("the new member runs", lambda: "broker started" in new.log("broker").read_text())
    assert not succeeds(servers, "getNamesrvConfig", new), "a name server without routes takes connections"
    assert succeeds(servers, f"replaceMember -g broker-a -m n2 --with n6-{NEW_MACHINE}:40911")
    for topic in ("Orders", "Other"):
        require(f"the new name server has {topic}", partial(succeeds, servers, f"topicRoute -t {topic}", new))
    assert "billing" in (servers.stores / "n6/broker/namesrv/kvConfig.json").read_text()
    assert succeeds(servers, "waitUntilStoppable -g broker-a -m n0", new)
    announce("a new machine's name server has the routes of both groups, and the key-value data")
