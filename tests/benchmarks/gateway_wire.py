"""Clients of MQTT and AMQP that send given bytes, so that they can pipeline any of them."""

import socket
import struct
from collections.abc import Mapping
from io import BytesIO
from typing import Any, NamedTuple

LIMIT_S = 30
Table = Mapping[str, int | str]


class Link:
    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), LIMIT_S)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.stream = self.socket.makefile("rb")
        self.send = self.socket.sendall

    def take(self, count: int) -> bytes:
        data = self.stream.read(count)
        if len(data) < count:
            raise ConnectionResetError("the server has closed the connection")
        return data

    def close(self) -> None:
        self.stream.close()
        self.socket.close()


def text(value: str) -> bytes:
    return struct.pack(">H", len(value)) + value.encode()


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def packet(first: int, body: bytes = b"") -> bytes:
    return bytes([first]) + varint(len(body)) + body


class Mqtt(Link):
    """It acknowledges each message that it reads."""

    CONNACK, PUBLISH, PUBACK, PUBREL, SUBACK, PINGRESP = 2, 3, 4, 6, 9, 13

    def __init__(self, port: int, name: str, level: int = 4, is_clean: bool = True, will: str = "") -> None:
        super().__init__(port)
        self.no_properties = b"\0" if level == 5 else b""
        lasting = b"\x05\x11\0\0\x0e\x10" if level == 5 and not is_clean else self.no_properties
        body = text("MQTT") + bytes([level, 2 * is_clean | 12 * bool(will), 0, 0]) + lasting + text(name)
        self.send(packet(0x10, body + (self.no_properties + text(will) + text(name) if will else b"")))

    def publication(self, topic: str, payload: bytes, qos: int = 1, is_retained: bool = False) -> bytes:
        body = text(topic) + (b"\0\1" if qos else b"") + self.no_properties + payload
        return packet(0x30 | qos << 1 | is_retained, body) + (packet(0x62, b"\0\1") if qos == 2 else b"")

    def subscription(self, topic_filter: str, options: int = 0) -> bytes:
        return packet(0x82, b"\0\2" + self.no_properties + text(topic_filter) + bytes([options]))

    def cancellation(self, topic_filter: str) -> bytes:
        return packet(0xA2, b"\0\3" + self.no_properties + text(topic_filter))

    def read(self) -> tuple[Any, ...]:
        """The type of a packet with its body, or for a message with its payload, topic and flags."""
        first, length = self.take(1)[0], 0
        for shift in range(0, 28, 7):
            length |= ((byte := self.take(1)[0]) & 127) << shift
            if byte < 128:
                break
        kind, body, qos = first >> 4, BytesIO(self.take(length)), first >> 1 & 3
        if kind == self.PUBREL:
            self.send(packet(0x70, body.getvalue()[:2]))
        if kind != self.PUBLISH:
            return kind, body.read()
        topic = body.read(int.from_bytes(body.read(2))).decode()
        if qos:
            self.send(packet(0x30 + 0x10 * qos, body.read(2)))
        body.read(int.from_bytes(body.read(len(self.no_properties))))
        return kind, body.read(), topic, first & 15

    def until(self, kind: int) -> list[tuple[Any, ...]]:
        """The packets before the next one of a type."""
        packets = []
        while (last := self.read())[0] != kind:
            packets.append(last)
        return packets

    def ping(self) -> list[tuple[Any, ...]]:
        self.send(packet(0xC0))
        return self.until(self.PINGRESP)


def long(data: bytes) -> bytes:
    return struct.pack(">I", len(data)) + data


def field(value: bytes | int | str | Table) -> bytes:
    """A number is one byte, and a text a short string."""
    if isinstance(value, bytes):
        return value
    if isinstance(value, int):
        return bytes([value])
    if isinstance(value, str):
        return bytes([len(value)]) + value.encode()
    typed = {
        name: b"S" + long(it.encode()) if isinstance(it, str) else struct.pack(">ci", b"I", it)
        for name, it in value.items()
    }
    return long(b"".join(field(name) + it for name, it in typed.items()))


def frame(kind: int, channel: int, payload: bytes) -> bytes:
    return struct.pack(">BH", kind, channel) + long(payload) + b"\xce"


def method(channel: int, code: tuple[int, int], *fields: bytes | int | str | Table) -> bytes:
    return frame(1, channel, struct.pack(">HH", *code) + b"".join(map(field, fields)))


def publish(channel: int, exchange: str, key: str, body: bytes, priority: int = 0) -> bytes:
    """It is mandatory, and has its key as a header too."""
    header = struct.pack(">HHQH", 60, 0, len(body), 0x2800) + field({"key": key}) + field(priority)
    return method(channel, (60, 40), 0, 0, exchange, key, 1) + frame(2, channel, header) + frame(3, channel, body)


def read_value(data: BytesIO, kind: bytes) -> Any:
    if kind in (b"I", b"l", b"T"):
        return int.from_bytes(data.read(4 if kind == b"I" else 8))
    inner = BytesIO(whole := data.read(int.from_bytes(data.read(4))))
    if kind == b"S":
        return whole.decode()
    firsts = iter(lambda: inner.read(1), b"")
    if kind == b"A":
        return [read_value(inner, first) for first in firsts]
    return {inner.read(first[0]).decode(): read_value(inner, inner.read(1)) for first in firsts}


class Method(NamedTuple):
    channel: int
    code: tuple[int, int]
    fields: bytes
    headers: Any = None
    body: bytes = b""


class Amqp(Link):
    """It reads only the messages of `publish`, with a body of one frame."""

    def __init__(self, port: int, channels: int = 1) -> None:
        super().__init__(port)
        start = method(0, (10, 11), {}, "PLAIN", long(b"\0guest\0guest"), "en_US")
        tune = method(0, (10, 31), struct.pack(">HIH", channels, 1 << 17, 0)) + method(0, (10, 40), "/", 0, 0)
        for step in [b"AMQP\0\0\x09\x01", start, tune, *(method(1 + it, (20, 10), 0) for it in range(channels))]:
            self.send(step)
            self.read()

    def read_frame(self) -> tuple[int, bytes]:
        _, channel, length = struct.unpack(">BHI", self.take(7))
        return channel, self.take(length + 1)[:-1]

    def read(self) -> Method:
        channel, payload = self.read_frame()
        code = payload[1], payload[3]
        if code not in [(60, 50), (60, 60), (60, 71)]:
            return Method(channel, code, payload[4:])
        headers = read_value(BytesIO(self.read_frame()[1][14:]), b"F")
        return Method(channel, code, payload[4:], headers, self.read_frame()[1])
