"""Damaged HTTP/2 frames, protobuf messages and JSON, before and after a login. No process may crash, hang or grow."""

import collections
import contextlib
import json
import random
import re
import socket
import struct

import hpack
from google.protobuf import json_format

from ..harness import nodes, parallel, repeating
from ..harness.resp import connect
from .client import TIMEOUT, Refused, statuses
from .requests import Requests
from .schema import METHODS
from .test_access import SECURED, set_user

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
DATA, HEADERS, RESET, SETTINGS, PING, WINDOW_UPDATE, CONTINUATION = 0, 1, 3, 4, 6, 8, 9
END_STREAM, END_HEADERS = 1, 4
EXTREMES = 0, 1, -1, 2 ** 31 - 1, 2 ** 32, 2 ** 63 - 1, -2 ** 63
JSON_VALUES = b"null", b"[]", b"{}", b"1e999", b"-0.5", b"9" * 30, b'"-9223372036854775809"', b'"\\ud800"', b'"\xff"', b'"="', b"true", b"99"
# These may wait, if the damage leaves them valid. All others must reply.
WAITING = {"Watch", "Observe", "Lock", "Campaign"}


def frame(kind, flags, stream, payload=b""):
    return struct.pack(">IBI", len(payload) << 8 | kind, flags, stream) + payload


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def nested_transactions(depth):
    """In protobuf: each has the next as its only operation."""
    headers, size = [], 0
    for tag in [b"\x22", b"\x12"] * depth:
        headers.append(tag + varint(size))
        size += len(headers[-1])
    return b"".join(reversed(headers))


