"""The HTTP gateway: who its callers are, what the nodes learn of them, and what a revocation does to their streams."""

import concurrent.futures
import hashlib
import hmac
import json
import math
import os
import select
import signal
import socket
import time

from ..harness import GONE, SLOWDOWN, run, wait
from ..harness.marks import slow
from .test_gateway import encode, start_with_tokens, token

SECRET = "0123456789abcdef" * 2
KATE, KELVIN = "Kate", "\u212aate"


def signed(**claims):
    return token(lambda data: hmac.digest(SECRET.encode(), data, hashlib.sha256), "HS256", **claims)


def start(site, *lines):
    return start_with_tokens(site, "http-jwt-algorithm hs256", "http-jwt-key-file " + site.file("key", SECRET), *lines)[0]


def gateway_of(node):
    return int(run("pgrep", "-P", node.process.pid))


def audited(site, **fields):
    """The lines of the audit log that have these fields."""
    with open(site.path("audit.log")) as file:
        return [line for line in (json.loads(text) for text in file if text.endswith("\n")) if fields.items() <= line.items()]


def command(node, *words, **options):
    status, body = node.request("POST", "/api/commands", json.dumps({"commands": [words]}), **options)
    return json.loads(body)["replies"][0] if status == 200 else status


def test_names_are_bytes(site):
    node = start(site)
    admin = node.client("secret")
    for name, pattern in (KATE, "~kate:*"), (KELVIN, "~kelvin:*"):
        admin.ok("ACL", "SETUSER", name.encode(), "on", ">same", pattern, "+@all")
    admin.ok("ACL", "SETUSER", "mark", "on", ">\u0301starts-with-a-combining-mark".encode(), "~*", "+@all")
    session = lambda name: json.loads(node.request("POST", "/api/session", json.dumps({"user": name, "password": "same"}))[1])["token"]
    for log_in in lambda name: signed(name=name), lambda name: (name, "same"), session:
        assert ([node.request("GET", "/api/get?key=" + key, login=log_in(name))[0] for name in (KATE, KELVIN) for key in ("kate:1", "kelvin:1")]
                == [200, 403, 403, 200])
    assert node.request("GET", "/api/get?key=a", login=("mark", "\u0301starts-with-a-combining-mark"))[0] == 200

    assert node.request("POST", "/api/admin/groups/1/split", login=(KATE, "same"))[0] == 202
    assert [len(json.loads(node.request("GET", "/api/admin/operations", login=(name, "same"))[1])["operations"]) for name in (KATE, KELVIN)] == [1, 0]

    node.stop()
    node.start("--http-jwt-user-claim", "Key", "--http-jwt-issuer", "K", "--http-jwt-audience", "K").serves_http()
    user = lambda **claims: json.loads(node.request("GET", "/api/session", login=signed(**{"iss": "K", "aud": "K", **claims}))[1]).get("user")
    assert [user(Key="app"), user(**{"\u212aey": "default"}), user(**{"\u212aey": "default", "Key": "app"}),
          user(Key="app", iss="\u212a"), user(Key="app", aud="\u212a")] == ["app", None, "app", None, None]


