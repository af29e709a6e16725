"""Users and tenants cannot reach each other's keys. Tokens, certificates, and what a revocation ends."""

import time

from ..harness import background, run, wait
from .client import EVERYTHING, TIMEOUT, Refused, prefix, refusal
from .support import DENIED

NO_LOGIN = 3, "etcdserver: user name is empty"
WRONG_PASSWORD = 3, "etcdserver: authentication failed, invalid user ID or password"
INVALID_TOKEN = 16, "etcdserver: invalid auth token"
SECURED = "requirepass secret", "auth-delay 0"


def set_user(node, name, *rules):
    """Its password is its name."""
    node.client("secret").ok("ACL", "SETUSER", name, "reset", "on", ">" + name, "+skein.etcd", "-@admin", *rules)


def expect_end(stream):
    """The stream, or its only watcher, must end for lack of rights, and reveal nothing before."""
    try:
        response = stream.next()
        assert getattr(response, "canceled", False) and not response.events, response
    except Refused as error:
        assert (error.code, error.text) in (DENIED, INVALID_TOKEN, NO_LOGIN), error


def forbidden(lease):
    """Requests that are beyond a user who owns own/, reads read/ and writes write/. The lease holds the key `secret`."""
    secret = {"key": b"secret"}
    spans = [secret, EVERYTHING, {"key": b"own/", "range_end": b"\0"}, {"key": b"own/", "range_end": b"own0\0"},
             {"key": b"own", "range_end": b"own0"}, {"key": b"own/", "range_end": b"read0"}, {"key": b"own*"}]
    unreadable = spans + [{"key": b"write/key"}]
    operations = [("Range", "request_range", span | extra) for span in unreadable for extra in ({}, {"count_only": True, "serializable": True})]
    operations += [("DeleteRange", "request_delete_range", span) for span in spans + [prefix("read/"), prefix("write/k") | {"prev_kv": True}]]
    operations += [("Put", "request_put", fields) for fields in (
        secret, {"key": b"read/key"}, {"key": b"write/key", "prev_kv": True}, {"key": b"own/key", "lease": lease})]
    operations += [("Txn", "request_txn", {"compare": [span]}) for span in unreadable]
    for name, kind, fields in operations:
        yield name, fields
        yield "Txn", {"success": [{"request_put": {"key": b"write/-trace"}}, {"request_txn": {"success": [{kind: fields}]}}]}
        if "lease" not in fields:
            yield "Txn", {"failure": [{"request_txn": {"failure": [{kind: fields}]}}]}
    yield from [("LeaseRevoke", {"ID": lease}), ("LeaseTimeToLive", {"ID": lease, "keys": True}), ("LeaseLeases", {}), ("Compact", {"revision": 2}),
                ("HashKV", {}), ("Alarm", {"action": "ACTIVATE", "alarm": "NOSPACE"}), ("MoveLeader", {"targetID": 1}), ("Unlock", secret),
                ("Lock", {"name": b"own/lock", "lease": lease}), ("Campaign", {"name": b"secret", "lease": lease}), ("Leader", {"name": b"secret"}),
                ("Resign", {"leader": secret | {"name": b"own/vote", "rev": 2}}), ("Proclaim", {"leader": secret | {"name": b"own/vote", "rev": 2}})]


def test_users(site):
    audit = site.path("audit.jsonl")
    node, = site.cluster(1, *SECURED, "audit-log-file " + audit)
    set_user(node, "app", "~etcd:default:own/*", "%R~etcd:default:read/*", "%W~etcd:default:write/*")
    admin = node.grpc().login("default", "secret")
    lease = admin.grant(600)
    for key in "secret", "read/key", "write/key":
        admin.put(key, "classified", lease=lease * (key == "secret"))
    # The feed that the front end shares between watchers now has all keys.
    admin.watch(**EVERYTHING)
    before = admin.revision()
    for client, expected in (node.grpc(), NO_LOGIN), (node.grpc().login("app", "app"), DENIED), (node.json().login("app", "app"), DENIED):
        for name, fields in forbidden(lease):
            assert refusal(client.call, name, **fields) == expected, (name, fields)
        for span in {"key": b"secret"}, EVERYTHING, prefix("write/"), {"key": b"own/", "range_end": b"\0"}, {"range_end": b"own0"}:
            expect_end(client.stream("Watch", create_request=span | {"start_revision": 1}))
        for name, fields in ("LeaseKeepAlive", {"ID": lease}), ("Snapshot", {}), ("Observe", {"name": b"secret"}):
            expect_end(client.stream(name, **fields))
    assert admin.revision() == before

    stream, own = client.watch(**prefix("own/")), client.grant(600)
    admin.put("secret")
    client.put("write/key")
    client.put("own/key", client.get("read/key"), lease=own, prev_kv=True)
    assert client.stream("LeaseKeepAlive", ID=own).next().TTL == 600
    client.call("LeaseRevoke", ID=own)
    assert [(event.kv.key, event.kv.value) for event in stream.events(2)] == [(b"own/key", b"classified"), (b"own/key", b"")]
    wait(lambda: all('"event":"%s","user":"app"' % event in run("cat", audit) for event in ("login", "denied")), "the audit log has the user")
    assert not any(text in run("cat", audit) + node.log() for text in ("classified", client.token))


