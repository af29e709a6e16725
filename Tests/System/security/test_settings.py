"""Cluster-wide directives and users: they reach every node, and outlive restarts and old files."""

import concurrent.futures
import json
import shutil
import signal
import time

import pytest

from ..harness import TOOL, run, wait
from ..harness.resp import is_error, log_in
from .production import printed
from .support import NOAUTH, fields


def value(client, name):
    return fields(client("CONFIG", "GET", name))[name][1:].decode()


def test_old_file_opens_nothing(site):
    """n2 knew the password before it stopped; n3 was down when it was set."""
    members = site.cluster(3)
    members[0].client().ok("SET", "key", "value")
    members[2].kill()
    for node in members[:2]:
        client = node.client()
        client("AUTH", "secret")
        client.ok("CONFIG", "SET", "requirepass", "secret")
    members[1].kill()
    for node in members[1:]:
        node.start()
        early = wait(node.client, node.name + " listens")
        assert early("GET", "key") == NOAUTH, node.name
        assert node.ready().client("secret")("GET", "key") == b"$value"
        node.logs("setting-differs", "requirepass")


@pytest.mark.parametrize("user, line", [("shop", "user shop on >OLD_PASSWORD ~* +@all"), ("default", "requirepass OLD_PASSWORD")],
                         ids=["user", "requirepass"])
def test_password_rotation(site, user, line):
    """Follows "Rotating a password" in docs/operating/security.md. A restart with the old file does not undo it."""
    add, remove = (block.replace("shop", user).split() for block in printed("operating/security.md", "Users") if "_PASSWORD" in block)
    members = site.cluster(3, line)

    def accepted(node):
        return [password for password in ("OLD_PASSWORD", "NEW_PASSWORD") if not is_error(log_in(node.port)("AUTH", user, password))]

    lasting = log_in(members[0].port, user, "OLD_PASSWORD")
    lasting.ok(*add)
    wait(lambda: all(len(accepted(node)) == 2 for node in members), "all nodes accept both passwords")
    log_in(members[1].port, user, "NEW_PASSWORD").ok(*remove)
    wait(lambda: all(accepted(node) == ["NEW_PASSWORD"] for node in members), "all nodes accept only the new password")
    lasting.ok("SET", "key", "value")
    members[2].kill()
    members[2].start()
    assert accepted(members[2].ready()) == ["NEW_PASSWORD"]


def test_directives_reach_all_nodes(site):
    members = site.cluster(3, "initial-groups 4", "once-timeout 5000")
    wanted = {"hash-max-listpack-entries": "2", "auto-split": "no", "busy-reply-threshold": "77", "notify-keyspace-events": "gK"}
    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(lambda pair: pair[0].client().ok("CONFIG", "SET", *pair[1]), zip(members * 2, wanted.items())))
    for restarts in False, True:
        for node in members:
            assert {name: value(node.ready().client(), name) for name in wanted} == wanted, node.name
            assert value(node.client(), "once-timeout") == "5000"
            # Encodings reach the replicas through each group's log, a moment later.
            client = node.client()
            for key in "abcd":
                wait(lambda: [client("DEL", key), client("HSET", key, 1, 1, 2, 2, 3, 3), client("OBJECT", "ENCODING", key)][-1]
                     == b"$hashtable", "the new limit applies")
        if not restarts:
            for node in members:
                node.kill()
            for node in members:
                node.start()


