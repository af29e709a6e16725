"""What clients can do before they have logged in."""

import concurrent.futures
import random
import ssl
import time

from ..harness import GONE, TOOL, run
from ..harness.nodes import resident
from ..harness.resp import encoded, log_in
from .support import NOAUTH, Load

MEGABYTE = 1 << 20


def test_unread_replies(site):
    node, = site.cluster(1, "requirepass secret")
    before, peak, client = resident(node.process.pid), 0, node.client()
    client.socket.settimeout(3)
    try:
        for _ in range(60):
            client.send(b"PING\r\n" * 100_000)
            peak = max(peak, resident(node.process.pid))
    except GONE:
        pass
    assert peak - before < 20 * MEGABYTE, "%d MB more" % ((peak - before) // MEGABYTE)
    node.client("secret").ok("SET", "key", "value")


def test_idle_connections(site):
    node, = site.cluster(1, "requirepass secret", "maxclients 40")
    early = node.client("secret")
    idle = [node.client() for _ in range(100)]
    for client in [early] + [node.client("secret") for _ in range(30)]:
        client.ok("SET", "key", "value")
    early.ok("CONFIG", "SET", "auth-timeout", 1)
    assert all(client.is_closed(4) for client in idle)
    assert early("PING") == b"+PONG"


def test_password_guessing(site):
    node, = site.cluster(1, "requirepass secret")
    admin = node.client("secret")
    deadline = time.monotonic() + 3

    def guess(_):
        client, judged = node.client(), 0
        while time.monotonic() < deadline:
            judged += b"invalid username-password pair" in client("AUTH", "guess")
        return judged
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        judged = sum(pool.map(guess, range(8)))
    assert 10 <= judged < 100, "%d guesses in 3 s" % judged
    node.logs("login-failed", "127.0.0.1", "default")
    admin.ok("ACL", "SETUSER", "other", "on", ">other", "+ping")
    assert node.client("other", "other")("PING") == b"+PONG"
    assert node.client("secret")("PING") == b"+PONG"
    print("%d guesses in 3 s" % judged)


def test_monitor_shows_no_password(site):
    node, = site.cluster(1, "requirepass swordfish")
    monitor, client = node.client("swordfish"), node.client("swordfish")
    monitor.ok("MONITOR")
    session = client("SKEIN.SESSION", "OPEN")[1:]
    for number, words in enumerate([
            ["AUTH", "swordfish"], ["AUTH", "default", "swordfish"], ["HELLO", 2, "AUTH", "default", "swordfish"],
            ["CONFIG", "SET", "requirepass", "swordfish"], ["ACL", "SETUSER", "app", ">swordfish"]], 1):
        client("SKEIN.ONCE", session, number, *words)
        client(*words)
    client("ECHO", "the end")
    seen = monitor.raw(b"")
    assert b"the end" in seen and b"swordfish" not in seen, seen
    assert "swordfish" not in node.log() + repr(client("ACL", "LOG")) + repr(client("CLIENT", "LIST"))


def test_logs_show_no_password(site):
    path = site.path("audit.jsonl")
    node = site.node("n1", "audit-log-file " + path, "slowlog-log-slower-than 0", "slowlog-max-len 1000", "loglevel debug")
    node.start("--requirepass", "swordfish", "--masterauth=swordfish", "--user", "app", "on", ">swordfish", "--maxclients", "77").ready()
    monitor, client = node.client("swordfish"), node.client("swordfish")
    monitor.ok("MONITOR")
    for command in [
            "CONFIG SET tls-key-file-pass swordfish", "CONFIG SET timeout 0 tls-client-key-file-pass swordfish",
            "CONFIG SET requirepas swordfish", "CONFIG SET masterauth my swordfish", "CONFIG SET requirepass=swordfish 1",
            "CONFIG SETT primaryauth swordfish", "ACL SETUSER app on swordfish", "ACL SETUSER app (>swordfish)",
            "ACL SETUSR app swordfish", "ACL DRYRUN app AUTH swordfish", "AUTHH swordfish", "HELLO 2 default swordfish",
            "SENTINEL SET mymaster auth-pass swordfish", "MIGRATE 127.0.0.1 1 key 0 1 AUTH2 user swordfish",
            "COMMAND GETKEYS MIGRATE 127.0.0.1 1 key 0 1 AUTH swordfish"]:
        for wrapper in [], ["SKEIN.ASK", "ALL"], ["SKEIN.ONCE", 1, 1, "SKEIN.ASK", 1]:
            client(*wrapper, *command.split())
        for words in "MULTI", "SET key 1", command, "EXEC":
            client(*words.split())
    client.ok("CONFIG", "SET", "requirepass", "swordfish", "timeout", 4242)
    client("EVAL", "return redis.pcall('auth', 'sword' .. 'fish')", 0)
    with open("/proc/%d/cmdline" % node.process.pid) as file:
        places = {"process list": file.read(), "MONITOR": repr(monitor.raw(b"")), "slow log": repr(client("SLOWLOG", "GET", -1)),
                  "others": repr([client("ACL", "LOG"), client("INFO", "everything"), client("CLIENT", "LIST")])}
    node.stop()
    places.update({"audit log": run("cat", path), "log": node.log()})
    for line in "requirepass my swordfish", "user app on swordfish", "user app <swordfish":
        places[line] = site.node("n2", line).refusal()
    assert [place for place, text in places.items() if "swordfish" in text] == []
    assert "77" in places["process list"] and all(word in places["audit log"] for word in ("4242", "tls-key-file-pass"))


def test_tool_takes_no_password_argument(site):
    node, = site.cluster(1, "requirepass p@ss/word")
    node.client("p@ss/word").ok("SET", "key", "once there is a leader")
    status = TOOL, "status", "-p", node.port
    run(*status, env={"SKEIN_PASSWORD": "p@ss/word"})
    run(*status, env={"REDISCLI_AUTH": "p@ss/word"})
    run(*status, "--password-file", site.file("password", "p@ss/word\n"))
    run(TOOL, "status", env={"SKEIN_URL": "redis://default:p%%40ss%%2Fword@127.0.0.1:%d" % node.port})
    assert "NOAUTH" in run(*status, code=None)


def client_hello():
    incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
    try:
        ssl.create_default_context().wrap_bio(incoming, outgoing, server_hostname="localhost").do_handshake()
    except ssl.SSLWantReadError:
        return outgoing.read()


def test_fuzzing_all_ports(site):
    authority = site.authority()
    members = site.cluster(
        3, "requirepass secret", "cluster-secret-file " + site.secret(), *authority.directives(), "tls-auth-clients no",
        "tls-port {tls}", "redirect-port {redirect}", "tls-redirect-port {tls_redirect}", "http-port {http}")
    node, seed, hello = members[0], random.randrange(1 << 32), client_hello()
    node.serves_http()
    print("fuzzing_all_ports: seed %d" % seed)
    requests = [encoded("AUTH", "a", "b"), encoded("HELLO", 3, "AUTH", "x", "y", "SETNAME", "n"), encoded("SET", "key", "stolen"),
                encoded("SKEIN.ONCE", 1, 1, "SET", "key", "stolen"), b"*1000000\r\n$500000000\r\n", b"RESET\r\n", b"MULTI\r\n",
                b"SKEIN.READY\r\n", b"SKEIN.STRICT\r\n", b"*9\r\n" + b"$16000\r\n%s\r\n" % (b"x" * 16000) * 8]
    posts = [b"POST /api/%s HTTP/1.1\r\nHost: localhost\r\n%s\r\n\r\n%s" % (path, header, body)
             for path in (b"set", b"import", b"batch")
             for header in (b"Content-Length: 60000000", b"Transfer-Encoding: chunked", b"Authorization: Bearer ey.ey.x")
             for body in (b'{"key":"key","value":"stolen"}', b"ffffff\r\n" + b"[" * 60000)]
    greetings = [start + kind + rest for start in (b"skein", b"SKEIN") for kind in (b"PR1", b"LV1", b"R\2\0")
                 for rest in (b"", hello, b"\x16\3\3\x40\0\1\xff\xff\xff")]
    targets = [(node.port, None, requests), (node.redirect, None, requests), (node.tls, None, [hello]),
               (node.tls_redirect, None, [hello]), (node.tls, authority.context(), requests), (node.http, None, posts),
               (node.peer_port, None, greetings)]
    gateway = int(run("pgrep", "-P", node.process.pid))
    before = [resident(node.process.pid), resident(gateway)]
    deadline = time.monotonic() + 10

    def attack(number):
        (port, tls, samples), rng, kept, count = targets[number], random.Random(seed + number), [], 0
        while time.monotonic() < deadline:
            data = bytearray(b"".join(rng.choices(samples, k=rng.choice([1, 1, 3, 20]))))
            for _ in range(rng.choice([0, 1, 1, 5, 30])):
                at = rng.randrange(min(len(data), rng.choice([20, 600, 1 << 20])) + 1)
                data[at:at + rng.choice([0, 1, 1, 1, 9, 1 << 20])] = rng.randbytes(rng.choice([0, 1, 1, 2, 2000]))
            count += 1
            try:
                # Memory grows with the number of connections. Without this round trip, a node that gets no processor
                # for a second finds a thousand more in its backlog.
                if count % 20 == 0:
                    log_in(node.port)("PING")
                client = log_in(port, tls=tls)
                client.socket.settimeout(0.05)
                client.send(data)
                # Most stay open, and never read.
                kept = kept[-100:] + [client] * (rng.random() < 0.7)
            except GONE:
                pass
            time.sleep(0.002)
        return count, resident(node.process.pid) - before[0], resident(gateway) - before[1]
    node.client("secret").ok("ACL", "SETUSER", "app", "on", ">app", "~*", "+@all")
    with Load(lambda: node.client("app", "app")), concurrent.futures.ThreadPoolExecutor(len(targets)) as pool:
        counts, growth, gateway_growth = zip(*pool.map(attack, range(len(targets))))
    assert max(growth) < 64 * MEGABYTE and max(gateway_growth) < 64 * MEGABYTE, (growth, gateway_growth)
    assert node.client("app", "app")("EXISTS", "key") == b":0"
    assert node.request("GET", "/api/get?key=key", login=("app", "app"))[0] == 200
    assert (int(run("pgrep", "-P", node.process.pid)), node.client()("PING")) == (gateway, NOAUTH)
    print("%d connections; the node grew by %d MB, the gateway by %d MB" % (
        sum(counts), max(growth) // MEGABYTE, max(gateway_growth) // MEGABYTE))