def test_tenants(site):
    """One tenant's name is a prefix of the other's."""
    node, = site.cluster(1, *SECURED, "etcd-tenant a {etcd2}", "etcd-tenant ab {etcd3}")
    for name in "a", "ab":
        set_user(node, name, "~etcd:%s:*" % name)
    one, other = (node.serves_etcd(port).grpc(port).login(name, name) for name, port in (("a", node.etcd2), ("ab", node.etcd3)))
    stream = other.watch(**EVERYTHING)
    for name, client in ("a", one), ("ab", other):
        assert client.put("key", name, lease=client.grant(600, ID=7)) == 2
    one.call("LeaseRevoke", ID=7)
    one.call("Compact", revision=3)
    intruder = node.grpc(node.etcd3)
    intruder.token = one.token
    for name, fields in [*forbidden(7), ("LeaseGrant", {"TTL": 5}), ("LeaseTimeToLive", {"ID": 7})]:
        assert refusal(intruder.call, name, **fields) == DENIED, (name, fields)
    expect_end(intruder.stream("Watch", create_request=EVERYTHING))
    assert node.client("a", "a")("SKEIN.ETCD", "EVENTS", "ab", 1, 0, "")[:7] == b"-NOPERM"
    redis = node.client("secret")
    assert redis("DBSIZE") == b":0"
    redis.ok("FLUSHALL")
    assert other.contents(revision=2) == {b"key": (b"ab", 2, 2, 1, 7)}
    other.put("last", "end")
    assert [event.kv.value for event in stream.events(2)] == [b"ab", b"end"]


def test_tokens(site):
    members = site.cluster(3, *SECURED)
    node = members[0]
    set_user(node, "app", "~etcd:default:*")
    for login in ("app", "wrong"), ("app", ""), ("nobody", "app"):
        assert refusal(node.grpc().login, *login) == WRONG_PASSWORD
    token = node.json().login("app", "app").token
    node.kill()
    node.restart()
    for client in [connect() for each in members for connect in (each.json, each.grpc)]:
        client.token = token
        client.put("key")
        # A login belongs to the request, not to its connection.
        client.token = None
        assert refusal(client.get, "key") == NO_LOGIN
    foreign, = site.cluster(1, *SECURED)
    set_user(foreign, "app", "~etcd:default:*")
    changed = [token[:at] + ("1" if token[at] != "1" else "2") + token[at + 1:] for at in range(0, len(token) - 2, 5)]
    for client.token in *changed, token[:-4], token + "00", "app", foreign.grpc().login("app", "app").token:
        assert refusal(client.get, "key") == INVALID_TOKEN, client.token


def test_certificates(site):
    authority = site.authority()
    node, = site.cluster(1, *SECURED, "tls-auth-clients-user cn", authority=authority, user="app")
    set_user(node, "app", "~etcd:default:own/*")
    for client in node.grpc(), node.json():
        client.put("own/key")
        assert refusal(client.put, "other") == DENIED
        client.login("default", "secret").put("other")
    for certificate in (), site.authority("foreign").issue("app"), authority.issue("app", expired=True), authority.issue("nobody"):
        refusal(node.grpc(certificate=certificate).get, "own/key")
    refusal(lambda: node.grpc(certificate=()).login("app", "app").get("own/key"))
    assert refusal(node.grpc(authority=None).get, "own/key")[0] == 14
    client = node.grpc()
    stream = client.watch("own/key")
    node.client("secret").ok("ACL", "SETUSER", "app", "off")
    expect_end(stream)
    refusal(client.get, "own/key")


def test_revocation(site):
    """Each kind of revocation, given on another node, ends open streams: a busy watch, a quiet one, an observer and a waiter."""
    first, node, _ = site.cluster(3, *SECURED)
    admin, slowest = node.grpc().login("default", "secret"), 0
    witness = admin.watch("key")
    admin.call("Campaign", name=b"vote", lease=admin.grant(600))
    changes = ["SETUSER %s off", "SETUSER %s resetkeys ~etcd:default:other", "SETUSER %s -skein.etcd", "SETUSER %s resetpass >new", "DELUSER %s"]
    for number, change in enumerate(changes):
        name = "user%d" % number
        set_user(node, name, "~etcd:default:*")
        client, lease = node.grpc().login(name, name), admin.grant(600)
        streams = [client.watch("key"), node.json().login(name, name).watch("quiet"), client.stream("Observe", name=b"vote")]
        keeper = client.stream("LeaseKeepAlive", ID=lease)
        waiter = background(client.call, "Lock", name=b"vote", lease=lease)
        wait(lambda: admin.get("vote/%x" % lease) is not None, "the user waits for the lock")
        admin.put("key")
        for stream in streams[0], streams[2], keeper, witness:
            stream.next()
        first.client("secret")("ACL", *(change % name).split())
        begun = time.monotonic()
        for stream in streams:
            expect_end(stream)
        slowest = max(slowest, time.monotonic() - begun)
        assert {refusal(client.get, "key"), refusal(waiter.result, TIMEOUT)} <= {DENIED, INVALID_TOKEN}, change
        keeper.send(ID=lease)
        expect_end(keeper)
    assert slowest < site.size(10, 1.5), slowest
    print("the streams ended within %.2f s" % slowest)


def test_callers_do_not_inherit_the_certificate_of_the_node(site):
    authority = site.authority()
    node = site.node("n1", *SECURED, *authority.directives(), "port 0", "tls-port {tls}", "tls-auth-clients yes", "tls-auth-clients-user cn")
    path = next(line.split()[1] for line in node.lines if line.startswith("tls-cert-file"))
    name = run("openssl", "x509", "-noout", "-subject", "-in", path).split("=")[-1].strip()
    node.lines.append("user %s on ~* +@all" % name)
    node.start()
    wait(lambda: node.grpc().login("default", "secret").put("key", "secret"), "the front end serves")
    for client in node.grpc(), node.json():
        assert refusal(client.get, "key") == NO_LOGIN
