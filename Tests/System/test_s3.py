"""skein-s3 against MinIO: objects, listings, conditional writes, faults, credentials and TLS."""

import contextlib
import os
import pathlib
import re
import signal
import socket
import ssl
import time
import urllib.parse
from xml.etree import ElementTree

import pytest

from .archive.support import children
from .harness import SERVER, SLOWDOWN, TOOL, nodes, parallel, run, same, wait
from .harness.object_stores import Reply, error, open_storage, serve
from .harness.resp import call

PROGRAM = os.environ.get("SKEIN_S3") or os.path.join(os.path.dirname(SERVER), "skein-s3")
YES, NO = ("yes", b""), ("no", b"")


@pytest.fixture
def site(site):
    site.storage = site.cleanup.enter_context(open_storage("minio", site.dir))
    return site


def next_requests(site, *faults):
    """Has each function respond to one request, and MinIO to the rest."""
    pending = iter(faults)
    site.storage.respond = lambda request: next(pending, site.storage.forward)(request)


class S3Process:
    """A skein-s3 process. StoreChannel.swift describes its messages."""

    def __init__(self, site, url=None, **environment):
        self.secrets = site.storage.secrets
        self.socket, other = socket.socketpair()
        self.socket.settimeout(60 * SLOWDOWN)
        self.input = site.cleanup.enter_context(self.socket).makefile("rb")
        with other:
            self.process = nodes.spawn(site.cleanup, PROGRAM, url or site.storage.url, stdin=other,
                                       env={"HOME": site.dir, **site.storage.environment, **environment})

    def send(self, word, text, body=b""):
        self.socket.sendall((("%s %d %d" % (word, len(text), len(body))).ljust(32) + text).encode() + body)

    def __call__(self, *request):
        self.send(*request)
        word, *lengths = self.input.read(32).decode().split()
        return word, self.input.read(sum(map(int, lengths)))

    def names(self, prefix, after=""):
        word, lines = self("list", prefix, after.encode())
        assert word == "yes", lines
        return lines.decode().split()[::3]

    def fails(self, reason, *request):
        word, text = self(*request)
        assert word == "error" and reason.encode() in text, (word, text)
        assert not any(secret.encode() in text for secret in self.secrets), text


def test_stalls(site):
    # One server takes the request and never replies. The other never reads, so that the upload blocks.
    deaf = site.cleanup.enter_context(socket.create_server(("127.0.0.1", 0)))
    client, blocked = S3Process(site), S3Process(site, "s3://backups?endpoint=http://%s:%d" % deaf.getsockname())
    site.storage.stall()
    begun = time.monotonic()
    parallel(lambda each: each.fails("timed out", "put", "a", bytes(16 << 20)), [client, blocked])
    assert time.monotonic() - begun < 30 * SLOWDOWN
    site.storage.heal()
    assert client("put", "b", b"1") == YES

    blocked.send("put", "a")
    blocked.socket.shutdown(socket.SHUT_RDWR)
    assert blocked.process.wait(5 * SLOWDOWN) == 0, "it ends with its parent, in the middle of a request"


def test_slow_upload(site):
    listener = site.cleanup.enter_context(socket.create_server(("127.0.0.1", 0)))
    listener.settimeout(30 * SLOWDOWN)
    client = S3Process(site, "s3://backups?endpoint=http://%s:%d" % listener.getsockname())
    client.send("put", "a", bytes(30 << 20))
    with listener.accept()[0] as connection, connection.makefile("rb") as stream:
        while stream.readline().strip():
            pass
        for _ in range(30):
            assert len(stream.read(1 << 20)) == 1 << 20, "an upload that makes progress does not time out"
            time.sleep(0.45)
        connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
        assert client.input.read(3) == b"yes"


def test_objects(site):
    client = S3Process(site)
    for size in 0, 1, 128 << 10, (9 << 20) + 1:
        data = os.urandom(size)
        assert client("put", "a/b", data) == YES
        assert site.storage.read("a/b") == data and client("get", "a/b") == ("yes", data), size
    name, listed, modified = client("list", "")[1].split()
    assert (name, int(listed)) == (b"a/b", size)
    assert abs(int(modified) / 1000 - time.time()) < 60
    assert S3Process(site, "s3://backups", AWS_ENDPOINT_URL=site.storage.endpoint + "/").names("") == ["archive/a/b"]
    assert S3Process(site, site.storage.url + "/{bucket}").names("") == ["a/b"]
    assert [client("delete", "a/b"), client("delete", "a/b"), client("get", "a/b")] == [YES, YES, NO]
    S3Process(site, site.storage.url.replace("backups", "missing")).fails("NoSuchBucket", "get", "a")


