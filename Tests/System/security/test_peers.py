"""Who may use the cluster port."""

import hmac
import shutil
import socket
import time

from ..harness import TOOL, run, wait
from ..harness.resp import log_in
from .support import Load, fields


def identities(node, *login):
    return sorted((fields(line)["name"], fields(line)["id"]) for line in node.client(*login)("SKEIN.NODES")[1])


def take_a_place(site, *lines):
    """A node with a stopped member's name and no password, at another port. It is the one that dials the others."""
    members = site.cluster(3, "requirepass secret", *lines)
    members[2].client("secret").ok("SET", "key", "value")
    before = identities(members[2], "secret")
    members[0].kill()
    impostor = site.node("n1", "request-timeout 500")
    impostor.lines.append(members[0].lines[-1].replace(str(members[0].peer_port), str(impostor.peer_port)))
    impostor.start()
    wait(lambda: impostor.client()("PING"), "the impostor runs")
    for _ in range(6):
        time.sleep(0.5)
        assert impostor.client()("SET", "key", "stolen")[:1] == b"-"
        assert impostor.client()("GET", "key")[:1] == b"-"
    assert identities(members[2], "secret") == before
    assert members[0].start().ready().client("secret")("GET", "key") == b"$value"
    return members


def test_impostor_without_a_secret(site):
    take_a_place(site)


def test_impostor(site):
    take_a_place(site, "cluster-secret-file " + site.secret())[2].logs("peer-not-authenticated", "neither cluster-secret-file")


def test_copy_of_a_running_member(site):
    members = site.cluster(3)
    members[0].client().ok("SET", "key", "value")
    members[0].stop()
    copy = site.node("n1")
    copy.lines.append(members[0].lines[-1].replace(str(members[0].peer_port), str(copy.peer_port)))
    shutil.copytree(members[0].dir, copy.dir)
    members[0].start().ready()
    with Load(*[node.client for node in members]):
        copy.start()
        time.sleep(4)
    assert copy.process.poll() is not None or copy.client()("SKEIN.READY") != b"+OK"


def test_replayed_hello(site):
    """The same bytes are answered as long as the nodes have no secret, so they are a valid hello."""
    members = site.cluster(3)
    members[2].kill()
    with socket.create_server(("127.0.0.1", members[2].peer_port)) as listener:
        listener.settimeout(20)
        recorded = b""
        while not recorded.startswith(b"SKEINPR1"):
            with listener.accept()[0] as link:
                time.sleep(0.2)
                recorded = link.recv(1 << 16)
    assert any(len(log_in(node.peer_port).raw(recorded)) > 50 for node in members[:2])
    secret = site.secret()
    for node in members[:2]:
        node.stop()
    for node in members:
        node.lines.append("cluster-secret-file " + secret)
        node.start()
    for node in members:
        assert log_in(node.ready().peer_port).raw(recorded, 3) == b" [closed]"
        # With the greeting of a node that has a secret, it gets a TLS alert at most.
        reply = log_in(node.peer_port).raw(b"skein" + recorded[5:], 3)
        assert reply.endswith(b"[closed]") and len(reply) < 20, reply


def test_open_port_is_refused(site):
    node = site.members(3, "bind *")[0]
    assert "cluster-secret-file" in node.refusal()
    node.lines.append("cluster-insecure yes")
    node.start().logs("cluster-insecure yes")
    alone = site.node("alone", "bind *").start().ready()
    assert b"cluster-secret-file" in alone.client()("SKEIN.MEET", "127.0.0.1", node.port)
    assert not accepts(alone.peer_port)
    assert "64 hexadecimal digits" in site.node("weak", "cluster-secret-file " + site.file("weak", "hunter2\n")).refusal()