class Attacker:
    def __init__(self, node, token, seed):
        self.node, self.random, self.outcomes = node, random.Random(seed), collections.Counter()
        self.requests, self.grpc = Requests(self.random), node.grpc()
        self.grpc.token = self.token = token

    def damaged(self, data):
        data = bytearray(data)
        for _ in range(self.random.randint(1, 3)):
            at, length = self.random.randint(0, len(data)), self.random.choice([0, 1, 1, 1, 4, len(data)])
            data[at:at + length] = self.random.choice([b"", self.random.randbytes(1), b"\xff" * 9 + b"\x01", b"\x80" * 11, b"\0", data[:at]])
        return bytes(data)

    def fill(self, message):
        """Sets some fields to extreme numbers, and enums to values that do not exist."""
        for field in message.DESCRIPTOR.fields:
            value = getattr(message, field.name)
            if field.message_type:
                for inner in value if not hasattr(value, "DESCRIPTOR") else [value] * (message.HasField(field.name) or self.requests.chance(10)):
                    self.fill(inner)
            elif type(value) is int and self.requests.chance(30):
                with contextlib.suppress(ValueError):
                    setattr(message, field.name, self.random.choice(EXTREMES))
            elif value == b"" and self.requests.chance(50):
                setattr(message, field.name, self.requests.key())

    def message(self):
        name, fields = self.requests.next() if self.requests.chance(70) else (self.random.choice(list(METHODS)), {})
        self.fill(message := METHODS[name].request(**fields))
        return name, message

    def send_protobuf(self, name, data):
        try:
            with statuses():
                list(self.grpc.channel.unary_stream(METHODS[name].path)(data, timeout=0.05 if name in WAITING else TIMEOUT, metadata=self.grpc.headers()))
            self.outcomes["accepted"] += 1
        except Refused as error:
            assert name in WAITING or error.code not in (4, 14), "%s %.300r: %s" % (name, data, error)

    def post(self, name, body):
        login = b"Authorization: %s\r\n" % self.token.encode() if self.token else b""
        return b"POST %s HTTP/1.1\r\nHost: 127.0.0.1\r\n%sContent-Length: %d\r\n\r\n%s" % (METHODS[name].json_path.encode(), login, len(body), body)

    def send_json(self, name, body):
        with connect(self.node.etcd, timeout=TIMEOUT) as link, contextlib.suppress(ConnectionError):
            link.sendall(self.post(name, body))
            link.settimeout(0.05 if name in WAITING else TIMEOUT)
            try:
                self.outcomes["accepted"] += link.recv(100).startswith(b"HTTP/1.1 200")
            except TimeoutError:
                assert name in WAITING, "no reply to %s %.300r" % (name, body)

    def send_bytes(self, data):
        with connect(self.node.etcd, timeout=TIMEOUT) as link, contextlib.suppress(OSError):
            link.settimeout(0.5)
            link.sendall(data)
            link.shutdown(socket.SHUT_WR)
            while link.recv(1 << 16):
                pass

    def protobuf(self):
        name, message = self.message()
        data = message.SerializeToString()
        self.send_protobuf(name, self.damaged(data) if self.requests.chance(70) else data)

    def json(self):
        name, message = self.message()
        body = json.dumps(json_format.MessageToDict(message)).encode()
        replace = lambda match: b": " + self.random.choice(JSON_VALUES) if self.requests.chance(30) else match[0]
        self.send_json(name, self.damaged(body) if self.requests.chance(50) else re.sub(rb': ("[^"]*"|\w+)', replace, body))

    def http1(self):
        request = self.post(self.message()[0], b"{}")
        chunked = request.replace(b"Content-Length: 2\r\n\r\n{}", b"Transfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\n\r\n")
        self.send_bytes(self.damaged(self.random.choice([request, chunked]) * 2))

    def frames(self):
        (name, message), choice = self.message(), self.random.choice
        headers = [(":method", "POST"), (":scheme", "http"), (":path", METHODS[name].path), (":authority", "127.0.0.1"), ("te", "trailers"),
                   ("content-type", "application/grpc"), *self.grpc.headers()]
        odd = choice(["grpc-timeout", "grpc-encoding", "content-length", "token", "hasleader", ":path"]), choice(["", "-1S", "9" * 19 + "H", "gzip", "é"])
        encode = lambda fields: hpack.Encoder().encode(fields, huffman=False)
        block, data = encode(headers), message.SerializeToString()[:5000]
        body = struct.pack(">BI", 0, len(data)) + data
        begin, end = frame(HEADERS, END_HEADERS, 1, block), frame(DATA, END_STREAM, 1, body)
        flood = self.random.randrange(300 if self.requests.chance(5) else 4)
        self.send_bytes(PREFACE + frame(SETTINGS, 0, 0) + choice([
            lambda: self.damaged(begin + end),
            lambda: frame(HEADERS, END_HEADERS, 1, self.damaged(block)) + end,
            lambda: frame(HEADERS, END_HEADERS, 1, encode(self.random.sample(headers, 4) if self.requests.chance(30) else headers + [odd])) + end,
            lambda: begin + frame(DATA, choice([0, END_STREAM]), 1, struct.pack(">BI", choice([0, 1, 255]), choice(EXTREMES) % 2 ** 32) + data),
            lambda: begin + frame(DATA, 0, 1, body) * flood + choice([begin, end + end, frame(HEADERS, END_HEADERS | END_STREAM, 1)]),
            lambda: begin + frame(self.random.randrange(13), self.random.randrange(256), choice([0, 1, 2, 3, 2 ** 32 - 1]),
                                  self.random.randbytes(choice([0, 1, 4, 5, 6, 8, 20_000]))) + end,
            lambda: begin + frame(SETTINGS, 0, 0, struct.pack(">HI", self.random.randrange(10), choice(EXTREMES) % 2 ** 32)) + end,
            lambda: begin + frame(WINDOW_UPDATE, 0, choice([0, 1]), struct.pack(">I", choice(EXTREMES) % 2 ** 32)) + end,
            lambda: frame(HEADERS, 0, 1, block) + choice([frame(CONTINUATION, 0, 1, block), frame(PING, 0, 0, bytes(8))]) * flood,
            lambda: b"".join(frame(HEADERS, END_HEADERS, stream, block) + frame(DATA, END_STREAM, stream, body) + frame(RESET, 0, stream, bytes(4))
                             for stream in range(1, 2 * flood + 2, 2)),
        ])())

    def nesting(self, depth=None):
        depth = depth or int(2 ** self.random.uniform(4, 13))
        self.send_protobuf("Txn", nested_transactions(depth))
        # Groups in an unknown field.
        self.send_protobuf("Put", b"\x7b" * depth + b"\x7c" * depth)
        self.send_json("Txn", b'{"success":[{"request_txn":' * depth + b"{}" + b"}]}" * depth)
        self.send_json(self.random.choice(["Put", "Watch"]), b'{"unknown":' + self.random.choice([b"[", b'{"a":']) * depth)

    def run(self, count):
        for depth in 127, 129, 50_000:
            self.nesting(depth)
        for attack in self.random.choices([self.protobuf, self.json, self.frames, self.http1, self.nesting], [35, 28, 30, 6, 1], k=count):
            attack()
            self.outcomes[attack.__name__] += 1
        return self.outcomes