def test_addresses(site):
    # The node takes only 127.0.0.1 for local, so other loopback addresses stand for other machines.
    node, other = site.cluster(2, "http-port {http}", "requirepass secret", "enable-debug-command local", "audit-commands write",
                               "audit-log-file {dir}.audit", "http-trusted-proxies 127.0.0.8/30")
    os.symlink(node.dir + ".audit", site.path("audit.log"))
    node.serves_http()
    forwarded = lambda text: {"X-Forwarded-For": text}
    for source, headers, address in [
        ("127.0.0.1", {}, "127.0.0.1:0"), ("127.0.0.2", {}, "127.0.0.2:0"), ("127.0.0.1", forwarded("10.0.0.1"), "0.0.0.0:0"),
        ("127.0.0.1", {"Forwarded": "for=10.0.0.1"}, "0.0.0.0:0"), ("127.0.0.12", forwarded("10.0.0.1"), "0.0.0.0:0"),
        ("127.0.0.9", forwarded("10.6.6.6, 10.0.0.1"), "10.0.0.1:0"), ("127.0.0.9", forwarded("10.0.0.2:4711,127.0.0.11"), "10.0.0.2:0"),
        ("127.0.0.9", forwarded("[2001:DB8:0::1]:80"), "[2001:db8::1]:0"), ("127.0.0.9", forwarded("::ffff:10.0.0.3"), "10.0.0.3:0"),
        ("127.0.0.9", forwarded("127.0.0.1"), "0.0.0.0:0"), ("127.0.0.9", forwarded('10.0.0.1, "forged'), "0.0.0.0:0"),
    ]:
        options = dict(login="secret", source=source, **headers)
        assert " addr=%s " % address in command(node, "CLIENT", "INFO", **options), (source, headers)
        assert (command(node, "DEBUG", "SLEEP", "0", **options) == "OK") == (address == "127.0.0.1:0"), (source, headers)
    replies = json.loads(node.request("POST", "/api/commands", json.dumps({"commands": [["RESET"], ["AUTH", "secret"], ["DEBUG", "SLEEP", "0"]]}),
                                      "secret", source="127.0.0.2")[1])["replies"]
    assert "not allowed" in replies[2]["error"], replies

    # Each write is audited on the gateway's node, wherever its leader is, and with its own caller's address.
    def write(number):
        return node.request("PUT", "/set/key%d" % number, '"v"', "secret", source="127.0.1.%d" % (number % 4 + 1))[0]
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        assert set(pool.map(write, range(40))) == {200}
    expected = {("key%d" % number, "127.0.1.%d:0" % (number % 4 + 1)) for number in range(40)}
    wait(lambda: {(line["keys"][0], line["addr"]) for line in audited(site, command="set")} == expected, "the writes are audited")

    # Nobody else can claim an address, and the secret is shown to nobody.
    with open("/proc/%d/environ" % gateway_of(node)) as file:
        secret = dict(entry.split("=", 1) for entry in file.read().split("\0") if entry)["SKEIN_GATEWAY_TOKEN"]
    client, monitor = node.client("secret"), node.client("secret")
    for words in ["guess", "CALLER", "127.0.0.1:0"], ["", "CALLER", "127.0.0.1:0", "jwt", "default"], ["guess", "GRANT", "mine"]:
        assert client("SKEIN.PROXY", *words).startswith(b"-ERR Only") and "Only" in command(node, "SKEIN.PROXY", *words, login="secret")["error"]
    assert other.client("secret")("SKEIN.PROXY", secret, "USERS").startswith(b"-ERR Only")
    assert client("SKEIN.ASK", "ALL", "SKEIN.PROXY", "mine", "127.0.0.1:0").startswith(b"-ERR")
    assert node.client()("AUTH", "default", "mine").startswith(b"-WRONGPASS")
    client.ok("CONFIG", "SET", "slowlog-log-slower-than", 0, "commandlog-request-larger-than", 1)
    monitor.ok("MONITOR")
    assert node.request("GET", "/get/key1", login="secret", source="127.0.0.77")[0] == 200
    shown = monitor.raw(b"", 0.3 * SLOWDOWN).decode() + repr([client("SLOWLOG", "GET", 100), client("COMMANDLOG", "GET", 100, "large-request")])
    assert "127.0.0.77:0" in shown and secret not in shown + repr(audited(site)) + node.log(), shown


def test_a_guesser_is_throttled_alone(site):
    node = start(site, "auth-delay 10000", "audit-log-file " + site.path("audit.log"))
    assert node.request("GET", "/api/session", login="secret", source="127.0.0.2")[0] == 200

    def log_in(password, source):
        begun = time.monotonic()
        return node.request("GET", "/api/session", login=password, source=source)[0], time.monotonic() - begun
    with concurrent.futures.ThreadPoolExecutor(30) as pool:
        assert {status for status, _ in pool.map(lambda number: log_in("guess%d" % number, "127.0.0.66"), range(50))} == {401}
        # Forty failures beyond the free ones cost two seconds, and the password that another address has used is no shortcut.
        guesser = pool.submit(log_in, "secret", "127.0.0.66")
        assert [log_in("secret", "127.0.0.3")[0], log_in(signed(name="default"), "127.0.0.66")[0], guesser.done()] == [200, 200, False]
        assert guesser.result()[0] == 200 and guesser.result()[1] > 1.9, guesser.result()
    node.logs("login-failed addr=127.0.0.66:0")
    wait(lambda: audited(site, event="login", result="refused", addr="127.0.0.66:0") and audited(site, method="jwt", addr="127.0.0.66:0"), "it is audited")


