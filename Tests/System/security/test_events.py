"""Events on a cluster that is set up by the production checklist."""

import json
import socket

from ..harness import TOOL, run, wait
from ..harness.resp import encoded
from .production import Production


def test_encrypted_history(site):
    cluster = Production(site, 1)
    node, marker = cluster.members[0], "user-41c9e07a"
    cluster.client()("ACL", "SETUSER", marker, "on", ">p", "+@all", "-@admin")
    assert "NOPERM" in str(cluster.client(node, marker, "p")("SKEIN.ASK", "ALL", "SKEIN.EVENTS"))
    node.stop()
    with open(node.dir + "/history", "rb") as file:
        assert marker.encode() not in file.read()
    cluster.start()
    for login in "password", "certificate":
        report = json.loads(run(TOOL, "events", "-o", "json", "--kind", "users-changed", *cluster.options(login)))
        assert [[event["fields"][name] for name in ("user", "arguments")] for event in report["events"]] == [["admin", marker]]


def test_revoked_user(site):
    """Also on an open connection, and through the other nodes."""
    members = site.cluster(3)
    admin = members[0].client()
    wait(lambda: admin("ACL", "SETUSER", "viewer", "on", ">p", "+skein.events") == b"+OK", "the user exists")
    viewer = members[0].client("viewer", "p")
    requests = ["SKEIN.EVENTS"], ["SKEIN.ASK", "ALL", "SKEIN.EVENTS"]
    for request in requests:
        wait(lambda: "users-changed" in str(viewer(*request)), "the user sees events")
    admin.ok("ACL", "SETUSER", "viewer", "-skein.events")
    for request in requests:
        assert viewer(*request).startswith(b"-NOPERM")


def test_floods_hide_no_flush(site):
    node, = site.cluster(1, "requirepass secret")
    admin = node.client("secret")
    admin.ok("ACL", "SETUSER", "weak", "on", ">x", "+@all", "-@admin", "-@dangerous")
    weak = node.client("weak", "x")
    for _ in range(3):
        for _ in range(600):
            with socket.create_connection(("127.0.0.1", node.port)) as anonymous:
                anonymous.sendall(b"POST / HTTP/1.1\r\n")
        weak.send(encoded("SCRIPT", "FLUSH") * 600)
        assert {weak.reply() for _ in range(600)} == {b"+OK"}
        admin.ok("FLUSHALL")
    weak.send(encoded("SCRIPT", "FLUSH") * 1000)
    assert {weak.reply() for _ in range(1000)} == {b"+OK"}
    assert str(admin("SKEIN.EVENTS")).count("command=flushall") == 3, "events"
    assert "flush-requested" in run(TOOL, "events", "--kind", "flush", "-p", node.port, "-a", "secret"), "a mistyped kind"
    node.stop()
    assert node.log().count("command=flushall") == 3, "lines of the log"
    assert 0 < node.log().count("client-closed") <= 400


def test_mistyped_passwords(site):
    node, = site.cluster(1, "slowlog-log-slower-than 0", "audit-log-file " + site.path("audit.jsonl"))
    client = node.client()
    for words in ["ACL", "SETUSER", ">hunter2", "on"], ["ACL", "DELUSER", "bob", ">hunter2"], ["ACL", "SETUSER", "bob on >hunter2"], ["AUTH hunter2"]:
        client(*words)
    shown = str([client("SKEIN.EVENTS"), client("SLOWLOG", "GET", 100)])
    node.stop()
    with open(site.path("audit.jsonl")) as audit:
        for text in shown, node.log(), audit.read():
            assert "deluser" in text.lower() and "hunter2" not in text, text


def test_damaged_history(site):
    node, = site.cluster(1)
    client = node.client()
    for _ in range(200):
        client.ok("CONFIG", "SET", "maxclients", 500)
    node.stop()
    with open(node.dir + "/history", "rb+") as file:
        file.seek(20)
        file.write(b"\xff")
    node.start().ready().logs("history-damaged")
    assert len(node.client()("SKEIN.EVENTS")[1]) > 140
