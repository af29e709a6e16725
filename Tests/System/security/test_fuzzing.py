"""Fuzzes what the HTTP gateway parses before a login: tokens, headers, paths and bodies. It must not crash, let anybody in,
or spend more than 50 ms of processor time on a request. SKEIN_SLOWDOWN multiplies that limit."""

import base64
import contextlib
import ctypes
import hashlib
import hmac
import json
import os
import random
import re
import socket
import time

from ..harness import ROOT, SLOWDOWN, run
from ..harness.marks import long
from .test_callers import SECRET, gateway_of, signed
from .test_gateway import encode, rsa_key, start_with_tokens

LIMIT = 0.05
NUMBERS = [b"1e19", b"-1e19", b"1e308", b"1e999", b"1e-999", b"9223372036854775808", b"-9223372036854775809", b"0.1", b"-0", b"1e", b"-",
           b"NaN", b"0x10", b"9" * 400, b"0." + b"0" * 3000 + b"1", b"1e" + b"9" * 30, b"4294967296", b"-1"]
TEXTS = [b"", b"app", b"\xe2\x84\xaa", b"\xcc\x81", b"\\ud800", b"\\udc00\\ud800", b"\\ud83d\\ude00", b"\\u0000", b"\\u12", b"\\", b"\xff\xfe", b"\xf0\x9f",
         b"%", b"%f", b"%00", b"%ff", b"..", b"/", b"://", b"?", b"#", b"&", b"=", b":", b",", b" ", b"\t", b"[", b"]", b"-", b"\0", b"\r\n", b"+"]
MEMBERS = [b"alg", b"kid", b"typ", b"crit", b"x5c", b"jwk", b"exp", b"nbf", b"iss", b"aud", b"name", b"user", b"password", b"key", b"value", b"ttl",
           b"encoding", b"operations", b"op", b"commands", b"settings", b"node", b"address", b"cluster_port", b"at", b"keep"]
FIELDS = b"key prefix limit cursor after timeout encoding consistency pattern count seconds".split()
HEADERS = (b"Host Origin Skein-Console X-Request-Id traceparent Last-Event-ID X-Forwarded-For Forwarded Content-Length Transfer-Encoding "
           b"Content-Type Expect Connection Upgrade Cookie Authorization").split()
VALUES = [b"localhost", b"http://localhost", b"[::1]:80", b"10.0.0.1, [::ffff:1.2.3.4]:5", b"00-%s-%s-01" % (b"a" * 32, b"b" * 16), b"chunked",
          b"100-continue", b"base64", b"eventual", b"500ms", b"k6162", b"zz-0.1"]