def test_config_tool_and_rewrite(site):
    members = site.cluster(3, "# a comment", "timeout 5000")
    port = "-p", members[0].port
    assert "no differences" in run(TOOL, "config", "diff", *port)
    members[1].client().ok("CONFIG", "SET", "timeout", "6000")
    assert "timeout: n1=5000, n2=6000, n3=5000" in run(TOOL, "config", "diff", *port, code=1)
    members[0].client().ok("ACL", "SETUSER", "app", "on", ">a b", "~app:*", "(+get ~other:*)", "+set")
    run(TOOL, "config", "set", "--rewrite", *port, "timeout", 7000, "requirepass", 'a "b')
    environment = {"SKEIN_PASSWORD": 'a "b'}
    assert run(TOOL, "config", "get", *port, "timeout", env=environment) == "timeout 7000\n"
    assert "no differences" in run(TOOL, "config", "diff", *port, env=environment)
    users = members[2].client('a "b')("ACL", "LIST")
    members[2].stop()
    assert "# a comment\ntimeout 7000\n" in run("cat", members[2].file)
    client = members[2].start(keep_file=True).ready().client('a "b')
    assert (value(client, "timeout"), client("ACL", "LIST")) == ("7000", users)
    assert "setting-differs" not in members[2].log()


def test_setting_for_all_nodes_lasts(site):
    """n3 is down during the change, and n4 joins after it."""
    members = site.cluster(3, "maxmemory 300mb")
    port = "-p", members[0].port
    members[2].kill()
    assert "gets the value" in run(TOOL, "config", "set", *port, "maxmemory", "200mb", "timeout", 5000, code=1)
    for node in members[:2]:
        node.kill()
    members.append(site.node("n4", "join 127.0.0.1:%d" % members[0].port))
    for node in members:
        node.start()
    for node in members:
        node.ready()
        wait(lambda: value(node.client(), "maxmemory") == str(200 << 20), node.name + " has the stored value")
    members[0].logs("setting-differs", "skein config unset maxmemory")
    assert "maxmemory: the file of n1 differs" in run(TOOL, "config", "diff", *port, code=1)
    assert json.loads(run(TOOL, "config", "get", "-o", "json", *port, "maxmemory"))["settings"][0]["stored"]

    assert "until a restart" in run(TOOL, "config", "set", *port, "--node", "n2", "timeout", 6000)
    run(TOOL, "config", "unset", *port, "maxmemory")
    wanted = [(str(300 << 20), "5000"), (str(300 << 20), "6000"), (str(300 << 20), "5000"), ("0", "5000")]
    wait(lambda: [(value(node.client(), "maxmemory"), value(node.client(), "timeout")) for node in members] == wanted, "the files apply")
    members[1].kill()
    client = members[1].start().ready().client()
    assert (value(client, "maxmemory"), value(client, "timeout")) == wanted[0]
    for name, reason in ("auto-split", "cluster-wide"), ("port", "file"), ("maxmemroy", "Unknown"):
        assert reason in run(TOOL, "config", "unset", *port, name, code=1)


def test_setting_without_majority(site):
    members = site.cluster(3, "request-timeout 1000")
    for node in members[1:]:
        node.kill()
    assert "until a restart" in run(TOOL, "config", "set", "-p", members[0].port, "maxclients", 77, code=1)
    assert value(members[0].client(), "maxclients") == "77"


def test_stored_values_at_a_start(site):
    """A stored value neither keeps a node from starting, nor cancels the version hold of its file."""
    authority = site.authority()
    node = site.node("n1", "tls-port {tls}", "tls-auth-clients no", *authority.directives()).start().ready()
    run(TOOL, "config", "set", "-p", node.port, "tls-auth-clients", "yes", "cluster-version-hold", "no", "timeout", 5000)
    node.stop()
    node.lines = [line for line in node.lines if not line.startswith("tls-ca-cert-file")] + ["cluster-version-hold yes"]
    client = node.start().ready().client()
    node.logs("setting-ignored", "tls-auth-clients", "tls-ca-cert-file")
    assert (value(client, "cluster-version-hold"), value(client, "timeout")) == ("yes", "5000")