def test_protected_mode_behind_a_proxy(site):
    node, = site.cluster(1, "http-port {http}")
    node.serves_http()
    assert [node.request("GET", "/api/export", **headers)[0] for headers in ({}, {"X-Forwarded-For": "10.0.0.1"}, {"X-Real-IP": "10.0.0.1"})] == [200, 403, 403]
    node.lines.append("http-trusted-proxies 10.0.0.0/33")
    assert "http-trusted-proxies" in node.refusal()


@slow
def test_many_addresses(site):
    """Callers that are forgotten leave no connections behind, and their streams go on."""
    node = start(site, "http-trusted-proxies 127.0.0.1")
    watch, client = Stream(node, "/api/watch", "secret"), node.client("secret")
    for number in range(600):
        assert node.request("GET", "/api/get?key=a", login="secret", **{"X-Forwarded-For": "10.0.%d.%d" % divmod(number, 250)})[0] == 200
    wait(lambda: client("CLIENT", "LIST").count(b"name=skein-gateway") <= 505, "the oldest connections are closed")
    client.ok("SET", "still-watched", 1)
    wait(lambda: b"still-watched" in watch.socket.recv(65536), "the watch goes on")


def test_certificates(site):
    authority, other = site.authority(), site.authority("other")
    lines = authority.directives()[:2] + ["tls-ca-cert-file " + site.file("trusted.crt", run("cat", authority.file))]
    node = site.members(1, "tls-port {tls}", *lines, "tls-auth-clients-user cn", "user default off", "user admin on >secret ~* +@all",
                        "user app on ~app:* +@all", "http-port {http}", "http-tls yes", "audit-log-file " + site.path("audit.log"))[0].start()
    plain, app, nobody, foreign = (authority.context(*pair) for pair in ((), authority.issue("app"), authority.issue("nobody"), other.issue("app")))
    node.serves_http(plain)

    def user(context, login=None):
        try:
            status, body = node.request("GET", "/api/session", login=login, tls=context)
        except GONE:
            return None
        return json.loads(body).get("user", status)
    admin = "admin", "secret"
    assert [user(app), user(app, admin), user(nobody), user(nobody, admin), user(plain, admin), user(foreign),
          user(authority.context(*authority.issue("app", expired=True)))] == ["app", "admin", 401, "admin", 403, None, None]
    assert [node.request("GET", "/api/get?key=" + key, tls=app)[0] for key in ("app:1", "other")] == [200, 403]
    wait(lambda: audited(site, user="app", method="certificate", addr="127.0.0.1:0"), "it is audited")
    site.file("trusted.crt", run("cat", other.file))
    wait(lambda: [user(app), user(foreign)] == [None, "app"], "the new CA applies")
    client = node.client(*admin)
    client.ok("CONFIG", "SET", "tls-auth-clients", "optional")
    wait(lambda: [user(plain, admin), user(foreign)] == ["admin", "app"], "certificates are optional")
    client.ok("SET", "app:large", b"x" * 12_000_000)
    export = Stream(node, "/api/export?prefix=app:", None, foreign)
    with foreign.wrap_socket(socket.create_connection(("127.0.0.1", node.http)), server_hostname="localhost", session=export.socket.session) as resumed:
        resumed.sendall(b"GET /api/get?key=app:1 HTTP/1.1\r\nHost: localhost\r\n\r\n")
        assert [resumed.recv(12), resumed.session_reused] == [b"HTTP/1.1 200", True]
    assert not export.ends_by(time.time() + 0.5)
    client.ok("ACL", "SETUSER", "app", "off")
    assert export.ends_by(time.time() + SLOWDOWN)
    assert user(foreign) == 401


