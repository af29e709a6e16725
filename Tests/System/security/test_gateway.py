"""The HTTP gateway: callers without a login, HTTPS and tokens."""

import base64
import hashlib
import hmac
import json
import os
import socket
import subprocess
import time

from ..harness import GONE, SERVER, run, wait
from ..harness.marks import slow
from ..harness.nodes import resident
from ..harness.resp import log_in

GATEWAY = os.path.join(os.path.dirname(SERVER), "skein-gateway")


def test_bodies_wait_for_the_login(site):
    node, = site.cluster(1, "requirepass secret", "http-port {http}")
    node.serves_http()
    gateway = int(run("pgrep", "-P", node.process.pid))
    before, clients = resident(gateway), [log_in(node.http) for _ in range(4)]
    for client, header in zip(clients, (b"", b"Authorization: Bearer wrong\r\n") * 2):
        client.socket.settimeout(3)
        try:
            client.send(b"POST /api/set HTTP/1.1\r\nHost: localhost\r\n%sContent-Length: 15000000\r\n\r\n" % header + b" " * 14_900_000)
        except GONE:
            pass
    assert resident(gateway) - before < 20 << 20, "%d MB more" % (resident(gateway) - before >> 20)
    assert node.request("PUT", "/set/key", json.dumps("x" * 6_000_000), "secret")[0] == 200
    # A chunk for each line.
    assert json.loads(node.request("POST", "/api/import", iter([b'{"key":"%d","value":""}\n' % at for at in range(3000)]), "secret")[1])["succeeded"] == 3000


def test_dns_rebinding(site):
    node, = site.cluster(1, "bind *", "protected-mode no", "http-port {http}")
    node.serves_http()
    assert node.request("GET", "/api/export", Host="attacker.example.com:%d" % node.http)[0] == 403
    for host in "10.0.0.1:8081", "[fe80::1]", "node1", "skein.default.svc":
        assert node.request("GET", "/api/export", Host=host)[0] == 200, host
    node.stop()
    node.start("--http-allowed-hosts", "Store.example.com").serves_http()
    assert [node.request("GET", "/api/export", Host=host)[0] for host in ("store.example.com", "example.com")] == [200, 403]


def test_https_and_a_node_with_tls_only(site):
    authority, other = site.authority(), site.authority("other")
    pem = site.file("node.pem", run("cat", *authority.issue("node")))
    node = site.members(3, "port 0", "tls-port {tls}", "tls-cert-file " + pem, "tls-key-file " + pem, "requirepass secret",
                        "tls-ca-cert-file " + site.file("both.crt", run("cat", authority.file, other.file)),
                        "tls-auth-clients-user cn", "user node on ~* +@all", "initial-groups 4", "http-port {http}", "http-tls yes")
    node = [each.start() for each in node][0]
    certificate = authority.issue("caller")
    context = authority.context(*certificate)
    node.serves_http(context)
    for key in "abcd":
        assert node.request("PUT", "/set/" + key, '"value"', "secret", context)[0] == 200
    # The gateway's certificate names a user, but its callers must not become that user.
    assert node.request("GET", "/get/a", tls=context)[0] == 401
    site.file("node.pem", run("cat", *other.issue("node")))
    wait(lambda: node.request("GET", "/get/a", None, "secret", other.context(*certificate)) == (200, b'"value"'), "the new certificate is shown")


def encode(data):
    return base64.urlsafe_b64encode(data if isinstance(data, bytes) else json.dumps(data).encode()).rstrip(b"=").decode()


def token(sign, algorithm, header=None, **changes):
    claims = {"iss": "issuer", "aud": ["other", "skein"], "exp": time.time() + 600, "name": "app", **changes}
    text = encode({"alg": algorithm, "typ": "JWT", **(header or {})}) + "." + encode({k: v for k, v in claims.items() if v is not None})
    return text + "." + encode(sign(text.encode()))