def test_listings(site):
    names = ["a", *("m/%04d" % number for number in range(1003)), "z"]
    parallel(lambda name: site.storage.write(name, b""), names + ["m/<Key>not & ours"])
    site.storage.call("PUT", "/backups/archive2/a")
    client = S3Process(site)
    for prefix, after in ("", ""), ("m/", "m/0001"), ("m/10", "a"), ("m/", "m/1002"), ("a", "m"), ("q/", ""):
        assert client.names(prefix, after) == [name for name in names if name.startswith(prefix) and name > after], prefix
    for pattern in rb"<Contents>.*", rb"<Size>0</Size>", rb"<IsTruncated>false</IsTruncated>":
        next_requests(site, lambda request: Reply(200, re.sub(pattern, b"", site.storage.forward(request).body)))
        client.fails("invalid", "list", "z")


def test_conditional_writes(site):
    clients = [S3Process(site) for _ in range(4)]
    for name in "abcde":
        replies = parallel(lambda number: clients[number]("create", name, bytes([number])), range(4))
        assert sorted(replies) == [NO, NO, NO, YES]
        assert site.storage.read(name) == bytes([replies.index(YES)])

    def lose_reply(request):
        site.storage.forward(request)

    for data, expected in (b"first", YES), (b"second", NO):
        next_requests(site, lose_reply)
        assert clients[0]("create", "lost", data) == expected, "after a lost reply"
    direct = S3Process(site, "s3://backups/archive?endpoint=http://" + site.storage.host)
    assert direct("create", "lost", bytes(16 << 20)) == NO, "refused before the upload has ended"


def test_errors(site):
    client = S3Process(site)
    next_requests(site, lambda _: error(503, "SlowDown"), lambda _: None, lambda _: error(409, "ConditionalRequestConflict"))
    assert client("create", "a", b"1") == YES
    next_requests(site, lambda request: site.storage.forward(request._replace(body=b"3")))
    client.fails("XAmzContentSHA256Mismatch", "put", "a", b"2")
    next_requests(site, lambda _: Reply(404, b"<html>no such route</html>"))
    client.fails("HTTP 404", "get", "a")
    site.storage.fail()
    client.fails("HTTP 503", "get", "a")
    site.storage.heal()
    assert client("get", "a") == ("yes", b"1")
    S3Process(site, "s3://backups?endpoint=http://127.0.0.1:%d" % nodes.free_port()).fails("cannot reach", "get", "a")
    for endpoint in "host", "ftp://host", "http://host:99999", "http://":
        S3Process(site, "s3://backups?endpoint=" + endpoint).fails("an endpoint must be", "get", "a")
    S3Process(site, "s3://backups", AWS_REGION="example.com/").fails("region is invalid", "get", "a")


def test_credentials(site):
    S3Process(site, AWS_SECRET_ACCESS_KEY="wrong").fails("SignatureDoesNotMatch", "get", "a")
    S3Process(site, AWS_SESSION_TOKEN=site.storage.secret_key + "\1").fails("header", "get", "a")
    session = ElementTree.fromstring(site.storage.assume_role().body)
    keys = {"AWS_" + name: session.findtext(".//{*}" + name.title().replace("_", ""))
            for name in ("ACCESS_KEY_ID", "SECRET_ACCESS_KEY", "SESSION_TOKEN")}
    assert S3Process(site, **keys)("put", "a") == YES

    client = S3Process(site, AWS_ACCESS_KEY_ID="", AWS_PROFILE="archiver")
    client.fails("no S3 credentials", "get", "a")
    path = pathlib.Path(site.dir, ".aws/credentials")
    path.parent.mkdir()
    path.write_text("# ours\n[archiver]\r\n" + "".join("%s = %s\r\n" % (name.lower(), value) for name, value in keys.items())
                    + "[default]\naws_access_key_id=other\naws_secret_access_key=other\n")
    assert client("get", "a") == YES, "a file that appears later"
    S3Process(site, AWS_ACCESS_KEY_ID="", HOME="/", AWS_SHARED_CREDENTIALS_FILE=path).fails("InvalidAccessKeyId", "get", "a")


