"""The audit log."""

import json
import os
import signal

from ..resp import encoded
from .support import same, trial, wait


def lines(path):
    with open(path) as file:
        return [json.loads(line) for line in file if line.endswith("\n")]


@trial
def events(site):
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
    same([(line["event"], line["user"], line["result"].split()[0], line.get("command") or line.get("object")) for line in found], [
        ("login", "default", "ok", None), ("admin", "default", "ok", "acl|setuser"), ("denied", "", "no", "get"),
        ("login", "app", "refused", None), ("login", "app", "ok", None), ("command", "app", "accepted", "set"),
        ("denied", "app", "key", "other"), ("denied", "app", "key", "other"), ("admin", "default", "error", "config|set"),
        ("admin", "default", "accepted", "flushall")])
    same(found[5]["keys"], ['app:"\n\xff'])
    same(found[5]["addr"], "127.0.0.1:%d" % app.socket.getsockname()[1])
    assert "swordfish" not in repr(found) and "classified" not in repr(found), found
    os.rename(path, path + ".1")
    node.process.send_signal(signal.SIGHUP)
    wait(lambda: os.path.exists(path), "the file is reopened")
    admin.ok("SET", "last", "1")
    node.stop()
    same([line["keys"] for line in lines(path)], [["last"]])


@trial
def no_line_is_lost_silently(site):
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
    return "%d lines written, %d reported as lost" % (written, lost)