def rsa_key(site, name):
    """Returns a function that signs, the public key's file, and the key as a JWK."""
    private, public = site.path(name + ".key"), site.path(name + ".pub")
    run("openssl", "genrsa", "-out", private, 2048)
    run("openssl", "rsa", "-in", private, "-pubout", "-out", public)
    modulus = bytes.fromhex(run("openssl", "rsa", "-in", private, "-noout", "-modulus").strip().split("=")[1])
    return (lambda data: subprocess.check_output(["openssl", "dgst", "-sha256", "-sign", private], input=data), public,
            {"kty": "RSA", "kid": name, "alg": "RS256", "n": encode(modulus), "e": "AQAB"})


def start_with_tokens(site, *lines):
    node, = site.cluster(1, "http-port {http}", "requirepass secret", "user app on ~app:* +@all", "user gone off ~* +@all",
                         "http-jwt-issuer issuer", "http-jwt-audience skein", "http-jwt-user-claim name", *lines)
    node.serves_http()
    return node, lambda text, key="app:key": node.request("GET", "/api/get?key=" + key, login=text)[0]


def test_tokens(site):
    (sign, public, _), (forge, _, _) = rsa_key(site, "right"), rsa_key(site, "wrong")
    node, status = start_with_tokens(site, "http-jwt-algorithm rs256", "http-jwt-key-file " + public)
    good = token(sign, "RS256")
    assert [status(good), status(good, "other"), status("secret", "other"), status(token(sign, "RS256", aud="skein"))] == [200, 403, 200, 200]
    public_as_secret = lambda data: hmac.digest(run("cat", public).encode(), data, hashlib.sha256)
    for bad in [token(forge, "RS256"), token(lambda _: b"", "none"), token(public_as_secret, "HS256"), good[:-8], "ey.ey.ey",
                "eyJ4IjoxZTE5fQ.e30.AA", token(sign, "RS256", {"crit": ["b64"]}),
                *[token(sign, "RS256", **change) for change in (
                    {"exp": time.time() - 60}, {"exp": None}, {"exp": "never"}, {"nbf": time.time() + 60}, {"nbf": "later"}, {"iss": "other"},
                    {"iss": None}, {"aud": "other"}, {"aud": None}, {"name": None}, {"name": "nobody"}, {"name": "gone"},
                    {"name": "skein join"}, {"name": ["app", "default"]})]]:
        assert status(bad) == 401, bad
    node.client("secret").ok("ACL", "SETUSER", "app", "off")
    assert status(good) == 401


@slow
def test_tokens_of_each_algorithm(site):
    """With the key as PEM, and in a key set behind keys that do not suit."""
    def sign(algorithm, key, data):
        if algorithm == "EdDSA":
            return subprocess.check_output(["openssl", "pkeyutl", "-sign", "-rawin", "-inkey", key, "-in", site.file("data", data.decode())])
        padding = ["-sigopt", "rsa_padding_mode:pss", "-sigopt", "rsa_pss_saltlen:digest"] if algorithm == "PS256" else []
        signature = subprocess.check_output(["openssl", "dgst", "-sha" + algorithm[2:], *padding, "-sign", key], input=data)
        if algorithm not in curves:
            return signature
        listing = subprocess.check_output(["openssl", "asn1parse", "-inform", "der"], input=signature).decode()
        return b"".join(int(line.split(":")[-1], 16).to_bytes(curves[algorithm][1], "big") for line in listing.splitlines()[1:])

    def as_jwk(algorithm, key):
        der = subprocess.check_output(["openssl", "pkey", "-pubout", "-outform", "der", "-in", key])
        if algorithm in curves:
            curve, size = curves[algorithm]
            # Without leading zeros, as some providers write them.
            return {"kty": "EC", "crv": curve, "x": encode(der[-2 * size:-size].lstrip(b"\0")), "y": encode(der[-size:].lstrip(b"\0"))}
        if algorithm == "EdDSA":
            return {"kty": "OKP", "crv": "Ed25519", "x": encode(der[-32:])}
        return {"kty": "RSA", "n": encode(der[-261:-5]), "e": "AQAB"}

    curves = {"ES256": ("P-256", 32), "ES384": ("P-384", 48), "ES512": ("P-521", 66)}
    for algorithm in "RS384", "RS512", "PS256", "EdDSA", *curves:
        kind = ["ec", "-pkeyopt", "ec_paramgen_curve:" + curves[algorithm][0]] if algorithm in curves else ["ed25519" if algorithm == "EdDSA" else "rsa"]
        right, wrong = (site.file(name, run("openssl", "genpkey", "-quiet", "-algorithm", *kind)) for name in ("right", "wrong"))
        unsuitable = [{**as_jwk(algorithm, wrong), "use": "enc"}, {**as_jwk(algorithm, wrong), "alg": "other"}, {"kty": "RSA", "n": "AQ", "e": "AQAB"}]
        for source in ("key-file " + site.file(algorithm, run("openssl", "pkey", "-pubout", "-in", right)),
                       "jwks-file " + site.file(algorithm + ".json", json.dumps({"keys": unsuitable + [as_jwk(algorithm, right)]}))):
            node, status = start_with_tokens(site, "http-jwt-algorithm " + algorithm.lower(), "http-jwt-" + source)
            good, forged = (token(lambda data: sign(algorithm, key, data), algorithm, {"x": 1e19}, exp=1e300, other=[{"a": "\U0001f600"}])
                            for key in (right, wrong))
            unsigned = [token(lambda _: bytes(size), algorithm) for size in (0, 64, 96, 132, 256)]
            assert [status(each) for each in (good, forged, good[:-4], *unsigned)] == [200] + [401] * 7, (algorithm, source)
            node.stop()