def test_requests(site):
    node, = site.cluster(1, *SECURED, "etcd-tenant other {etcd2}")
    set_user(node, "app", "~etcd:default:*")
    user, bystander = node.grpc().login("app", "app"), node.serves_etcd(node.etcd2).grpc(node.etcd2).login("default", "secret")
    pids, total = node.pids(), collections.Counter()
    before = sum(map(nodes.resident, pids))
    for is_logged_in in False, True:
        # In rounds, because tokens expire, and because a request may raise the alarm that blocks writes.
        for _ in range(site.size(1, 60)):
            user.login("app", "app").call("Alarm", action="DEACTIVATE", alarm="NOSPACE")
            attackers = [Attacker(node, user.token if is_logged_in else None, site.random.random()) for _ in range(4)]
            total = sum(parallel(lambda attacker: attacker.run(250), attackers), total)
            for attacker in attackers:
                attacker.grpc.close()
            assert node.pids() == pids, "the processes"
        assert (user.revision() > 1) == is_logged_in, "whether any request has written"
    assert bystander.login("default", "secret").put("key") == 2
    growth = (sum(map(nodes.resident, pids)) - before) >> 20
    assert growth < 256, "%d MB" % growth
    print("%s; the processes grew by %d MB" % (", ".join("%d %s" % (count, name) for name, count in total.most_common()), growth))


def flood(site, *directives, resets=False):
    """35 connections without credentials open 8,000 streams each. Another client's lease must survive that."""
    node, = site.cluster(1, *directives)
    client = node.grpc().login("default", "secret") if directives else node.grpc()
    lease = client.grant(site.size(10, 3))
    renewals = client.stream("LeaseKeepAlive")

    def renew():
        renewals.send(ID=lease)
        assert renewals.next().TTL > 0, "the lease has expired"

    def attack(number):
        head = [(":method", "POST"), (":scheme", "http"), (":authority", "x"), ("content-type", "application/grpc"),
                (":path", ("/etcdserverpb.KV/Range", "/etcdserverpb.Watch/Watch", "/etcdserverpb.Auth/Authenticate")[number % 3])]
        encoder = hpack.Encoder()
        first, repeated = encoder.encode(head), encoder.encode(head)
        streams = b"".join(frame(HEADERS, END_HEADERS, 2 * at + 1, repeated if at else first) + frame(RESET, 0, 2 * at + 1, bytes(4)) * resets
                           for at in range(8000))
        with connect(node.etcd, timeout=4) as attacker, contextlib.suppress(OSError):
            attacker.sendall(PREFACE + frame(SETTINGS, 0, 0) + streams)
            while attacker.recv(1 << 16):
                pass

    before = sum(map(nodes.cpu_seconds, node.pids()))
    with repeating(renew, 0.5):
        parallel(attack, range(35), threads=35)
        client.put("after")
    seconds = sum(map(nodes.cpu_seconds, node.pids())) - before
    assert seconds < site.size(10, 2), "%.1f s of CPU time" % seconds
    return "%.1f s of CPU time" % seconds


def test_stream_flood(site):
    print(flood(site, *SECURED))


def test_rapid_reset(site):
    print(flood(site, *SECURED, resets=True))


def test_stream_flood_without_a_password(site):
    print(flood(site))
