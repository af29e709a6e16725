"""A cluster in which one node runs this release, and two run the previous one."""

import os

from ..harness import PREVIOUS, wait
from ..harness.resp import Error, table


def mixed(site, *lines):
    """Returns the nodes, the new one first."""
    members = site.members(3, "cluster-version-hold yes", *lines)
    for node in members[1:]:
        node.server = os.path.join(PREVIOUS, "skein-server")
    return [node.ready() for node in [node.start() for node in members]]


def test_rules_that_name_new_commands(site):
    """An old node would exit. The names come from the programs, so that a future command cannot be forgotten."""
    members = mixed(site)
    new, old = (site.client(node.port) for node in members[:2])
    names = set(site.client(site.node("single").start().ready().port)("COMMAND LIST")) - set(old("COMMAND LIST"))
    assert names
    for name in names:
        reply = new("ACL", "SETUSER", "user", b"+" + name)
        assert isinstance(reply, Error) and "needs cluster version" in reply, name
    assert new("ACL SETUSER user +@all -ft.search") == "OK"
    for node in members:
        node.check()


def test_aggregation_through_an_old_node(site):
    members = mixed(site)
    new, old = (site.client(node.port) for node in members[:2])
    assert new("FT.CREATE documents ON JSON SCHEMA $.n AS n NUMERIC") == "OK"
    assert new.many([["JSON.SET", "document:%d" % number, "$", '{"n": %d}' % number] for number in range(12)]) == ["OK"] * 12
    wait(lambda: old("SKEIN.TRANSFER 1 n1") and table(members[1].port, "SKEIN.GROUPS")[0]["leader"] == "1", "the new node leads")
    assert old("FT.AGGREGATE documents * GROUPBY 0 REDUCE SUM 1 @n AS sum DIALECT 3") == [1, [b"sum", b"66"]]