def test_restore_leaves_stored_values_behind(site):
    old, new = site.node("n1").start().ready(), site.node("n2")
    old.client().ok("SET", "key", "value")
    run(TOOL, "config", "set", "-p", old.port, "maxclients", 77, "auto-split", "no")
    run(TOOL, "backup", site.path("backups"), "-p", old.port)
    new.write()
    run(TOOL, "restore", site.path("backups"), "--config", new.file)
    client = new.start().ready().client()
    assert (value(client, "maxclients") == "77", value(client, "auto-split")) == (False, "no")


def test_acl_file_and_lockout(site):
    path = site.file("users.acl", "user default off\nuser admin on >first ~* &* +@all\n")
    members = site.cluster(3, "aclfile " + path)
    admin = members[0].client("admin", "first")
    admin.ok("ACL", "SETUSER", "app", "on", ">app", "~*", "+get")
    assert is_error(admin("ACL", "SETUSER", "odd", "(~a) +get)")), "it could not be loaded again"
    admin.ok("ACL", "SAVE")
    text = run("cat", path)
    assert "user app on sanitize-payload #" in text, text
    site.file("users.acl", text + "user broken +nothing\n")
    assert b"broken" in admin("ACL", "LOAD")
    site.file("users.acl", text + "user loaded on >loaded +ping\n")
    admin.ok("ACL", "LOAD")
    assert members[2].client("loaded", "loaded")("PING") == b"+PONG"
    admin.ok("ACL", "SETUSER", "admin", "resetpass", ">forgotten")
    members[1].stop()
    members[1].start("--acl-reset", "yes")
    wait(lambda: members[2].client()("AUTH", "admin", "first") == b"+OK", "the file's users are back")


def test_revocation_within_a_second(site):
    members = site.cluster(3, "initial-groups 4")
    admin = members[0].client()
    for name in "reader", "deleted", "listener", "waiter", "watcher":
        admin.ok("ACL", "SETUSER", name, "on", ">x", "~*", "&*", "+@all")
    far = members[1:]
    readers, deleted, listeners, monitors, queued = (
        [node.client(name, "x") for node in far] for name in ("reader", "deleted", "listener", "watcher", "reader"))
    waiters = [node.client("waiter", "x") for node in far * 2]
    for client in listeners:
        client("SUBSCRIBE", "news")
    for client in monitors:
        client.ok("MONITOR")
    for client in queued:
        client.ok("MULTI")
        client("SET", "key", "late")
    for client, keys in zip(waiters, (b"a", b"a", b"a b c d", b"a b c d")):
        client.send(b"BLPOP %s 0\r\n" % keys)
    time.sleep(0.5)
    started = time.monotonic()
    admin.ok("ACL", "SETUSER", "reader", "resetkeys")
    seconds = time.monotonic() - started
    for client in readers:
        assert client("GET", "key")[:7] == b"-NOPERM"
    for client in queued:
        assert client("EXEC")[1][0].startswith(b"-NOPERM ACLs rules changed")
    assert admin("ACL", "DELUSER", "deleted") == b":1"
    admin.ok("ACL", "SETUSER", "listener", "resetchannels")
    admin.ok("ACL", "SETUSER", "watcher", "-monitor")
    admin.ok("ACL", "SETUSER", "waiter", "resetkeys")
    assert all(client.is_closed() for client in deleted + listeners + monitors)
    for client in waiters:
        assert client.reply()[:7] == b"-NOPERM"
    admin("RPUSH", "a", "job")
    assert (admin("LLEN", "a"), admin("EXISTS", "key")) == (b":1", b":0")
    print("in force on all nodes after %d ms" % (seconds * 1000))


