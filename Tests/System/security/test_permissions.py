"""Every command is checked on every path, and so is every key that it touches."""

import json
import random

from Tests.Tools.differential import commands as catalogue
from Tests.Tools.differential.compare import mismatch
from Tests.Tools.differential.generator import FILLED_KEYS, Generator
from ..harness.marks import slow
from ..harness.resp import is_error, log_in
from .support import NOAUTH, fields

NO_KEY = b"-NOPERM No permissions to access a key"
ABORTED = b"-EXECABORT Transaction discarded because of previous errors."
# Redis's own, and what load balancers, Sentinel clients and connection pools need.
WITHOUT_LOGIN = {b"auth", b"hello", b"quit", b"reset", b"sentinel", b"skein.ready", b"skein.health", b"skein.pipeline", b"skein.proxy", b"skein.strict", b"skein.tag"}
# They reply with a fixed text, or with the caller's own permissions.
NEVER_DENIED = {b"skein.session|help", b"skein.etcd|rights"}
# They touch nothing by themselves; SKEIN.ONCE and SKEIN.ASK need the permission of the command that they carry.
WITHOUT_PERMISSION = {b"skein.once", b"skein.ask", b"skein.session|open", *NEVER_DENIED}
MINE = [b"mine:%d" % number for number in range(8)]  # in several groups
CALL = b"return redis.pcall(unpack(ARGV))"


def no_command(user, name):
    return b"-NOPERM User %s has no permissions to run the '%s' command" % (user, name)


def all_commands(client):
    """For each command and subcommand: its name, a request for it, and whether that has keys."""
    rng = random.Random(1)
    forms = catalogue.REQUIRED_FORMS + catalogue.EXTRA_FORMS
    entries = [entry[1] for entry in client("COMMAND")[1]]
    for entry in [each for parent in entries for each in [sub[1] for sub in parent[9][1]] or [parent]]:
        name, arity = entry[0][1:], int(entry[1][1:])
        words = name.split(b"|")
        plain = words + [b"1"] * (abs(arity) - len(words))
        if not entry[8][1] or b"+not_key" in fields(entry[8][1][0])["flags"][1]:
            yield name, plain, False
            continue
        drawn = [form.build(rng) for form in forms if form.name.lower().encode() == words[0] for _ in range(5)]
        keyed = [argv for argv in [plain, plain + [b"1"], *drawn] if [word.lower() for word in argv[:len(words)]] == words
                 and not is_error(keys := client("COMMAND", "GETKEYS", *argv)) and keys[1]]
        assert keyed, "no request with keys for %s" % name
        yield name, min(keyed, key=len), True


def state(client):
    keys = sorted(client("KEYS", "*")[1])
    return [keys, [(client("DUMP", key[1:]), client("PEXPIRETIME", key[1:])) for key in keys], client("ACL", "LIST"),
            client("CONFIG", "GET", "*"), client("FUNCTION", "LIST"), len(client("SKEIN.GROUPS")[1])]


def refused_everywhere(clients, argv, error, script_error):
    """Returns the number of refusals. Clients may run scripts and transactions on the keys in MINE, and nothing else."""
    name = argv[0].lower()
    for client in clients:
        if name not in (b"multi", b"exec", b"eval", b"set") or error == NO_KEY:
            assert client(*argv) == error, argv
            assert client("SKEIN.ONCE", client.session, 1, *argv) == error, argv
            for keys in MINE[:1], MINE:
                client.ok("MULTI")
                for key in keys:
                    client("SET", key, "changed")
                assert client(*argv) == error, argv
                assert client("EXEC") == ABORTED, argv
        if name != b"set" or error == NO_KEY:
            for keys in MINE[:1], MINE:
                reply = client("EVAL", CALL, len(keys), *keys, *argv)
                assert is_error(reply) and (script_error in reply or b"not allowed from script" in reply), (argv, reply)
    return 6 * len(clients)


