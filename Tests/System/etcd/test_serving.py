"""The front end's own duties: HTTP in both versions, deadlines, cancellation, slices, and its connections to the node."""

import json
import socket
import struct
import time

import hpack

from ..harness import background, wait
from .client import EVERYTHING, TIMEOUT, prefix, refusal, statuses
from .schema import METHODS
from .test_malformed import DATA, END_HEADERS, END_STREAM, HEADERS, PREFACE, RESET, SETTINGS, frame

CANCEL = struct.pack(">I", 8)


class HTTP2:
    """A connection that does nothing by itself, unlike gRPC's, which cancels calls at their deadlines and reconnects."""

    def __init__(self, node):
        self.link = node.site.closing(socket.create_connection(("127.0.0.1", node.etcd), TIMEOUT))
        self.input, self.encoder, self.decoder, self.stream = node.site.closing(self.link.makefile("rb")), hpack.Encoder(), hpack.Decoder(), -1
        self.link.sendall(PREFACE + frame(SETTINGS, 0, 0) + frame(SETTINGS, 1, 0))

    def post(self, path, body, *headers):
        self.stream += 2
        head = self.encoder.encode([(":method", "POST"), (":scheme", "http"), (":path", path), *headers])
        self.link.sendall(frame(HEADERS, END_HEADERS, self.stream, head) + frame(DATA, END_STREAM, self.stream, body))
        return self.stream

    def call(self, name, /, *headers, **fields):
        message = METHODS[name].request(**fields).SerializeToString()
        return self.post(METHODS[name].path, struct.pack(">BI", 0, len(message)) + message, ("content-type", "application/grpc"), *headers)

    def response(self, wanted):
        """A stream's headers with its trailers, and its body."""
        headers, body = {}, b""
        while True:
            start, flags, stream = struct.unpack(">IBI", self.input.read(9))
            kind, payload = start & 255, self.input.read(start >> 8)
            fields = dict(self.decoder.decode(payload)) if kind == HEADERS else {}
            if stream == wanted:
                headers, body = headers | fields, body + payload * (kind == DATA)
                if flags & END_STREAM:
                    return headers, body


def await_watchers(node, count):
    client = node.client()
    wait(lambda: b"watchers=%d," % count in client("INFO", "etcd"), "the node counts %d watchers" % count)


def test_cancellation(site):
    """kube-apiserver cancels hundreds of watches at once. That must not count as an attack."""
    node, = site.cluster(1)
    link, over_json = HTTP2(node), node.json().watch("key")
    # The first authenticated call raises the connection's limit of streams.
    link.response(link.post("/v3/kv/range", b'{"key": "YQ=="}'))
    link.link.sendall(frame(SETTINGS, 1, 0))
    streams = [link.call("Watch", create_request={"key": b"key"}) for _ in range(1000)]
    await_watchers(node, 1001)
    link.link.sendall(b"".join(frame(RESET, 0, stream, CANCEL) for stream in streams))
    over_json.close()
    await_watchers(node, 0)
    headers, body = link.response(link.post("/v3/kv/put", b'{"key": "YQ=="}'))
    assert (headers[":status"], json.loads(body)["header"]["revision"]) == ("200", "2")


def test_deadline_of_a_waiter(site):
    node, = site.cluster(1)
    client, link = node.grpc(), HTTP2(node)
    held = client.call("Lock", name=b"lock", lease=client.grant(600)).key
    late = link.call("Lock", ("grpc-timeout", "1S"), name=b"lock", lease=client.grant(600))
    assert link.response(late)[0]["grpc-status"] == "4"
    wait(lambda: (client.revision(), list(client.contents())) == (4, [held]), "the waiter has left the queue")


