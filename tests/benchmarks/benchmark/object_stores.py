"""The stores of an archive: SeaweedFS as S3, or a folder."""

import json
import re
import subprocess
import tempfile
import time
import urllib.request
from argparse import Namespace
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from pathlib import Path

from groups import systems

from .setups import has_peer

DOWNLOADS_AT_ONCE = 4
PORT_FLAGS = [f"{part}.port{grpc}" for part in ("s3", "master", "volume", "filer") for grpc in ("", ".grpc")]


@dataclass(frozen=True)
class Bucket:
    process: subprocess.Popen[bytes]
    endpoint: str

    def settings(self) -> list[str]:
        keys = ["objectStoreAccessKey=any", "objectStoreSecretKey=any"]
        return [f"objectStoreEndpoint={self.endpoint}", "objectStoreBucket=archive", *keys]

    def call(self, path: str, method: str = "GET") -> bytes:
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(urllib.request.Request(f"{self.endpoint}/archive{path}", method=method), timeout=60) as answer:
            return bytes(answer.read())

    def download_bytes(self) -> int:
        names = re.findall("<Key>([^<]*/blocks/[^<]*)</Key>", self.call("?list-type=2").decode())
        with ThreadPoolExecutor(DOWNLOADS_AT_ONCE) as pool:
            return sum(pool.map(lambda name: len(self.call(f"/{name}")), names))


@dataclass(frozen=True)
class Folder:
    path: str

    def settings(self) -> list[str]:
        return [f"tieredStoreFilePath={self.path}"]

    def download_bytes(self) -> int:
        return sum(len(file.read_bytes()) for file in Path(self.path).glob("**/blocks/**/*") if file.is_file())


@contextmanager
def s3_store(folder: str | None) -> Iterator[Bucket]:
    ports = systems.free_ports(len(PORT_FLAGS))
    command = ["weed", "server", "-s3", "-dir=.", "-s3.config=s3.json", "-ip=127.0.0.1", "-master.telemetry=false"]
    command += ["-s3.port.iceberg=0", "-master.volumeSizeLimitMB=1024", "-volume.max=100", "-volume.minFreeSpace=0"]
    command += ["-filer.localSocket=filer.sock", "-s3.localSocket=s3.sock"]
    command += [f"-{flag}={port}" for flag, port in zip(PORT_FLAGS, ports, strict=True)]
    signed = {"name": "raftmq", "credentials": [{"accessKey": "any", "secretKey": "any"}], "actions": ["Admin"]}
    with tempfile.TemporaryDirectory(dir=folder) as own:
        identities = [signed, {"name": "anonymous", "actions": ["Admin"]}]
        Path(own, "s3.json").write_text(json.dumps({"identities": identities}))
        process = subprocess.Popen(command, cwd=own, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        try:
            store, end = Bucket(process, f"http://127.0.0.1:{ports[0]}"), time.monotonic() + systems.BOOT_LIMIT_S
            while True:
                try:
                    store.call("", "PUT")
                    break
                except OSError:
                    if time.monotonic() > end:
                        raise
                    time.sleep(0.2)
            yield store
        finally:
            process.kill()
            process.wait()


@contextmanager
def folder_store(folder: str | None) -> Iterator[Folder]:
    with tempfile.TemporaryDirectory(dir=folder) as own:
        yield Folder(own)


def any_store(options: Namespace) -> AbstractContextManager[Bucket | Folder]:
    return s3_store(options.folder) if has_peer(options, "weed") else folder_store(options.folder)
