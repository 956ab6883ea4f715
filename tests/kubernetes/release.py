"""One release of the chart, in a namespace that exists only for this run."""

import json
import os
import re
import secrets
import subprocess
import time
from argparse import Namespace
from pathlib import Path
from typing import Any, Self

from manual import blocks
from plans import PROJECT
from servers import APPLICATION
from trials import announce
from waiting import SiteError, within

PAGE = PROJECT / "docs/deploy/kubernetes.md"
CHART = "conf/helm"
BROKERS = "raftmq-broker"
MEMBERS = 3
COMMAND_LIMIT_S = 600
CLAIM_DELETION_LIMIT_S = 300
ARCHIVE = "raftmq-archive"
# What the production values need and a test cluster lacks. Go's client has no TLS.
OVERRIDES = {
    "archive": {"claimName": ARCHIVE, "s3": {"bucket": "", "secretName": ""}},
    "serviceMonitor": {"enabled": False},
    "prometheusRule": {"enabled": False},
    "tls": {"mode": "permissive"},
}


def image_flags(image: str) -> list[str]:
    repository, _, tag = image.rpartition(":")
    return ["--set-string", f"image.repository={repository},image.tag={tag}"]


class Release:
    def __init__(self, arguments: Namespace, folder: Path) -> None:
        self.arguments, self.folder = arguments, folder
        self.namespace = f"raftmq-test-{secrets.token_hex(3)}"
        self.domain = f"{self.namespace}.svc.cluster.local"
        # What clients that start now sign with.
        self.password = APPLICATION[1]
        self.environment = os.environ | {"PATH": f"{arguments.program.resolve().parent}:{os.environ['PATH']}"}

    def __enter__(self) -> Self:
        if (current := self.kubectl("config", "current-context").strip()) != self.arguments.context:
            raise SiteError(f"kubectl points to the context {current}, not to {self.arguments.context}")
        # With a copy, no command can reach another context or namespace, whatever the user does meanwhile.
        config = self.folder / "kubeconfig"
        config.write_text(self.kubectl("config", "view", "--minify", "--flatten"))
        self.environment["KUBECONFIG"] = str(config)
        self.kubectl("config", "set-context", "--current", "--namespace", self.namespace)
        self.kubectl("create", "namespace", self.namespace)
        return self

    def __exit__(self, *_: object) -> None:
        self.kubectl("delete", "namespace", self.namespace, "--wait=false")

    def attempt(
        self, *command: str, text: str = "", folder: Path = PROJECT, limit_s: int = COMMAND_LIMIT_S
    ) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            command,
            input=text,
            cwd=folder,
            env=self.environment,
            capture_output=True,
            text=True,
            timeout=limit_s,
            check=False,
        )

    def execute(self, *command: str, text: str = "", folder: Path = PROJECT, limit_s: int = COMMAND_LIMIT_S) -> str:
        done = self.attempt(*command, text=text, folder=folder, limit_s=limit_s)
        if done.returncode:
            raise SiteError(f"{' '.join(command)}: {done.stdout}{done.stderr}")
        return done.stdout

    def kubectl(self, *words: str, text: str = "") -> str:
        return self.execute("kubectl", *words, text=text)

    def get(self, *words: str) -> Any:
        return json.loads(self.kubectl("get", *words, "-o", "json"))

    def admin(self, *words: str, text: str = "") -> str:
        return self.kubectl("exec", "-i", f"{BROKERS}-0", "--", "raftmq", "admin", *words, text=text)

    def accepts(self, user: str, password: str) -> bool:
        """Whether a name server takes this password, which it asks the brokers about."""
        signed = ["env", f"RAFTMQ_ACCESS_KEY={user}", f"RAFTMQ_SECRET_KEY={password}", "raftmq", "admin", "topicList"]
        done = self.attempt("kubectl", "exec", f"{BROKERS}-0", "--", *signed)
        return "check signature failed" not in done.stderr

    def servers_account(self) -> Any:
        return json.loads(self.kubectl("exec", f"{BROKERS}-0", "--", "cat", "/etc/raftmq-secrets/cluster.json"))

    def follow(self, heading: str, block: int = 0, folder: Path = PROJECT, limit_s: int = COMMAND_LIMIT_S) -> None:
        """Runs commands of the manual as they are printed."""
        commands = blocks(PAGE, heading)[block]
        announce(commands.strip())
        self.execute("bash", "-euo", "pipefail", "-c", commands, folder=folder, limit_s=limit_s)

    def upgrade(self, *flags: str, values: str = "--reuse-values") -> subprocess.CompletedProcess[str]:
        announce(f"helm upgrade {values} {' '.join(flags)}")
        return self.attempt("helm", "upgrade", "raftmq", CHART, values, *flags)

    def released_chart(self) -> str:
        """Takes the chart of the last release from the repository's history."""
        commit = re.findall(r"^commit=(\w+)", (PROJECT / "tests/released/prepare").read_text(), re.MULTILINE)[0]
        self.execute("git", "archive", "--prefix=released/", f"--output={self.folder}/released.tar", commit, CHART)
        self.execute("tar", "-xf", "released.tar", folder=self.folder)
        return str(self.folder / "released" / CHART)

    def install(self) -> None:
        self.kubectl("label", "namespace", self.namespace, "pod-security.kubernetes.io/enforce=restricted")
        (self.folder / "conf").symlink_to(PROJECT / "conf")
        self.follow("Production", folder=self.folder)
        claim = {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}
        claim |= {"storageClassName": self.arguments.archive_class} if self.arguments.archive_class else {}
        archive = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": ARCHIVE}, "spec": claim}
        self.kubectl("create", "-f", "-", text=json.dumps(archive))
        host = self.arguments.external_host
        external = {"external": {"enabled": True, "type": "NodePort", "hosts": [host]}} if host else {}
        chart = self.released_chart() if self.arguments.released_image else CHART
        production = [] if self.arguments.open else [f"{chart}/values-production.yaml", "-"]
        files = [*production, *(it.resolve() for it in self.arguments.values)]
        announce("helm install")
        command = ["helm", "install", "raftmq", chart, *(f"--values={it}" for it in files)]
        command += image_flags(self.arguments.released_image) if self.arguments.released_image else []
        self.execute(*command, text=json.dumps(OVERRIDES | external))
        self.await_whole()
        user, password = APPLICATION
        self.admin("createUser", "-c", "RaftCluster", "-u", user, "-p", password)
        rights = ["-r", "Topic:*,Group:*", "-a", "Pub,Sub", "-d", "Allow"]
        self.admin("createAcl", "-c", "RaftCluster", "-s", f"User:{user}", *rights)

    def await_whole(self) -> None:
        """Waits until every pod is of the newest revision, and every member is back."""
        for item in self.get("statefulsets")["items"]:
            self.kubectl("rollout", "status", f"statefulset/{item['metadata']['name']}")
        command = ["kubectl", "exec", f"{BROKERS}-0", "--", "raftmq", "admin", "waitUntilBack", "--timeout", "10"]
        if not within(COMMAND_LIMIT_S, lambda: self.attempt(*command).returncode == 0):
            self.execute(*command)

    def members(self) -> list[Any]:
        """What each member of the first group says of itself."""
        said = json.loads(self.admin("raftStatus", "-o", "json"))
        return [it["status"] for it in said if it["status"]["brokerName"] == "broker-a"]

    def leader(self) -> int:
        """The number of the leader's pod."""
        return next(int(it["member"]) - 1 for it in self.members() if it["role"] == "Leader")

    def node_of(self, member: int) -> str:
        return str(self.get("pod", f"{BROKERS}-{member}")["spec"]["nodeName"])

    def cluster_ip(self, service: str) -> str:
        return str(self.get("service", service)["spec"]["clusterIP"])

    def lose_volumes(self, *members: int) -> float:
        """Kills the members and deletes their volumes. Returns the time before that."""
        began, pods = time.time(), [f"{BROKERS}-{it}" for it in members]
        claims = [f"store-{it}" for it in pods]
        lost = self.claim_ids(claims)
        self.kubectl("delete", "persistentvolumeclaim", *claims, "--wait=false")
        self.kubectl("delete", "pod", *pods, "--grace-period=1", "--wait=false")
        # The StatefulSet makes new claims of the same names, at times before `kubectl wait` would see the old ones.
        if not within(CLAIM_DELETION_LIMIT_S, lambda: lost.isdisjoint(self.claim_ids(claims))):
            raise SiteError(f"the claims {', '.join(claims)} were not deleted")
        return began

    def claim_ids(self, names: list[str]) -> set[str]:
        claims = [it["metadata"] for it in self.get("persistentvolumeclaims")["items"]]
        return {it["uid"] for it in claims if it["name"] in names}
