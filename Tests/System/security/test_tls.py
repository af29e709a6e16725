"""TLS for clients."""

import json
import ssl

from ..harness import GONE, ROOT, TOOL, run
from ..harness.marks import slow
from ..harness.resp import log_in
from .support import NOAUTH

REDIS_PY = """
import json, sys, redis
ports, options = json.loads(sys.argv[1])
client = redis.Redis("localhost", ports[0], **options)
large = b"x" * 20_000_000
assert client.set("large", large) and client.get("large") == large
cluster = redis.RedisCluster("localhost", ports[1], **options)
assert all(cluster.set(key, key) and cluster.get(key) == key.encode() for key in "abcdefgh")
sentinel = redis.Sentinel([("localhost", ports[0])], sentinel_kwargs=options, **options)
assert sentinel.master_for("mymaster").get("a") == b"a"
"""


def is_refused(port, context):
    try:
        log_in(port, tls=context)("PING")
    except GONE:
        return True
    return False


@slow
def test_real_clients(site):
    authority = site.authority()
    certificate, key = authority.issue("client")
    context = authority.context(certificate, key)
    members = site.cluster(3, "port 0", "tls-port {tls}", "tls-redirect-port {tls_redirect}", "initial-groups 4",
                           *authority.directives(), tls=context)
    node = members[0]
    for has_certificate in True, False:
        options = ["--tls", "--cacert", authority.file] + ["--cert", certificate, "--key", key] * has_certificate
        assert run("redis-cli", "-p", node.tls, *options, "SET", "key", "value") == "OK\n"
        for name in "abcd":
            assert run("redis-cli", "-c", "-p", node.tls_redirect, *options, "SET", name, "value") == "OK\n"
        output = run("redis-benchmark", "-p", node.tls, *options, "-q", "-n", 4000, "-P", 8, "-t", "set,get")
        assert output.count("requests per second") == 2 and "rror" not in output, output
        run(TOOL, "status", "--wait", "-p", node.tls, *options)
        python = {"ssl": True, "ssl_ca_certs": authority.file, **({"ssl_certfile": certificate, "ssl_keyfile": key} if has_certificate else {})}
        run(ROOT + "/.build/clients/bin/python", "-c", REDIS_PY, json.dumps([[node.tls, node.tls_redirect], python]))
        assert is_refused(node.tls, authority.context()) == has_certificate
        run(TOOL, "config", "set", "-p", node.tls, *options, "tls-auth-clients", "no")


def test_client_certificates(site):
    authority = site.authority()
    node, = site.cluster(1, "tls-port {tls}", *authority.directives(), "tls-auth-clients-user cn", "requirepass secret",
                         "user alice on ~alice:* +@all", "user mallory off ~* +@all")
    alice = log_in(node.tls, tls=authority.context(*authority.issue("alice")))
    assert alice("ACL", "WHOAMI") == b"$alice"
    assert alice("GET", "bob:key")[:7] == b"-NOPERM"
    for name in "mallory", "unknown":
        assert log_in(node.tls, tls=authority.context(*authority.issue(name)))("PING") == NOAUTH
    admin = node.client("secret")
    admin.ok("CONFIG", "SET", "tls-auth-clients", "optional")
    assert log_in(node.tls, tls=authority.context())("PING") == NOAUTH
    assert is_refused(node.tls, authority.context(*authority.issue("alice", expired=True)))
    node.logs("client-not-authenticated", "expired")
    assert is_refused(node.tls, authority.context(*site.authority("other").issue("alice")))
    node.logs("client-not-authenticated", "issuer")
    assert is_refused(node.tls, None)
    assert "certificate" in run(TOOL, "status", "-p", node.tls, "--cacert", site.path("other.crt"), code=None)


def test_io_threads(site):
    authority = site.authority()
    node, = site.cluster(1, "io-threads 3", "tls-port {tls}", *authority.directives(), "tls-auth-clients-user cn",
                         "user alice on ~* +@all")
    context, large = authority.context(*authority.issue("alice")), b"x" * 20_000_000
    clients = [log_in(node.tls, tls=context) for _ in range(4)]
    for client in clients:
        assert client("ACL", "WHOAMI") == b"$alice"
    clients[0].ok("SET", "large", large)
    assert clients[1]("GET", "large") == b"$" + large
    assert is_refused(node.tls, authority.context(*site.authority("other").issue("alice")))
    node.logs("client-not-authenticated", "issuer")
    clients[0].ok("CONFIG", "SET", "maxclients", 4)
    assert log_in(node.tls, tls=context).reply() == b"-ERR max number of clients reached"
    assert clients[0]("CLIENT", "KILL", "USER", "alice") == b":3"
    assert clients[1].is_closed()


def test_directives_at_run_time(site):
    authority, other = site.authority(), site.authority("other")
    node, = site.cluster(1, "tls-port {tls}", *authority.directives(), "tls-auth-clients no")
    admin, old = log_in(node.tls, tls=authority.context()), authority.context()
    old.maximum_version = ssl.TLSVersion.TLSv1_2
    admin.ok("CONFIG", "SET", "tls-ciphers", "ECDHE-ECDSA-CHACHA20-POLY1305", "tls-ciphersuites", "TLS_AES_128_GCM_SHA256")
    clients = [log_in(node.tls, tls=context) for context in (old, authority.context())]
    assert [client.socket.cipher()[0] for client in clients] == ["ECDHE-ECDSA-CHACHA20-POLY1305", "TLS_AES_128_GCM_SHA256"]
    admin.ok("CONFIG", "SET", "tls-protocols", "TLSv1.3")
    assert is_refused(node.tls, old)
    certificate, key = other.issue("node")
    assert b"Unable to update TLS configuration" in admin("CONFIG", "SET", "tls-cert-file", certificate)
    assert not is_refused(node.tls, authority.context())
    admin.ok("CONFIG", "SET", "tls-cert-file", certificate, "tls-key-file", key)
    assert not is_refused(node.tls, other.context()) and is_refused(node.tls, authority.context())


@slow
def test_testssl(site):
    authority = site.authority()
    node, = site.cluster(1, "tls-port {tls}", *authority.directives(), "tls-auth-clients no", "http-port {http}", "http-tls yes")
    node.serves_http(authority.context())
    for port in node.tls, node.http:
        report = site.path("%d.json" % port)
        run("testssl", "--quiet", "--color", 0, "--warnings", "off", "--nodns", "none", "--assume-http" if port == node.http else "--sneaky",
            "--protocols", "--std", "--vulnerable", "--jsonfile", report, "127.0.0.1:%d" % port, code=None)
        with open(report) as file:
            findings = {each["id"]: each for each in json.load(file)}
        assert findings["TLS1_3"]["finding"].startswith("offered") and "heartbleed" in findings, findings
        assert [each for each in findings.values() if each["severity"] in ("MEDIUM", "HIGH", "CRITICAL", "FATAL")] == []
