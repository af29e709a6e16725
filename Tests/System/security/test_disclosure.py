"""What a user or a backup must not reveal: the names of other keys, the contents of etcd tenants, and `requirepass`."""

from ..harness import TOOL, run, wait
from ..harness.resp import log_in
from .support import NOAUTH, files


def names_in(reply):
    """All key names in a reply, however they are nested."""
    if isinstance(reply, tuple):
        return {name for element in reply[1] for name in names_in(element)}
    assert not reply.startswith(b"-"), reply
    return {reply[1:].decode()} if reply.startswith((b"$shop:", b"$session:")) else set()


def check_listings(site, groups):
    node, _, _ = site.cluster(3, "initial-groups %d" % groups, "redirect-port {redirect}")
    admin, own = node.client(), {"shop:{%d}" % number for number in range(20)}
    for number in range(20):
        admin.ok("MSET", "shop:{%d}" % number, 1, "session:{%d}" % number, 1)
    admin.ok("ACL", "SETUSER", "shop", "on", ">shop", "~shop:*", "%W~session:*", "+@all", "-@admin")
    client = node.client("shop", "shop")

    def in_transaction(*words):
        for command in ("MULTI",), ("TIME",), words:
            client(*command)
        return client("EXEC")[1][1]

    def in_script(*words):
        return client("EVAL", "return redis.call(unpack(ARGV))", 0, *words)

    for ask in client, in_transaction, in_script:
        assert names_in(ask("KEYS", "*")) == own
        for command in "SCAN", "CLUSTERSCAN":
            cursor, found = None, set()
            while cursor != b"0":
                reply = ask(command, cursor or 0, "COUNT", 1000)
                found |= names_in(reply)
                cursor = reply[1][0][1:]
            assert found == own, command
    assert client("RANDOMKEY").startswith(b"-NOPERM")
    in_cluster = log_in(node.redirect, "shop", "shop")
    assert names_in(in_cluster("CLUSTER", "GETKEYSINSLOT", in_cluster("CLUSTER", "KEYSLOT", "1")[1:], 10)) == {"shop:{1}"}
    assert len(names_in(admin("KEYS", "*"))) == 40


def test_listings_of_one_group(site):
    check_listings(site, 1)


def test_listings_of_four_groups(site):
    check_listings(site, 4)


def test_tenants_need_a_grant(site):
    node, = site.cluster(1)
    for rules, is_granted in (("~* +@read +@write -@dangerous", False), ("~* +@all -@dangerous", False), ("~e* +@read", False),
                              ("~* +@read (~other +skein.etcd)", False), ("~* +@read +skein.etcd|renew", False),
                              ("~etcd:default:* +@read", True), ("~* +skein.etcd", True), ("~* +@all", True)):
        node.client().ok("ACL", "SETUSER", "app", "reset", "on", ">app", *rules.split())
        reply = node.client("app", "app")("SKEIN.ETCD", "STATUS", "default")
        assert ("NOPERM" not in repr(reply)) == is_granted, rules


def test_password_is_stored_as_a_digest(site):
    first, second = "Zq7-founding-Xw9", "Jk3-changed-Vb5"
    members = site.cluster(3, "requirepass " + first, "archive-url file://" + site.path("archive"))
    admin = members[0].client(first)
    admin.ok("CONFIG", "SET", "requirepass", second)
    assert admin("CONFIG", "GET", "requirepass")[1][1] == b"$" + second.encode()
    other = members[1].client(second)
    digest = other("CONFIG", "GET", "requirepass")[1][1][1:]
    # Tools read a value and write it back. The digest itself is no password.
    other.ok("CONFIG", "SET", "requirepass", digest)
    other.ok("CONFIG", "REWRITE")
    assert members[2].client()("AUTH", digest).startswith(b"-WRONGPASS")
    other.ok("SET", "k", "v")
    wait(lambda: b"archive_lag_ms:0" in other("INFO", "archive"), "the archive is current")
    run(TOOL, "backup", site.path("backups"), "--host", "127.0.0.1:%d" % members[0].port, "--password", second)
    for node in members:
        node.stop()
    for directory in site.path("archive"), site.path("backups"), members[0].dir:
        for path, contents in files(directory).items():
            assert first.encode() not in contents and second.encode() not in contents, path
    restored = site.node("restored")
    restored.write()
    run(TOOL, "restore", site.path("backups"), "--config", restored.file)
    assert restored.start().ready().client()("GET", "k") == NOAUTH
    assert restored.client(second)("GET", "k") == b"$v"