def test_matrix(site):
    members = site.cluster(3, "requirepass secret", "initial-groups 4", "redirect-port {redirect}", "cross-slot yes",
                           "enable-debug-command yes", "auth-timeout 3600")
    admin = members[0].client("secret")
    for argv in FILLED_KEYS + [[b"SET", key, b"value"] for key in MINE + [b"1"]]:
        admin(*argv)
    admin.ok("ACL", "SETUSER", "nothing", "on", ">x", "~*", "&*")
    admin.ok("ACL", "SETUSER", "little", "on", ">x", "~*", "&*", "+multi", "+exec", "+eval", "+set")
    admin.ok("ACL", "SETUSER", "elsewhere", "on", ">x", "~mine:*", "&*", "+@all")
    before, count, total = state(admin), 0, 0
    # One of the nodes leads a key's group, and the others forward.
    anonymous, nothing = ([log_in(port, *login) for node in members for port in (node.port, node.redirect)]
                          for login in ((), ("nothing", "x")))
    little, elsewhere = ([node.client(name, "x") for node in members] for name in ("little", "elsewhere"))
    for client in little + elsewhere:
        client.session = client("SKEIN.SESSION", "OPEN")[1:]
    for name, argv, has_keys in all_commands(admin):
        if name.split(b"|")[0] in WITHOUT_LOGIN:
            continue
        total += 1
        error = no_command(b"nothing", name)
        for clients, expected in (anonymous, NOAUTH), (nothing, error):
            if expected == error and name in WITHOUT_PERMISSION:
                continue
            if name == b"exec":
                expected = b"-EXECABORT Transaction discarded because of: " + expected[1:]
            for client in clients:
                assert client(*argv) == expected, argv
                count += 1
        if name not in WITHOUT_PERMISSION:
            count += refused_everywhere(little, argv, no_command(b"little", name), b"has no permissions to run")
        if has_keys:
            count += refused_everywhere(elsewhere, argv, NO_KEY, b"No permissions to access a key")
    for argv, name in (("CONFIG", "SET", "timeout", 7), b"config|set"), (("INFO",), b"info"):
        for client in nothing:
            assert client("SKEIN.ASK", "ALL", *argv) == no_command(b"nothing", name)
    assert state(admin) == before
    assert total > 250, total
    print("%d commands, about %d refusals" % (total, count))


def test_indirect_keys(site):
    """Keys that are no argument of the command: SORT's patterns, functions, ranges and backups."""
    members = site.cluster(3, "initial-groups 4")
    admin = members[0].client()
    admin("RPUSH", "mine:list", "a")
    admin.ok("MSET", "secret:a", "classified", "read:a", "1")
    admin("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function(k, a) return redis.call(unpack(a)) end)")
    admin.ok("ACL", "SETUSER", "app", "on", ">x", "~mine:*", "%R~read:*", "%W~write:*", "+@all")
    for client in [node.client("app", "x") for node in members]:
        for words in (["SORT", "mine:list", "ALPHA", "GET", "secret:*"], ["SORT_RO", "mine:list", "BY", "secret:*", "ALPHA"],
                      ["SORT", "mine:list", "ALPHA", "STORE", "secret:a"], ["SORT", "mine:list", "ALPHA", "STORE", "read:a"],
                      ["SET", "write:a", "1", "GET"], ["COPY", "secret:a", "mine:a"], ["RENAME", "read:a", "mine:a"],
                      ["GEORADIUS", "mine:g", 0, 0, 1, "m", "STORE", "mine:h", "STORE", "secret:a"], ["GET", "secret:a"]):
            for wrapper in [], ["FCALL", "f", 0], ["FCALL", "f", len(MINE), *MINE], ["EVAL", CALL, 1, "mine:list"]:
                reply = client(*wrapper, *words)
                assert is_error(reply) and b"permission" in reply, (wrapper, words, reply)
        assert client("SKEIN.RANGE", "mine:", "mine;") == ("*", [b"$mine:list"])
        assert client("SKEIN.RANGE", "mine:", "")[:7] == b"-NOPERM"
        assert client("EVAL", "return redis.acl_check_cmd('get', 'read:a')", 0) == b":1"
        assert client("EVAL", "return redis.acl_check_cmd('get', 'write:a')", 0) != b":1"
        client.ok("SET", "write:a", "1")
    assert admin("MGET", "secret:a", "read:a") == ("*", [b"$classified", b"$1"])


# Their replies depend on all keys. As in Redis, only command rules restrict them.
KEYLESS = {b"KEYS", b"DBSIZE", b"SCAN", b"RANDOMKEY", b"SWAPDB", b"FLUSHDB", b"FLUSHALL"}


