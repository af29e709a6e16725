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
