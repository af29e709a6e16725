"""A thousand users exceed a log entry and a frame. They must survive every path that the cluster's settings take."""

import time

from ..harness import parallel, wait
from ..harness.resp import Error, log_in
from .support import wait_until_archived

COUNT = 1000


def rules(number, password="secret"):
    """Like those of the tutorial's application."""
    return "shop{0} on >{1}{0} ~shop{0}:* &shop{0}:* +@all -@dangerous -scan -randomkey -function -script|flush".format(number, password)


def has_users(port, password="secret"):
    """Nodes change all users at once, so three of them and the count stand for all."""
    def is_confined(number):
        client = log_in(port)
        return (client("AUTH", "shop%d" % number, "%s%d" % (password, number)) == b"+OK" and client("GET", "other").startswith(b"-NOPERM")
                and client("EXISTS", "shop%d:x" % number) == b":0")
    return len(log_in(port)("ACL", "USERS")[1]) == COUNT + 1 and all(map(is_confined, [0, COUNT // 2, COUNT - 1]))


def test_thousand_users(site):
    file = site.file("users.acl", "".join("user %s\n" % rules(number) for number in range(COUNT - 60)))
    primary = site.primary("archive-interval 100", "aclfile " + file)
    wait(lambda: len(site.client(primary.port)("ACL USERS")) == COUNT - 59, "the users of the file are in force")

    def add(node, first):
        client = site.client(node.port)
        return [client("ACL SETUSER " + rules(number)) for number in range(first, first + 20)]
    begun = time.monotonic()
    assert parallel(lambda at: add(primary.nodes[at], COUNT - 60 + 20 * at), range(3)) == [["OK"] * 20] * 3
    print("measured: ACL SETUSER beside %d users takes %.0f ms" % (COUNT, (time.monotonic() - begun) / 60 * 1000))
    assert all(has_users(node.port) for node in primary.nodes)

    # Every user changes, while one node is down.
    absent = primary.nodes[2]
    del primary.serving[absent]
    absent.kill()
    site.file("users.acl", "".join("user %s\n" % rules(number, "new") for number in range(COUNT)))
    client = site.client(primary.port)
    assert client("ACL LOAD") == "OK"
    site.file("users.acl", "".join("user %s\n" % rules(number) for number in range(2 * COUNT)))
    refusal = client("ACL LOAD")
    assert isinstance(refusal, Error) and "must not exceed 262144 bytes" in refusal
    site.file("users.acl", "")
    primary.start([absent])
    primary.add(1)
    assert client("SAVE") == "OK"
    primary.crash(primary.nodes[0])
    for node in primary.nodes:
        wait(lambda: has_users(node.port, "new"), node.name + " has the new users")

    standby = site.standby(count=1)
    wait(lambda: has_users(standby.port, "new"), "the standby has the users")
    wait_until_archived(primary)
    restored, configuration = site.new_node()
    site.restore("latest", "--config", configuration)
    assert has_users(restored.start().wait_until_serving().port, "new")
    # It reads the restored cluster's first entries from the log.
    joiner = site.node("joiner", "join 127.0.0.1:%d" % restored.port).start().wait_until_serving()
    assert site.client(joiner.port)("ACL SETUSER shop1 off") == "OK"
    assert has_users(joiner.port, "new")
    restored.check()


def many_users(site):
    """The directive for a file that closes the default user."""
    lines = ["default off", "admin on >secret ~* &* +@all", *map(rules, range(COUNT))]
    return "aclfile " + site.file("users.acl", "".join("user %s\n" % line for line in lines))


def test_founding_a_standby(site):
    """The first entry cannot hold the users, but must hold the other settings."""
    primary = site.primary(count=1)
    assert site.client(primary.port)("SET key value") == "OK"
    standby = site.node("standby", "standby-of " + site.storage.url, many_users(site), *site.allowed_urls)
    standby.environment = site.environment
    standby.start()

    def as_admin(*words):
        client = standby.client()
        return client("AUTH", "admin", "secret") == b"+OK" and client(*words)
    wait(lambda: as_admin("GET", "key") == b"$value", "the standby follows", 60)
    assert as_admin("SET", "key", "other").startswith(b"-READONLY")


def test_founder_without_the_users(site):
    """Its password must not replace the users, which arrive a moment after the founding."""
    for _ in range(3):
        members = site.members(3)
        # The third never stands for election, so its file does not found the cluster.
        for node, lines in zip(members, [[many_users(site)]] * 2 + [["requirepass other", "election-timeout 9000"]]):
            node.lines += lines
            node.start()
        wait(lambda: members[2].client()("AUTH", "shop7", "secret7") == b"+OK", "the third founder has the users")
        assert members[2].client()("AUTH", "other").startswith(b"-WRONGPASS")
        assert "settings-from-file" not in members[2].log(), "it has raced the others"
        for node in members:
            node.kill()
