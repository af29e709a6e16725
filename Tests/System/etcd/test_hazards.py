"""Small requests that could cost much, and features that could disturb each other."""

import contextlib
import socket
import struct
import time

import hpack

from ..harness import repeating
from .client import TIMEOUT, prefix, refusal, statuses
from .schema import METHODS
from .test_malformed import END_HEADERS, HEADERS, PING, PREFACE, SETTINGS, frame, nested_transactions, varint

ACKNOWLEDGED = 1


def transact(client, encoded):
    """The request and the response are bytes."""
    with statuses():
        return client.channel.unary_unary(METHODS["Txn"].path)(encoded, timeout=TIMEOUT)


def test_repeated_oneof(site):
    """Merging the repetitions would take half an hour."""
    node, = site.cluster(1)
    operation = b"\x22\x02\x0a\x00" * 500000  # request_txn, with one empty comparison
    assert refusal(transact, node.grpc(), b"\x12" + varint(len(operation)) + operation) == (3, "etcdserver: key is not provided")


def test_deepest_transaction(site):
    node, = site.cluster(1)
    assert transact(node.grpc(), nested_transactions(128)).count(b"\x0a\x00\x10\x01") == 128, "nested transactions that succeeded"
    assert refusal(transact, node.grpc(), nested_transactions(129))[0] == 3


def test_settings_flood(site):
    """Each change of the initial window visits all streams."""
    node, = site.cluster(1, "requirepass secret")
    head = hpack.Encoder().encode([(":method", "POST"), (":scheme", "http"), (":path", "/v3/auth/authenticate")])
    link = site.closing(socket.create_connection(("127.0.0.1", node.etcd), TIMEOUT))

    def survives(frames):
        received = b""
        with contextlib.suppress(ConnectionError):
            link.sendall(frames + frame(PING, 0, 0, b"is alive"))
            while b"is alive" not in received and (part := link.recv(65536)):
                received += part
        return b"is alive" in received
    change = struct.pack(">HIHI", 4, 100, 4, 101)
    assert survives(PREFACE + frame(SETTINGS, 0, 0))
    assert survives(frame(SETTINGS, ACKNOWLEDGED, 0) + b"".join(frame(HEADERS, END_HEADERS, stream, head) for stream in range(1, 200, 2)))
    assert survives(frame(SETTINGS, 0, 0, change))
    assert not survives(frame(SETTINGS, 0, 0, change * 1000))
    node.grpc().login("default", "secret").put("served")


def test_reads_of_own_changes(site):
    """The limit of a transaction's reply must count what only its earlier operations bring into view."""
    client = site.cluster(1)[0].grpc()
    large = b"x" * 2 ** 20
    client.put("k/small")
    revision = client.put("k/vast", large)
    reads = [{"request_txn": {"success": [{"request_range": prefix("k/") | {"limit": 1}}] * 100}}] * 3
    for change in {"request_put": {"key": b"k/new", "value": large}}, {"request_delete_range": {"key": b"k/small"}}:
        assert refusal(lambda: client.call("Txn", success=[change, *reads]).succeeded)[0] == 8
    assert client.revision() == revision


def test_keep_alives_while_writes_are_paused(site):
    node, = site.cluster(1)
    client = node.grpc()
    lease = client.grant(4)
    client.put("held", "yes", lease=lease)
    renewals = client.stream("LeaseKeepAlive")
    with repeating(lambda: renewals.send(ID=lease), 0.2):
        node.client().ok("CLIENT", "PAUSE", 5000, "WRITE")
        time.sleep(5)
        assert client.get("held") == b"yes"


def test_watch_from_the_revision_of_a_list(site):
    """Patroni watches from that very revision, so it must not count as compacted when the contents were replaced (patroni#3396)."""
    node, = site.cluster(1)
    client, admin = node.grpc(), node.client()

    def check(earlier):
        assert earlier.next().compact_revision, "an earlier watcher goes on"
        watch = client.watch("key", start_revision=client.revision())
        revision = client.put("key")
        assert watch.events(1)[0].kv.mod_revision == revision
        return watch
    watch = client.watch("key")
    for step in ["BEGIN"], ["LOAD", "key", "", 2, 2, 1, 0], ["END", 2]:
        admin("SKEIN.ETCD", "IMPORT", "default", 1, *step)
    watch = check(watch)
    admin("SKEIN.ETCD", "DROP", "default", client.revision())
    check(watch)