def test_secrets_stay_hidden(site):
    with socket.create_server(("127.0.0.1", 0)) as collector:
        node = start(site, "otlp-endpoint http://tenant:hunter2@127.0.0.1:%d" % collector.getsockname()[1], "loglevel verbose",
                     "audit-log-file " + site.path("audit.log"), "slowlog-log-slower-than 0")
        settings = node.request("GET", "/api/admin/settings", login="secret")[1].decode()
        node.request("POST", "/api/commands?encoding=base64", json.dumps({"commands": [[encode(b"AUTH") + "==", "hunter2"]]}), "secret")
        collector.settimeout(10 * SLOWDOWN)
        with collector.accept()[0] as connection:
            assert b"Basic dGVuYW50Omh1bnRlcjI=" in connection.recv(65536)
    node.logs("spans-dropped")
    assert "http://(hidden)@127.0.0.1" in settings, settings
    for text in settings, run("cat", "/proc/%d/cmdline" % gateway_of(node)), node.log(), repr(audited(site)), repr(node.client("secret")("SLOWLOG", "GET", 128)):
        assert "hunter2" not in text, text


ESTABLISHED = "01"  # in /proc/net/tcp


class Stream:
    """A request that has begun, and whose caller neither reads nor sends anything more."""

    def __init__(self, node, path, login, tls=None):
        self.socket = socket.socket()
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        self.socket.settimeout(20 * SLOWDOWN)
        self.socket.connect(("127.0.0.1", node.http))
        self.ports = "%04X" % node.http, "%04X" % self.socket.getsockname()[1]
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname="localhost")
        head = " %s HTTP/1.1\r\nHost: localhost\r\n%s" % (path, "Authorization: Bearer %s\r\n" % login if login else "")
        if path == "/api/import":
            self.socket.sendall(("POST" + head + "Transfer-Encoding: chunked\r\n\r\n1\r\n\n\r\n").encode())
        else:
            self.socket.sendall(("GET" + head + "Connection: close\r\n\r\n").encode())
            assert self.socket.recv(12) == b"HTTP/1.1 200", path

    def __del__(self):
        self.socket.close()

    def ends_by(self, deadline):
        poll = select.poll()
        poll.register(self.socket, select.POLLRDHUP)
        while not poll.poll(20) and self.is_open_at_the_gateway():
            if time.time() >= deadline:
                return False
        return True

    def is_open_at_the_gateway(self):
        """A stream that is revoked before it has stalled is closed without a reset, and its FIN waits behind the unread data."""
        with open("/proc/net/tcp") as file:
            rows = [line.split() for line in file][1:]
        return all(row[3] == ESTABLISHED for row in rows if (row[1][-4:], row[2][-4:]) == self.ports)


def test_revocation_ends_streams(site):
    node = start(site)
    admin = node.client("secret")
    # More than the sockets' buffers hold, so that the export stalls.
    for number in range(24):
        admin.ok("SET", "app:%d" % number, b"x" * 500_000)
    paths = "/api/watch?prefix=app:", "/api/export?prefix=app:", "/api/import"
    session = lambda: json.loads(node.request("POST", "/api/session", json.dumps({"user": "u", "password": "p"}))[1])["token"]
    change = lambda *rules: lambda _: admin.ok("ACL", "SETUSER", "u", *rules)
    expiry = lambda text: time.sleep(max(0, expires - time.time()))
    bystander, slowest = Stream(node, paths[0], signed()), 0
    for name, log_in, revoke, ending in [
        ("deleted", session, lambda _: admin("ACL", "DELUSER", "u"), 3), ("new password", session, change("resetpass", ">q"), 3),
        ("logged out", session, lambda text: node.request("DELETE", "/api/session", login=text), 3),
        ("disabled", lambda: signed(name="u"), change("off"), 3), ("other keys", lambda: signed(name="u"), change("resetkeys", "~app:0"), 2),
        ("no reads", session, change("-@read"), 2), ("expired", lambda: signed(name="u", exp=expires), expiry, 3),
    ]:
        admin.ok("ACL", "SETUSER", "u", "reset", "on", ">p", "~app:*", "+@all")
        expires = time.time() + 1.5 * SLOWDOWN
        login = log_in()
        streams = [Stream(node, path, login) for path in paths[:ending]]
        assert [stream.ends_by(time.time() + 0.1) for stream in streams] == [False] * ending, name
        revoke(login)
        begun = time.time()
        assert [stream.ends_by(begun + SLOWDOWN) for stream in streams] == [True] * ending, name
        slowest = max(slowest, time.time() - begun)
        assert b"event: error" in streams[0].socket.recv(65536), name
        if log_in == session and ending == 3:
            assert node.request("GET", "/api/session", login=login)[0] == 401, name
            admin.ok("ACL", "SETUSER", "u", "on", ">p")
            assert node.request("GET", "/api/session", login=login)[0] == 401, name + ", and back"
    assert not bystander.ends_by(0)
    print("the slowest stream ended after %.2f s" % slowest)