@slow
def test_touched_keys_were_checked(site):
    """Two nodes get the same random commands. The keys that the user may not use exist on one of them only. If a command
    touched one unchecked, either the replies would differ, or that key would change."""
    seed = random.randrange(1 << 32)
    print("touched_keys_were_checked: seed %d" % seed)
    rng, servers = random.Random(seed), [site.cluster(1, "initial-groups 4")[0] for _ in range(2)]
    admins = [node.client() for node in servers]
    known = {entry[1][0][1:].decode().upper() for entry in admins[0]("COMMAND")[1]}
    generator, executed, denied = Generator(rng, known), 0, 0
    families = [name for name in generator.families if name not in ("connection", "server")]
    for _ in range(20):
        for admin in admins:
            admin.ok("FLUSHALL")
        allowed = rng.sample("0123", 2)
        for admin in admins:
            admin.ok("ACL", "SETUSER", "app", "reset", "on", ">x", "+@all", "~*[%s]" % "".join(allowed))
            for argv in FILLED_KEYS:
                admin(*argv)
        forbidden = [kind + digit for kind in "slhtzx" for digit in "0123" if digit not in allowed]
        admins[1]("DEL", *forbidden)
        for key in forbidden:
            admins[0]("COPY", key[0] + "0", key)

        def hidden():
            return [{key: admin("DUMP", key[1:]) + admin("PEXPIRETIME", key[1:]) for key in admin("KEYS", "*")[1]
                     if key[-1:].decode("latin-1") not in allowed} for admin in admins]
        before, clients = hidden(), [node.client("app", "x") for node in servers]
        for _ in range(400):
            argv = generator.command(rng.choice(families))
            if argv[0].upper() in KEYLESS:
                continue
            wrapper = [b"EVAL", CALL, b"0"] if rng.random() < 0.2 and len(argv) < 100 else []
            one, other = (client(*wrapper, *argv) for client in clients)
            assert not mismatch(argv, one, other), (argv, one, other)
            denied += is_error(one) and (b"NOPERM" in one or b"ACL failure" in one)
            executed += not is_error(one)
        assert hidden() == before
    assert min(executed, denied) > 500, (executed, denied)
    print("%d commands executed, %d denied" % (executed, denied))


def test_matrix_of_http(site):
    node = site.cluster(3, "requirepass secret", "initial-groups 4", "http-port {http}")[0]
    admin, pair = node.client("secret"), {"key": "key", "value": "stolen"}
    admin.ok("SET", "key", "classified")
    admin.ok("ACL", "SETUSER", "nothing", "on", ">x", "~*")
    admin.ok("ACL", "SETUSER", "elsewhere", "on", ">x", "~mine:*", "+@all")
    node.serves_http()
    before = state(admin)
    requests = [
        ("POST", "/api/set", pair), ("GET", "/api/get?key=key", None), ("DELETE", "/api/delete?key=key", None),
        ("GET", "/api/list?prefix=k", None), ("GET", "/api/export", None), ("POST", "/api/import", pair),
        ("PUT", "/store", pair), ("GET", "/store/key", None), ("DELETE", "/store/key", None), ("PUT", "/set/key", "stolen"),
        ("GET", "/get/key", None),
        *[("POST", "/api/batch", {"operations": [{"op": op, **pair} if op == "set" else {"op": op, "key": "key"}]})
          for op in ("set", "get", "delete")]]
    for method, path, body in requests:
        for login, expected in (None, 401), (("elsewhere", "wrong"), 401), (("nothing", "x"), 403), (("elsewhere", "x"), 403):
            status, text = node.request(method, path, body and json.dumps(body), login)
            assert status == expected and b"classified" not in text, (method, path, login, status, text)
    for path in "/metrics", "/api/stats":
        assert [node.request("GET", path, login=login)[0] for login in (None, ("nothing", "x"))] == [401, 403], path
    assert state(admin) == before
    login = "elsewhere", "x"
    assert node.request("PUT", "/set/mine:a", '"1"', login)[0] == 200
    assert json.loads(node.request("GET", "/api/list?prefix=mine:", login=login)[1])["pairs"] == [{"key": "mine:a", "value": "1"}]
    admin.ok("ACL", "SETUSER", "elsewhere", "resetpass", ">y")
    assert node.request("GET", "/get/mine:a", login=login)[0] == 401