def test_web_identity(site):
    """A token service of the test's own hands out sessions of MinIO, and says that they end after some seconds."""
    def exchange(request):
        fields = dict(urllib.parse.parse_qsl(request.body.decode()))
        assert (fields["Action"], fields["RoleArn"]) == ("AssumeRoleWithWebIdentity", "arn:aws:iam::1:role/skein")
        seen.append(fields["WebIdentityToken"])
        if seen[-1] == "revoked":
            return Reply(400, b"<Error><Code>InvalidIdentityToken</Code><Message>revoked</Message></Error>")
        session = site.storage.assume_role().body
        expiry = time.strftime("%FT%TZ", time.gmtime(time.time() + 7 * SLOWDOWN))
        return Reply(200, re.sub(rb"(?<=<Expiration>)[^<]*", expiry.encode(), session))

    seen, token = [], pathlib.Path(site.dir, "token")
    client = S3Process(site, AWS_ACCESS_KEY_ID="", AWS_WEB_IDENTITY_TOKEN_FILE=token, AWS_ROLE_ARN="arn:aws:iam::1:role/skein",
                    AWS_ENDPOINT_URL_STS="http://127.0.0.1:%d" % serve(site.cleanup, exchange))
    token.write_text("first+/=\n")
    assert [client("put", "a"), client("get", "a"), seen] == [YES, YES, ["first+/="]]
    token.write_text("revoked")
    site.storage.secrets.append("revoked")
    wait(lambda: same(client("get", "a"), YES, "while the session lasts") or "revoked" in seen, "it asks for a new session")
    wait(lambda: client("get", "a") != YES, "the session ends")
    client.fails("InvalidIdentityToken", "get", "a")
    token.write_text("second")
    assert client("get", "a") == YES


def test_tls(site):
    certificate, key = pathlib.Path(site.dir, "certificate.pem"), pathlib.Path(site.dir, "key.pem")
    run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=localhost",
        "-addext", "subjectAltName=DNS:localhost", "-out", certificate, "-keyout", key)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    url = "s3://backups/archive?endpoint=https://localhost:%d" % serve(site.cleanup, site.storage.forward, context)
    S3Process(site, url).fails("CERTIFICATE_VERIFY_FAILED", "put", "untrusted")
    S3Process(site, url.replace("localhost", "127.0.0.1"), AWS_CA_BUNDLE=certificate).fails("Hostname", "put", "misnamed")
    S3Process(site, url, AWS_CA_BUNDLE=pathlib.Path(site.dir, "missing")).fails("cannot reach", "put", "unchecked")
    assert S3Process(site, url, AWS_CA_BUNDLE=certificate)("put", "trusted", bytes(1 << 20)) == YES
    assert site.storage.names() == ["trusted"]


def test_killed_under_an_archiver(site):
    storage, port = site.storage, nodes.free_port()
    node = nodes.spawn(site.cleanup, SERVER, "--port", str(port), "--dir", pathlib.Path(site.dir, "node"), "--archive-url", storage.url,
                       "--logfile", pathlib.Path(site.dir, "node.log"), env={**os.environ, **storage.environment})
    wait(lambda: storage.names("bases/"), "the archive begins", 60)
    archiver, = children(node.pid)
    killed = []

    def kill(_request=None):
        for pid in children(archiver):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
                killed.append(pid)

    def archive_a_write():
        known = set(storage.names("chunks/"))
        call(port, "INCR", "count")
        wait(lambda: set(storage.names("chunks/")) - known and b"archive_lag_ms:0\r" in call(port, "INFO", "archive"),
             "the write is archived", 60)

    archive_a_write()
    # While idle, and then in the middle of a call.
    for fault in kill, lambda: next_requests(site, kill):
        killed.clear()
        fault()
        archive_a_write()
        assert killed
    assert list(children(node.pid)) == [archiver], "the archiver survives"
    run(TOOL, "archive", "verify", storage.url, env=storage.environment)
    assert "scripts/build --s3" in run(TOOL, "archive", "list", storage.url, env={"SKEIN_S3": "/missing"}, code=None)