def test_streams_of_a_node_that_is_cut_off(site):
    node, other = site.cluster(2, "http-port {http}", "requirepass secret", "initial-groups 1")
    node.serves_http()
    admin = node.client("secret")
    admin.ok("SET", "large", b"x" * 12_000_000)
    streams = [Stream(node, path, "secret") for path in ("/api/watch", "/api/export", "/api/import")]
    admin.ok("CONFIG", "SET", "acl-max-staleness", math.ceil(SLOWDOWN) + 1)
    assert [stream.ends_by(time.time() + 0.2) for stream in streams] == [False] * 3
    other.process.send_signal(signal.SIGSTOP)
    deadline = time.time() + 2 * SLOWDOWN + 2
    ended = [stream.ends_by(deadline) for stream in streams]
    other.process.send_signal(signal.SIGCONT)
    assert ended == [True] * 3


def test_console_of_a_node_that_is_cut_off(site):
    node, other = site.cluster(2, "http-port {http}", "requirepass secret", "initial-groups 1", "acl-max-staleness 1")
    node.serves_http()
    admin = node.client("secret")
    other.kill()
    wait(lambda: b"acl-max-staleness" in admin("ECHO", "x"), "the users are stale")
    paths = {"/api/session": 200, "/api/admin/events": 200, "/api/admin/status": 200, "/metrics": 200, "/get/key": 503}
    assert {path: node.request("GET", path, login="secret")[0] for path in paths} == paths
    assert b"acl-max-staleness" in admin("SKEIN.ASK", "ALL", "CONFIG", "SET", "maxclients", 100)


def test_cached_login_is_no_shortcut(site):
    """The owner of a password and a guesser share an address."""
    node = start(site, "auth-delay 10000")

    def log_in(password):
        begun = time.monotonic()
        return node.request("GET", "/api/session", login=password)[0], time.monotonic() - begun
    assert log_in("secret")[0] == 200
    with concurrent.futures.ThreadPoolExecutor(30) as pool:
        assert {status for status, _ in pool.map(log_in, ["guess%d" % number for number in range(30)])} == {401}
    status, seconds = log_in("secret")
    assert status == 200 and seconds > 0.9, (status, seconds)
    # A client that repeats an outdated password guesses nothing, and does not slow down the others.
    assert log_in("guess0")[0] == 401
    status, seconds = log_in("secret")
    assert status == 200 and seconds < 1, (status, seconds)


def test_throttle_reveals_no_users(site):
    node, = site.cluster(1, "requirepass secret", "auth-delay 10000")
    node.client("secret").ok("ACL", "SETUSER", "alice", "on", ">x")
    client = node.client()
    for _ in range(18):
        client("AUTH", "invented", "guess")
    delays = []
    for name in "invented", "alice", "bob":
        begun = time.monotonic()
        client("AUTH", name, "guess")
        delays.append(time.monotonic() - begun >= 0.45)
    assert delays == [True, False, False]