def accepts(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def refuse_third(site, lines, odd_lines, its_reason, their_reason):
    members = site.cluster(3, *lines)
    members[2].stop()
    members[2].lines += odd_lines
    members[2].start().logs("peer-", its_reason)
    members[0].logs("peer-", their_reason)
    members[0].client().ok("SET", "key", "value")
    assert members[2].client()("SKEIN.READY") != b"+OK"


def test_wrong_secret(site):
    refuse_third(site, ["cluster-secret-file " + site.secret()], ["cluster-secret-file " + site.secret("other")], "secret", "secret")


def test_expired_certificate(site):
    authority = site.authority()
    refuse_third(site, ["tls-cluster yes", *authority.directives("tls-cluster")],
                 authority.directives("tls-cluster", expired=True), "expired", "expired")


def test_foreign_certificate(site):
    authority = site.authority()
    refuse_third(site, ["tls-cluster yes", *authority.directives("tls-cluster")],
                 site.authority("other").directives("tls-cluster")[:2], "unknown ca", "issuer")


def test_secret_is_the_join_token(site):
    line = "cluster-secret-file " + site.secret()
    members = site.cluster(3, line, "requirepass secret")
    members[0].client("secret").ok("SET", "key", "value")
    join = "join 127.0.0.1:%d" % members[0].port
    site.node("n5", join, "cluster-secret-file " + site.secret("other")).start().logs("does not accept this node's cluster secret")
    new = site.node("n4", join, line).start().ready()
    assert new.client()("GET", "key")[:7] == b"-NOAUTH"
    assert new.client("secret")("GET", "key") == b"$value"


def reload_each(members, change):
    """Changes the files of one node after the other, and waits until it has read them."""
    for node in members:
        count = node.log().count("credentials-reloaded")
        change(node)
        wait(lambda: node.log().count("credentials-reloaded") > count, node.name + " reloads")


def test_secret_rotation(site):
    source = site.secret()
    old = shutil.copy(source, site.path("old"))
    members = site.members(3, "initial-groups 4", "cluster-secret-file {dir}.secret")
    for node in members:
        shutil.copy(source, node.dir + ".secret")
        node.start()
    with Load(*[node.ready().client for node in members]) as load:
        for step in "add", "promote", "retire":
            run(TOOL, "secret", step, source)
            with open(source) as file:
                text = file.read()
            reload_each(members, lambda node: site.file(node.dir + ".secret", text))
        time.sleep(2)
    members[2].stop()
    members[2].start("--cluster-secret-file", old).logs("peer-", "secret")
    members[2].stop()
    members[2].start().ready()
    print("%d commands" % load.count)


def test_operator_login(site):
    """It depends on the cluster secret alone, and ends with it."""
    def derived(purpose, key):
        return hmac.new(bytes.fromhex(key), purpose + b"\0", "sha256").hexdigest()

    def load(*keys):
        reload_each([node], lambda _: site.file("secret", "\n".join(keys)))
        client = node.client("skein operator", derived(b"operator token", keys[0]))
        assert fields(client("SKEIN.STATUS")[1][0])["secrets"][1:].decode() == ",".join(derived(b"fingerprint", key)[:16] for key in keys)
        return client
    old, new = "01" * 32, "02" * 32
    path, audit = site.file("secret", old), site.path("audit")
    node, = site.cluster(1, "cluster-secret-file " + path, "audit-log-file " + audit)
    for wrong in "", old, derived(b"join token", old), derived(b"operator token", new):
        assert node.client()("AUTH", "skein operator", wrong)[:10] == b"-WRONGPASS"
    first, second = load(old, new), load(new, old)
    first("CONFIG", "GET", "timeout")
    first.ok("ACL", "SETUSER", "default", "off")
    assert first("GET", "key")[:7] == b"-NOPERM"
    wait(lambda: "setuser" in run("cat", audit).lower(), "the change is audited")
    assert ("timeout" in run("cat", audit)) is False
    load(new)
    assert first.is_closed(3) is True
    assert second("PING") == b"+PONG"
    run("env", "SKEIN_CLUSTER_SECRET_FILE=" + path, TOOL, "config", "set", "timeout", "5", "--port", str(node.port))


def test_certificate_rotation(site):
    """To another CA, for peers and clients at once."""
    old, new = site.authority("old"), site.authority("new")
    members = site.members(3, "initial-groups 4", "tls-cluster yes", "tls-port {tls}", "tls-auth-clients no",
                           "tls-cert-file {dir}.pem", "tls-key-file {dir}.pem", "tls-ca-cert-file {dir}.ca")

    def install(node, suffix, *paths):
        site.file(node.dir + suffix, run("cat", *paths))
    for node in members:
        install(node, ".pem", *old.issue(node.name))
        install(node, ".ca", old.file)
        node.start()
    both = old.context()
    both.load_verify_locations(new.file)
    with Load(*[lambda node=node.ready(): log_in(node.tls, tls=both) for node in members]) as load:
        reload_each(members, lambda node: install(node, ".ca", old.file, new.file))
        reload_each(members, lambda node: install(node, ".pem", *new.issue(node.name)))
        reload_each(members, lambda node: install(node, ".ca", new.file))
        site.file(members[0].dir + ".pem", "half written")
        members[0].logs("credentials-not-reloaded")
        time.sleep(1)
    for node in members:
        assert log_in(node.tls, tls=new.context())("PING") == b"+PONG"
    print("%d commands" % load.count)
