"""The audit log."""

import itertools
import json
import os
import signal
import socket
import struct
import subprocess
import time

from ..harness import SERVER, nodes, wait
from ..harness.resp import encoded


def lines(path):
    with open(path) as file:
        return [json.loads(line) for line in file if line.endswith("\n")]


def test_events(site):
    path = site.path("audit.jsonl")
    node, = site.cluster(1, "requirepass swordfish", "audit-log-file " + path, "audit-commands write")
    admin, app = node.client("swordfish"), node.client()
    admin.ok("ACL", "SETUSER", "app", "on", ">swordfish2", "~app:*", "+@all", "-@admin")
    app("GET", "key")
    app("AUTH", "app", "swordfish3")
    app.ok("AUTH", "app", "swordfish2")
    app.ok("SET", b'app:"\n\xff', "classified")
    app("GET", "app:key")
    app("GET", "other")
    app("EVAL", "return redis.call('get', 'other')", 0)
    admin("CONFIG", "SET", "maxclients", "none")
    admin.ok("FLUSHALL")
    wait(lambda: lines(path)[-1:] and lines(path)[-1].get("command") == "flushall", "the lines are written")
    found = lines(path)
    assert [(line["event"], line["user"], line["result"].split()[0], line.get("command") or line.get("object")) for line in found] == [
        ("login", "default", "ok", None), ("admin", "default", "accepted", "acl|setuser"),
        ("admin", "default", "ok", "acl|setuser"), ("denied", "", "no", "get"),
        ("login", "app", "refused", None), ("login", "app", "ok", None), ("command", "app", "accepted", "set"),
        ("denied", "app", "key", "other"), ("denied", "app", "key", "other"), ("admin", "default", "error", "config|set"),
        ("admin", "default", "accepted", "flushall")]
    assert found[6]["keys"] == ['app:"\n\xff']
    assert found[6]["addr"] == "127.0.0.1:%d" % app.socket.getsockname()[1]
    assert "swordfish" not in repr(found) and "classified" not in repr(found), found
    os.rename(path, path + ".1")
    node.process.send_signal(signal.SIGHUP)
    wait(lambda: os.path.exists(path), "the file is reopened")
    admin.ok("SET", "last", "1")
    node.stop()
    assert [line["keys"] for line in lines(path)] == [["last"]]


def test_rotation_while_the_node_starts(site):
    """logrotate does not wait for the end of a recovery. Here the node is still reading its configuration."""
    path = site.path("audit.jsonl")
    node = site.node("n1", "audit-log-file " + path)
    node.write()
    with open(node.dir + ".log", "w") as log, open(node.file, "rb") as file:
        node.process = nodes.spawn(site.cleanup, SERVER, "-", stdin=subprocess.PIPE, stdout=log, stderr=log)
        # More than a pipe holds, so the node is running when this returns.
        node.process.stdin.write(file.read() + b"# filler\n" * 20000)
    node.process.send_signal(signal.SIGHUP)
    node.process.stdin.close()
    wait(lambda: node.process.poll() is not None or node.client()("PING"), "it serves or ends")
    assert node.process.poll() is None
    os.rename(path, path + ".1")
    node.process.send_signal(signal.SIGHUP)
    wait(lambda: os.path.exists(path), "the file is reopened")


def test_no_way_around(site):
    path = site.path("audit.jsonl")
    node, = site.cluster(1, "audit-log-file " + path)
    client = node.client()
    # A reset that comes too early takes the command with it.
    for number in itertools.takewhile(lambda _: len(client("ACL", "USERS")[1]) < 5, range(200)):
        hasty = node.client()
        hasty.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        hasty.send(encoded("ACL", "SETUSER", "hasty%d" % number))
        time.sleep(number / 5000)
        hasty.close()
    client("ACL", "SETUSER", "typo", "on >swordfish")
    client.ok("ACL", "SETUSER", "padded", *["off"] * 500, "(%s+@all)" % ("-get " * 500))
    client.ok("EVAL", "return redis.call('flushall')", 0)
    users = [name[1:].decode() for name in client("ACL", "USERS")[1] if name != b"$default"]
    node.stop()
    text = repr(lines(path))
    assert len(users) > 2 and all(word in text for word in [*users, "+@all)", "flushall"]) and "swordfish" not in text, (users, text)


def test_no_line_is_lost_silently(site):
    """The log is a pipe that nobody reads until it has overflowed."""
    path, total = site.path("audit.pipe"), 90_000
    os.mkfifo(path)
    descriptor = os.open(path, os.O_RDONLY | os.O_NONBLOCK)
    node, = site.cluster(1, "audit-log-file " + path, "audit-commands read")
    client = node.client()
    for _ in range(total // 1000):
        client.send(encoded("GET", "k" * 200) * 1000)
        for _ in range(1000):
            client.reply()
    node.logs("audit-log-stuck")
    wait(lambda: b"audit_lines_lost:0" not in client("INFO", "stats"), "INFO counts the loss")
    os.set_blocking(descriptor, True)
    written = lost = 0
    with open(descriptor) as pipe:
        while written + lost < total:
            line = json.loads(pipe.readline())
            written, lost = written + (line["event"] == "command"), lost + line.get("lines", 0)
        node.logs("audit-lines-lost")
    assert lost > 0 and written + lost == total, (written, lost)
    print("%d lines written, %d reported as lost" % (written, lost))


def test_floods_are_summarized(site):
    path = site.path("audit.jsonl")
    node, = site.cluster(1, "requirepass secret", "audit-log-file " + path, "audit-commands connection", "auth-delay 0", "auth-timeout 3600")
    client, pings, addresses = node.client(), 20_000, 300

    def count(event):
        return sum(line.get("count", 1) for line in lines(path) if line["event"] == event and line["result"] != "ok")
    for _ in range(pings // 200):
        client.send(b"PING\r\n" * 200)
        for _ in range(200):
            client.reply()
    wait(lambda: count("denied") == pings, "every refusal is counted", 40)
    for number in range(addresses):
        with socket.create_connection(("127.0.0.1", node.port), source_address=("127.0.%d.%d" % (1 + number // 200, 1 + number % 200), 0)) as other:
            other.sendall(encoded("AUTH", "\1" * 200 + str(number), "guess") + encoded("SENTINEL", "MASTER", "x" * 200) + b"QUIT\r\n")
            while other.recv(1000):
                pass
    node.client("secret").ok("FLUSHALL")
    node.stop()
    assert (count("denied"), count("login"), count("admin")) == (pings, addresses, addresses + 1)
    assert os.path.getsize(path) < 80_000, os.path.getsize(path)
    assert any(line.get("command") == "flushall" for line in lines(path))
    print("%d bytes" % os.path.getsize(path))


def test_floods_of_a_user_without_a_password(site):
    path = site.path("audit.jsonl")
    node, = site.cluster(1, "audit-log-file " + path)
    client = node.client()
    client.ok("ACL", "SETUSER", "default", "-@all", "+ping")
    for _ in range(10):
        client.send((encoded("GET", "key") + encoded("AUTH", "default", "x") + encoded("SKEIN.PROXY", "guess", "USERS")) * 100)
        for _ in range(300):
            client.reply()
    node.stop()
    counts = {result: sum(line.get("count", 1) for line in lines(path) if (line["event"], line["result"]) == result)
              for result in [("denied", "command"), ("login", "ok"), ("denied", "gateway secret")]}
    assert list(counts.values()) == [1000] * 3, counts
    assert os.path.getsize(path) < 20_000, os.path.getsize(path)