def test_who_is_refused(site):
    node, = site.cluster(1, "protected-mode yes")
    page, proxied = node.json(), node.grpc(metadata=[("x-forwarded-for", "192.0.2.1")])
    page.headers = lambda: {"Origin": "http://example.com"}
    assert refusal(page.put, "key") == (7, "skein: requests of web pages are refused")
    assert node.json().request("GET", "/v3/kv/range")[0] == 405
    assert "protected mode" in refusal(proxied.put, "key")[1]
    node.client().ok("CONFIG", "SET", "protected-mode", "no")
    assert wait(lambda: proxied.put("key"), "callers from elsewhere are served") == 2
    stream = proxied.watch("key")
    assert not proxied.call("AuthStatus").enabled
    node.client().ok("CONFIG", "SET", "requirepass", "secret")
    assert refusal(stream.next) == (3, "etcdserver: user name is empty")
    assert proxied.call("AuthStatus").enabled


def test_pipelined_json(site):
    """The long bodies exceed a call's window. One of them is refused before it has arrived."""
    node, = site.cluster(1)
    link = site.closing(socket.create_connection(("127.0.0.1", node.etcd), TIMEOUT))
    post = lambda path, body: b"POST /v3/%s HTTP/1.1\r\nContent-Length: %d\r\n\r\n%s" % (path, len(body), body)
    long = b'{"key": "YQ==", "value": "%s"}' % (b"AAAA" * 300_000)
    background(link.sendall, post(b"kv/put", long) + post(b"nothing", long) + post(b"lease/keepalive", b'{"ID": 7}' * 5000)
               + post(b"kv/put", b'{"key": "YQ=="}') * 20 + b"GET /version HTTP/1.0\r\n\r\n")
    received = site.closing(link.makefile("rb")).read()
    assert [received.count(text) for text in (b" 200 OK", b" 404 ", b'"ID":"7"', b'"revision":"22"', b"etcdcluster")] == [23, 1, 5000, 1, 1]


def test_slices(site):
    """Ranges of several slices: sorted, in a nested transaction, and streamed while the keys change."""
    client = site.cluster(1)[0].grpc()
    keys = [b"key/%02d" % number for number in range(40)]
    for key in reversed(keys):
        revision = client.put(key, "x" * 300_000)
    summary = lambda response: ([pair.key for pair in response.kvs], response.more, response.count)
    assert summary(client.call("Range", **prefix("key/"), limit=3, sort_target="MOD", sort_order="ASCEND")) == (keys[:-4:-1], True, 40)
    reads = [{"request_range": EVERYTHING | extra} for extra in ({"limit": 9}, {"max_mod_revision": 3})]
    nested = client.call("Txn", success=[{"request_txn": {"success": reads}}]).responses[0].response_txn
    assert [summary(each.response_range) for each in nested.responses] == [(keys[:9], True, 40), (keys[-2:], False, 40)]

    # etcd 3.5 has no RangeStream. Its response is laid out like a transaction's response to a range.
    stream = client.channel.unary_stream("/etcdserverpb.KV/RangeStream", None, type(nested.responses[0]).FromString)
    with statuses():
        responses = stream(METHODS["Range"].request(limit=39, **EVERYTHING).SerializeToString(), timeout=TIMEOUT)
        first = next(responses)
        client.delete(**EVERYTHING)
        parts = [each.response_range for each in (first, *responses)]
    assert [pair.key for part in parts for pair in part.kvs] == keys[:39]
    assert [(part.header.revision, part.more, part.count) for part in parts[-2:]] == [(0, False, 0), (revision, True, 40)]


def test_connections_to_the_node(site):
    """They may need TLS, and a watch survives their loss."""
    authority = site.authority()
    node = site.node("n1", *authority.directives(), "tls-port {port}", "port 0", "timeout 1")
    client = node.start().serves_etcd().grpc()
    stream = client.watch("key")
    for pause in 3, 0:
        revision = wait(lambda: client.put("key"), "a write succeeds")
        assert stream.events(1)[0].kv.mod_revision == revision
        time.sleep(pause)