def test_tokens_with_a_key_set(site):
    (first, _, first_key), (second, _, second_key) = rsa_key(site, "first"), rsa_key(site, "second")
    path = site.file("keys.json", json.dumps({"keys": [first_key]}))
    _, status = start_with_tokens(site, "http-jwt-algorithm rs256", "http-jwt-jwks-file " + path)
    old, new = token(first, "RS256", {"kid": "first"}), token(second, "RS256", {"kid": "second"})
    assert [status(old), status(new)] == [200, 401]
    site.file("keys.json", json.dumps({"keys": [second_key]}))
    wait(lambda: [status(old), status(new)] == [401, 200], "the new key set applies")


def test_unusable_token_keys(site):
    def start(algorithm, option, text):
        # On a taken port, so that it ends even if it accepts the key.
        with socket.create_server(("127.0.0.1", 0)) as taken:
            return run(GATEWAY, "--port", taken.getsockname()[1], "--jwt-issuer", "issuer", "--jwt-audience", "skein", "--jwt-algorithm", algorithm,
                       option, site.file("key", text), code=None, env={"SKEIN_GATEWAY_TOKEN": "secret"})

    _, public, jwk = rsa_key(site, "rsa")
    der = subprocess.check_output(["openssl", "pkey", "-pubin", "-outform", "der", "-in", public])
    exponent_one = "-----BEGIN PUBLIC KEY-----\n%s-----END PUBLIC KEY-----\n" % base64.encodebytes(der[:-3] + b"\0\0\1").decode()
    other_curve = run("openssl", "pkey", "-pubout", stdin=run("openssl", "ecparam", "-genkey", "-noout", "-name", "secp256k1"))
    for algorithm, key, is_refused in ("rs256", run("cat", public), False), ("rs256", exponent_one, True), ("es256", other_curve, True):
        assert ("has no public key" in start(algorithm, "--jwt-key-file", key)) == is_refused, key
    for key, is_ignored in (jwk, False), ({**jwk, "e": "AQ"}, True):
        assert ("jwt-no-usable-key" in start("rs256", "--jwt-jwks-file", json.dumps({"keys": [key]}))) == is_ignored, key


def test_tokens_with_a_shared_secret(site):
    secret = "0123456789abcdef" * 2
    _, status = start_with_tokens(site, "http-jwt-algorithm hs256", "http-jwt-key-file " + site.file("key", secret + "\n"))
    assert [status(token(lambda data: hmac.digest(key.encode(), data, hashlib.sha256), "HS256")) for key in (secret, "")] == [200, 401]


def test_taken_port_is_logged(site):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        # The last line races with the exit.
        for _ in range(15):
            output = run(GATEWAY, "--port", taken.getsockname()[1], code=1)
            assert "http-not-listening" in output, output
