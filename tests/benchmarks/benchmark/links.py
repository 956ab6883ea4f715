"""Delayed connections between sites."""

import asyncio
import threading
from contextlib import suppress
from functools import partial

from groups import systems


class Links:
    """A port in front of each member, for other sites. A silent link does not pass on the end of a connection."""

    def __init__(self, targets: list[int], delay_s: float, is_silent: bool = False) -> None:
        self.delay_s, self.is_silent = delay_s, is_silent
        # Python would collect the connections to a lost site, which closes them.
        self.kept: list[object] = []
        self.ports = systems.free_ports(len(targets))
        loop = asyncio.new_event_loop()
        for port, target in zip(self.ports, targets, strict=True):
            loop.run_until_complete(asyncio.start_server(partial(self.connect, target), "127.0.0.1", port))
        threading.Thread(target=loop.run_forever, daemon=True).start()

    async def connect(self, target: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.kept.append((asyncio.current_task(), writer))
        with suppress(OSError):
            far_reader, far_writer = await asyncio.open_connection("127.0.0.1", target)
            await asyncio.gather(self.relay(reader, far_writer), self.relay(far_reader, writer))
        self.close(writer)

    def close(self, writer: asyncio.StreamWriter) -> None:
        if not self.is_silent:
            writer.close()

    async def relay(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        def write(data: bytes) -> None:
            if not writer.is_closing():
                writer.write(data)

        loop, due = asyncio.get_running_loop(), 0.0
        with suppress(OSError):
            while data := await reader.read(1 << 20):
                # Bytes keep their order when the delay shrinks.
                due = max(due + 1e-6, loop.time() + self.delay_s)
                loop.call_at(due, write, data)
        loop.call_at(due + 1e-6, self.close, writer)