def test_node_that_was_cut_off(site):
    members = site.cluster(3)
    members[0].client().ok("CONFIG", "SET", "acl-max-staleness", 3)
    members[0].client().ok("ACL", "SETUSER", "app", "on", ">x", "~*", "&*", "+@all")
    client, listener = members[2].client("app", "x"), members[2].client("app", "x")
    # Other clients are closed earlier, for the lack of a quorum.
    for each in client, listener:
        each.ok("SKEIN.CONSISTENCY", "EVENTUAL")
    listener("SUBSCRIBE", "news")
    for node in members[:2]:
        node.process.send_signal(signal.SIGSTOP)
    wait(lambda: b"acl-max-staleness" in client("PUBLISH", "news", "x"), "the node distrusts its users")
    assert listener.is_closed()
    members[2].process.send_signal(signal.SIGSTOP)
    for node in members[:2]:
        node.process.send_signal(signal.SIGCONT)
    wait(lambda: members[0].client()("SET", "key", "value") == b"+OK", "the others serve again")
    wait(lambda: members[0].client()("ACL", "SETUSER", "app", "resetkeys") == b"+OK", "the others revoke")
    members[2].process.send_signal(signal.SIGCONT)

    def is_revoked():
        reply = client("GET", "key")
        assert reply[:1] == b"-", "a revoked user has read: %r" % reply
        return b"No permissions to access a key" in reply
    wait(is_revoked, "the node knows")


def test_starting_node_obeys_no_anonymous_client(site):
    """The node was down when the password was set, or has lost its directory. Its peers are stopped at first."""
    members = site.cluster(3, "request-timeout 20000")
    members[0].client().ok("SET", "key", "value")
    for is_emptied in False, True:
        members[2].kill()
        if is_emptied:
            shutil.rmtree(members[2].dir)
        else:
            members[0].client().ok("CONFIG", "SET", "requirepass", "secret")
        for node in members[:2]:
            node.process.send_signal(signal.SIGSTOP)
        members[2].start()
        requests = [b"ACL SETUSER evil on >x ~* +@all", b"CONFIG SET auto-split no", b"CONFIG SET replication-factor 1",
                    b"SKEIN.SNAPSHOT TAKE 1", b"SKEIN.SPLIT 1", b"MULTI\r\nSKEIN.SNAPSHOT TAKE 1\r\nEXEC"]
        clients = [wait(members[2].client, "n3 listens") for _ in requests]
        for client, request in zip(clients, requests):
            client.send(request + b"\r\n")
        time.sleep(0.5)
        for node in members[:2]:
            node.process.send_signal(signal.SIGCONT)
        for client, request in zip(clients, requests):
            reply = [client.reply() for _ in request.split(b"\r\n")][-1]
            assert is_error(reply) or is_emptied and is_error(reply[1][0]), (request, reply)
        admin = members[2].ready().client("secret")
        assert (admin("ACL", "USERS"), value(admin, "auto-split"), value(admin, "replication-factor")) == (("*", [b"$default"]), "yes", "3")


def test_stream_of_changes_does_not_delay_another(site):
    node = site.cluster(3)[0]
    admin, busy = node.client(), node.client()
    busy.send(b"".join(b"ACL SETUSER u%d\r\n" % number for number in range(1000)))
    busy.reply()
    for _ in range(5):
        before = len(admin("ACL", "USERS")[1])
        admin.ok("ACL", "SETUSER", "u0", "on")
        assert len(admin("ACL", "USERS")[1]) - before < 50


def test_deleted_user_cannot_recreate_itself(site):
    members = site.cluster(3)
    admin, rule = members[0].client(), b"ACL SETUSER bad on >x ~* +@all\r\n"
    for requests in rule * 100, b"MULTI\r\n" + rule * 1000 + b"EXEC\r\n":
        admin.send(rule)
        admin.reply()
        clients = [node.client("bad", "x") for node in members]
        for client in clients:
            client.send(requests)
        time.sleep(0.05)
        assert admin("ACL", "DELUSER", "bad") == b":1"
        assert all(client.is_closed(5) for client in clients)
        assert admin("ACL", "USERS") == ("*", [b"$default"])
    for words in ["MULTI"], ["ACL", "SETUSER", "default", "-config"], ["CONFIG", "GET", "requirepass"]:
        admin(*words)
    assert admin("EXEC")[1][1].startswith(b"-NOPERM ACLs rules changed")