class Requests:
    """Draws requests. None has a valid login, although some tokens are validly signed, so that their claims are parsed."""

    def __init__(self, seed, algorithm):
        self.rng, self.algorithm = random.Random(seed), algorithm.encode()
        with open(os.path.join(ROOT, "docs/using/openapi.yaml"), "rb") as file:
            self.routes = [(method.upper(), path) for path, text in re.findall(rb"(?m)^  (/\S+):\n((?:   .*\n)*)", file.read())
                           for method in re.findall(rb"(?m)^    (get|post|put|patch|delete):", text)] + [(b"GET", b"/"), (b"GET", b"/console/{file}")]

    def text(self):
        rng = self.rng
        piece = b"".join(rng.choices(rng.choice([TEXTS, TEXTS, NUMBERS, VALUES]), k=rng.choice([1, 1, 1, 2, 4])))
        return piece * (rng.choice([100, 4000, 15_000, 30_000, 70_000]) // (len(piece) or 1)) if rng.random() < 0.08 else piece

    def value(self, depth=0):
        rng = self.rng
        kind = rng.randrange(6 if depth < 3 else 4)
        if kind == 3 and rng.random() < 0.3:
            (opening, closing), count = rng.choice([(b"[", b"]"), (b'{"a":', b"}"), (b'[{"a":', b"}]")]), rng.choice([20, 400, 500, 2500])
            return opening * count + b"1" + closing * rng.choice([count, count, 0])
        if kind == 3 and rng.random() < 0.3:
            return b"[%s]" % b",".join([rng.choice([b"1", b"[]", b"{}", b'""', b'{"op":"get","key":""}'])] * rng.choice([500, 2500, 5000]))
        if kind == 4:
            return b"[%s]" % b",".join(self.value(depth + 1) for _ in range(rng.randrange(4)))
        return self.object(depth=depth + 1) if kind == 5 else [rng.choice(NUMBERS), b'"%s"' % self.text(), rng.choice([b"null", b"true", b'"get"']), b"1"][kind]

    def object(self, *members, depth=0):
        drawn = [b'"%s":%s' % (self.rng.choice(MEMBERS + [self.text()]), self.value(depth)) for _ in range(self.rng.choice([0, 1, 1, 2, 4]))]
        return self.mutated(b"{%s}" % b",".join([*members, *drawn]), 0.1)

    def mutated(self, data, chance):
        rng, data = self.rng, bytearray(data)
        while rng.random() < chance:
            at = rng.randrange(min(len(data), rng.choice([40, 400, 1 << 20])) + 1)
            data[at:at + rng.choice([0, 1, 1, 9])] = rng.choice([rng.randbytes(rng.randrange(3)), rng.choice(TEXTS)])
        return bytes(data)

    def authorization(self):
        rng = self.rng
        if (kind := rng.random()) < 0.2:
            return rng.choice([b"Basic " + base64.b64encode(self.text() + b":" + self.text()), b"Basic " + self.text(), b"Bearer " + self.text(),
                               b"Bearer skein-login-" + self.text()])
        claims = rng.sample([b'"iss":"issuer"', b'"aud":"skein"', b'"exp":' + rng.choice(NUMBERS), b'"name":"%s?"' % self.text()], rng.choice([2, 4, 4]))
        text = (encode(self.object(*[b'"alg":"%s"' % self.algorithm] * (kind > 0.3))) + "." + encode(self.object(*claims).replace(b'"app"', b'"?"'))).encode()
        signature = rng.choice([hmac.digest(SECRET.encode(), text, hashlib.sha256), rng.choice([rng.randbytes, bytes])(rng.choice([0, 1, 63, 64, 256, 5000]))])
        return b"Bearer " + self.mutated(text + b"." + encode(signature).encode(), 0.1)

    def draw(self):
        rng = self.rng
        method, path = rng.choice(self.routes + [(b"POST", b"/api/session")] * 5)
        in_url = lambda: re.sub(rb"[\0- ]", b"%20", self.text())
        path = re.sub(rb"{\w+}", lambda _: in_url(), path) if rng.random() < 0.9 else rng.choice([b"", b"/", b"http://", b"a://b:"]) + in_url()
        path += b"?" + b"&".join(rng.choice(FIELDS) + b"=" + in_url() for _ in range(rng.choice([0, 0, 1, 3])))
        headers = {b"Host": b"localhost", b"Connection": b"close"}
        if rng.random() < 0.6:
            headers[b"Authorization"] = self.authorization()
        body = self.object() if method != b"GET" or rng.random() < 0.05 else b""
        if body and rng.random() < 0.2:
            size = rng.choice([1, 100])
            body = b"".join(b"%x\r\n%s\r\n" % (len(body[at:at + size]), body[at:at + size]) for at in range(0, len(body), size)) + b"0\r\n\r\n"
            headers[b"Transfer-Encoding"] = b"chunked"
        else:
            headers[b"Content-Length"] = b"%d" % len(body)
        for _ in range(rng.choice([0, 0, 1, 2])):
            headers[rng.choice(HEADERS)] = self.text()
        lines = [b"%s: %s" % pair for pair in headers.items()] + [b"%s: a" % rng.choice(HEADERS)] * rng.choice([0] * 30 + [100, 900])
        return self.mutated(b"\r\n".join([b"%s %s HTTP/1.1" % (method, path), *lines, b"", body]), 0.1)


def known_attacks(algorithm):
    head = b"POST %s HTTP/1.1\r\nHost: localhost\r\n%s\r\n\r\n"
    nested = b'{"alg":"%s","x":[%s]}' % (algorithm.encode(), b",".join([b"[" * 480 + b"]" * 480] * 10))
    return [head % (b"/api/set", b"Authorization: Bearer %s.e30.AA" % encode(header).encode()) for header in (b'{"x":1e19}', nested)] + [
        head % (path, b"Transfer-Encoding: chunked") + b"1\r\n \r\n" * 1_000_000 for path in (b"/api/import", b"/api/session", b"/nowhere")]


class Target:
    def __init__(self, node, limit):
        self.node, self.limit, self.pid, clock = node, limit, gateway_of(node), ctypes.c_int()
        assert ctypes.CDLL(None).clock_getcpuclockid(self.pid, ctypes.byref(clock)) == 0
        self.clock = clock.value

    def send(self, request):
        """Returns the response, and the processor time that all threads of the gateway have spent until it closed the connection."""
        response = b""
        try:
            before = time.clock_gettime(self.clock)
            with socket.create_connection(("127.0.0.1", self.node.http), 30 * SLOWDOWN) as connection, contextlib.suppress(ConnectionError):
                with contextlib.suppress(ConnectionError):
                    connection.sendall(request)
                with contextlib.suppress(OSError):
                    connection.shutdown(socket.SHUT_WR)
                while data := connection.recv(65536):
                    response += data
            return response, time.clock_gettime(self.clock) - before
        except OSError as error:
            raise AssertionError("the gateway crashed or hangs (%s) at %.3000r\n%s" % (error, request, self.node.log()[-3000:])) from None

    def check(self, request):
        """Returns the status and the cost."""
        response, cost = self.send(request)
        # The first use of some code pays for loading it.
        for _ in range(2):
            if cost > LIMIT / 2:
                cost = min(cost, self.send(request)[1])
        assert cost <= self.limit * SLOWDOWN, "%.0f ms for %d bytes: %.3000r" % (cost * 1000, len(request), request)
        assert b"the-stored-value" not in response and b'"token"' not in response and b'"user"' not in response, "let in: %.3000r" % request
        return response[9:12].decode() or "none", cost


def start(site, algorithm):
    if algorithm == "HS256":
        key = "http-jwt-key-file " + site.file("key", SECRET)
    elif algorithm == "RS256":
        key = "http-jwt-jwks-file " + site.file("keys.json", json.dumps({"keys": [rsa_key(site, "rsa")[2]]}))
    else:
        kind = ["ed25519"] if algorithm == "EdDSA" else ["ec", "-pkeyopt", "ec_paramgen_curve:P-256"]
        key = "http-jwt-key-file " + site.file(algorithm, run("openssl", "pkey", "-pubout", stdin=run("openssl", "genpkey", "-algorithm", *kind)))
    # Tracing, logging and a trusted proxy make it parse further headers.
    node, _ = start_with_tokens(site, "http-jwt-algorithm " + algorithm.lower(), key, "auth-delay 0", "http-trusted-proxies 127.0.0.1",
                                "otlp-endpoint http://127.0.0.1:1", "otlp-sample-percent 1", "loglevel verbose")
    node.client("secret").ok("SET", "app", "the-stored-value")
    return node


def fuzz(site, seed, algorithms, seconds=0, count=0, limit=LIMIT):
    """Sends the known attacks and `count` random requests for each algorithm, and more until `seconds` have passed in all."""
    print("fuzzing the gateway: seed %d" % seed, flush=True)
    statuses, highest = {}, 0
    for algorithm in algorithms:
        node = start(site, algorithm)
        target, requests = Target(node, limit), Requests("%d %s" % (seed, algorithm), algorithm)
        pending = [requests.draw() for _ in range(count)] + known_attacks(algorithm)[::-1]
        deadline = time.monotonic() + seconds / len(algorithms)
        while pending or time.monotonic() < deadline:
            status, cost = target.check(pending.pop() if pending else requests.draw())
            statuses[status], highest = statuses.get(status, 0) + 1, max(highest, cost)
        assert node.request("GET", "/get/app", login="secret") == (200, b'"the-stored-value"')
        assert node.request("GET", "/api/session", login=signed())[0] == (200 if algorithm == "HS256" else 401)
        assert gateway_of(node) == target.pid, "the gateway's process"
        node.stop()
    return "%d requests, at most %.1f ms of processor time each; by status: %s" % (
        sum(statuses.values()), highest * 1000, ", ".join("%s %d" % pair for pair in sorted(statuses.items())))


def test_before_the_login(site):
    # The gateway that scripts/test builds is not optimized.
    print(fuzz(site, 1, ["HS256", "RS256"], count=400, limit=3 * LIMIT))


@long
def test_for_ten_minutes(site):
    print(fuzz(site, site.seed, ["HS256", "RS256", "ES256", "EdDSA"], 600))
