"""A cluster in which one node runs this release, and two run the previous one."""

import json
import os
import random

import pytest

from Tests.Tools.differential.modules.cases import QUERIES, execute, is_refusal, verdict
from Tests.Tools.differential.modules.main import search_episode, shown
from Tests.Tools.differential.modules.schemas import INDEX
from ..harness import PREVIOUS, wait
from ..harness.resp import Connection, Error, table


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
    for name in set(site.client(site.node("single").start().ready().port)("COMMAND LIST")) - set(old("COMMAND LIST")):
        reply = new("ACL", "SETUSER", "user", b"+" + name)
        assert isinstance(reply, Error) and "needs cluster version" in reply, name
    assert new("ACL SETUSER user +@all -ft.search") == "OK"
    for node in members:
        node.check()


def test_long_replies(site):
    """An old node would exit at an entry that tells it to keep or to free a long reply."""
    members = mixed(site)
    job = b"j" * 2_000_000
    for leader in 1, 2:
        place_leaders(site, members, [leader])
        for node in members:
            client = site.client(node.port)
            assert [client("RPUSH", "jobs", job), client("LPOP jobs"), client("DEL jobs")] == [1, job, 0]
    for node in members:
        node.check()


def place_leaders(site, members, numbers):
    """Makes these nodes the leaders of groups 1, 2 and so on."""
    client = site.client(members[0].port)
    for group, number in enumerate(numbers, 1):
        wait(lambda group=group, number=number: client("SKEIN.TRANSFER", group, "n%d" % number) and all(
            table(node.port, "SKEIN.GROUPS")[group - 1]["leader"] == str(number) for node in members), "the leader has moved")


def load_index(connection, chance):
    """Creates a random index that the old release supports, with documents. Returns random queries for it."""
    while True:
        cases = list(search_episode(chance, 300, 40))
        for case in cases:
            if case.words[0] not in QUERIES:
                execute(connection, case.words)
        if not is_refusal(execute(connection, ["FT.INFO", INDEX])):
            return [case for case in cases if case.words[0] in QUERIES]


@pytest.mark.parametrize("seed", range(8))
def test_rows_do_not_depend_on_the_releases_of_the_leaders(site, seed):
    """Sort keys and loaded values must be comparable across groups. All queries match every document."""
    members = mixed(site, "initial-groups 4", "auto-merge no")
    connections = [Connection("127.0.0.1", node.port, 2) for node in members[:2]]
    queries = [case._replace(words=[*case.words[:2], "*", *case.words[3:]]) for case in load_index(connections[1], random.Random(seed))]
    results = []
    for leaders in [2, 2, 3, 3], [1, 2, 1, 3], [1, 1, 1, 1]:
        place_leaders(site, members, leaders)
        results.append([(case, execute(connection, case.words)) for connection in connections for case in queries])
    assert sum(not is_refusal(result) and len(result["rows"]) > 1 for _, result in results[0]) > 100
    for others in results[1:]:
        for (case, expected), (_, got) in zip(results[0], others):
            assert verdict(case, expected, got) != "different", shown(case.words)


def test_sort_key_is_the_first_indexed_value(site):
    members = mixed(site)
    new = site.client(members[0].port)
    assert new("FT.CREATE fruit ON JSON SCHEMA $.boxes[*].names AS name TAG SORTABLE") == "OK"
    for key, boxes in {"apple": [[], ["Apple"]], "berry": [["Berry"]], "acai": [[None], ["acai"]]}.items():
        assert new("JSON.SET", key, "$", json.dumps({"boxes": [{"names": names} for names in boxes]})) == "OK"
    for leader in 2, 1:
        place_leaders(site, members, [leader])
        assert new("FT.SEARCH fruit * SORTBY name NOCONTENT WITHSORTKEYS") == [
            3, b"apple", b"$Apple", b"berry", b"$Berry", b"acai", b"$acai"]  # fmt: skip


def test_aggregation_through_an_old_node(site):
    members = mixed(site)
    new, old = (site.client(node.port) for node in members[:2])
    assert new("FT.CREATE documents ON JSON SCHEMA $.n AS n NUMERIC") == "OK"
    assert new.many([["JSON.SET", "document:%d" % number, "$", '{"n": %d}' % number] for number in range(12)]) == ["OK"] * 12
    place_leaders(site, members, [1])
    assert old("FT.AGGREGATE documents * GROUPBY 0 REDUCE SUM 1 @n AS sum DIALECT 3") == [1, [b"sum", b"66"]]