def test_names_are_bytes(site):
    """Swift's strings take the Kelvin sign for K, and all invalid UTF-8 for one character."""
    authority, kate, kelvin = site.authority(), "Kate", "\u212Aate"
    node, = site.cluster(1, "tls-port {tls}", *authority.directives(), "tls-auth-clients-user cn", "sentinel-master-name Kate")
    admin = node.client()
    for name, other in (kate, kelvin), (kelvin, kate):
        admin.ok("ACL", "SETUSER", name, "on", ">" + name, "~%s:*" % name, "&" + name, "+@all")
        client = node.client(name, name)
        client.ok("SET", name + ":key", name)
        for words in ["GET", other + ":key"], ["EVAL", CALL, 0, "GET", other + ":key"], ["PUBLISH", other, 1], ["AUTH", name, other]:
            assert is_error(client(*words)), words
    assert log_in(node.tls, tls=authority.context(*authority.issue(kate)))("ACL", "WHOAMI") == b"$Kate"
    admin.ok("ACL", "SETUSER", "app", "on", ">x", "~*", "+get|kate", b"+get|\xfe", "+strlen|\u00e9", "+strlen|e\u0301")
    client = node.client("app", "x")
    assert [is_error(client("GET", key)) for key in (kate, b"\xfe", kelvin, b"\xff")] == [False, False, True, True]
    assert [client("STRLEN", key) for key in ("\u00e9", "e\u0301")] == [b":0", b":0"]
    for words in (["ACL", "SETUSER", "app", "all\u212Aeys"], ["ACL", "SETUSER", "app", "+\u212Aeys"], ["SENTINEL", "MASTER", kelvin],
                  ["CONFIG", "SET", "tcp-\u212Aeepalive", 1], ["CONFIG", "SET", "maxmemory", "900000\u212Ab"]):
        assert is_error(admin(*words)), words
    admin.ok("ACL", "SETUSER", "redundant", "+@all", "+select|0")
    assert fields(admin("ACL", "GETUSER", "redundant"))["commands"] == b"$+@all +select|0"
    assert "ASCII" in site.node("n2", "zone " + kelvin).refusal()


def test_every_command_can_be_denied_by_name(site):
    node, = site.cluster(1, "enable-debug-command yes")
    admin = node.client()
    admin.ok("ACL", "SETUSER", "app", "on", ">x", "~*", "&*")
    client = node.client("app", "x")
    session = admin("SKEIN.SESSION", "OPEN")[1:]
    carriers = {b"skein.ask": ["SKEIN.ASK", "ALL", "INFO"], b"skein.once": ["SKEIN.ONCE", session, 1, "SET", "key", 1],
                b"skein.session|open": ["SKEIN.SESSION", "OPEN"]}
    for name, argv in carriers.items():
        for rules in ["+@all"], ["-@all", "+info", "+set"], ["+@all", "(+get ~other)"]:
            admin.ok("ACL", "SETUSER", "app", "clearselectors", *rules)
            assert not is_error(client(*argv)), (rules, argv)
            admin.ok("ACL", "SETUSER", "app", b"-" + name.split(b"|")[0])
            assert client(*argv) == no_command(b"app", name), rules
    admin.ok("ACL", "SETUSER", "app", "clearselectors", "+@all", *[b"-" + entry[1][0][1:] for entry in admin("COMMAND")[1]])
    for name, argv, _ in all_commands(admin):
        if name.split(b"|")[0] not in WITHOUT_LOGIN and name not in NEVER_DENIED:
            assert no_command(b"app", name)[1:] in client(*argv), argv
    assert client("SKEIN.ETCD", "RIGHTS", "default") == ("*", [("*", []), ("*", [])])


def test_once_sessions_of_other_users_stay(site):
    node, = site.cluster(1, "once-max-size 64kb")
    for name in "quiet", "greedy":
        node.client().ok("ACL", "SETUSER", name, "on", ">x", "~*", "+@all")
    quiet, greedy = node.client("quiet", "x"), node.client("greedy", "x")
    used, unused = (quiet("SKEIN.SESSION", "OPEN")[1:] for _ in range(2))
    assert quiet("SKEIN.ONCE", used, 1, "INCR", "visits") == b":1"
    greedy.ok("SET", "large", "x" * 4000)
    sessions = [greedy("SKEIN.SESSION", "OPEN")[1:] for _ in range(40)]
    for session in sessions:
        assert len(greedy("SKEIN.ONCE", session, 1, "GET", "large")) == 4001
    assert greedy("SKEIN.SESSION", "OPEN", "WINDOW", 1, used.split(b"-")[3])[:17] == b"-ERR syntax error"
    node.client().ok("SAVE")
    node.stop()
    node.start().ready()
    quiet, greedy = node.client("quiet", "x"), node.client("greedy", "x")
    assert greedy("SKEIN.ONCE", sessions[0], 1, "GET", "large")[:12] == b"-ONCEEXPIRED"
    assert [quiet("SKEIN.ONCE", session, 1, "INCR", "visits") for session in (used, unused)] == [b":1", b":2"]
