"""A user who may not read all of an index's keys gets neither rows nor counts."""

from ..harness import wait
from ..harness.marks import variants
from .support import found, is_error, pairs, refused, three_nodes, write_all

READS = ["FT.SEARCH %s *", "FT.SEARCH %s * LIMIT 0 0", "FT.SEARCH %s @n:[1] NOCONTENT DIALECT 2", "FT.AGGREGATE %s * GROUPBY 0 REDUCE COUNT 0",
         "FT.AGGREGATE %s * LOAD * WITHCURSOR COUNT 1", "FT.INFO %s", "FT.EXPLAIN %s *", "FT.EXPLAINCLI %s *", "FT.TAGVALS %s tag"]
# The indexes and aliases that a user with these rules may query.
RULES = {
    "+@all ~*": {"public", "both", "alias", "all"},
    "+@search %R~public:* %R~secret:*": {"public", "both", "alias"},
    "+@read ~pub*": {"public"},
    "+@all ~public:* %W~secret:*": {"public"},
    "+@all ~public:* ~secret:1*": {"public"},
    "+@all ~public: ~public:? ~public:*1": set(),
    "+@all ~?": set(),
    "+@all": set(),
    "+@all -@search ~*": set(),
}


def prepare(site, groups):
    cluster = three_nodes(site, groups)
    admin = site.client(cluster.base)
    for index in "public PREFIX 1 public:", "both PREFIX 2 public: secret:", "all":
        assert admin("FT.CREATE %s SCHEMA n NUMERIC tag TAG" % index) == "OK"
    assert admin("FT.ALIASADD alias both") == "OK"
    write_all(admin, [["HSET", "%s:%d" % (prefix, n), "n", n] for prefix in ("public", "secret") for n in range(20)])
    return cluster, admin


def log_in(site, cluster, admin, name, rules):
    """Through another node than the administrator's."""
    assert admin("ACL SETUSER %s on >password %s" % (name, rules)) == "OK"
    client = site.client(cluster.ports[1])
    wait(lambda: client("AUTH", name, "password") == "OK", "the node knows the user")
    return client


@variants("groups", [1, 16], slow=[1])
def test_rules(site, groups):
    cluster, admin = prepare(site, groups)
    assert {b"ft.search", b"ft.aggregate", b"ft.create", b"ft.info"} <= {name.lower() for name in admin("ACL CAT search")}
    for number, (rule, allowed) in enumerate(RULES.items()):
        user = log_in(site, cluster, admin, "user%d" % number, rule + " +multi +exec")
        for index in "public", "both", "alias", "all":
            for line in READS:
                alone, (*_, queued, executed) = user(line % index), user.many([["MULTI"], (line % index).split(), ["EXEC"]])
                for reply in alone, queued if is_error(queued) else executed[0]:
                    assert is_error(reply, "NOPERM") if index not in allowed else not is_error(reply), (rule, line % index, reply)
    for number, rule in enumerate(["+@all ~public:*", "+@all %R~*"]):
        refused(log_in(site, cluster, admin, "dropper%d" % number, rule)("FT.DROPINDEX both DD"), "NOPERM")
    assert len(found(admin, "both")) == 40
    assert admin("ACL", "SETUSER", "named", "(~* +ft.search|all)") == "OK"
    user = log_in(site, cluster, admin, "named", "~public:* +ft.search")
    assert user("FT.SEARCH all * LIMIT 0 0") == [40]
    refused(user("FT.SEARCH both *"), "NOPERM")
    entry = pairs(site.client(cluster.ports[1])("ACL LOG 1")[0])
    assert [entry[b"username"], entry[b"reason"], entry[b"object"], entry[b"count"]] == [b"named", b"key", b"public:* secret:*", 1]


@variants("groups", [1, 16], slow=[1])
def test_cursors(site, groups):
    cluster, admin = prepare(site, groups)
    user, other = (log_in(site, cluster, admin, name, rule) for name, rule in (("reader", "+@all ~*"), ("other", "+@all ~public:*")))
    _, cursor = user("FT.AGGREGATE both * LOAD 1 @__key WITHCURSOR COUNT 2")
    assert len(user("FT.CURSOR READ both %d" % cursor)[0][1:]) == 2
    # Naming an index that one may read does not open the cursors of others.
    for index in "both", "public":
        refused(other("FT.CURSOR READ %s %d" % (index, cursor)))

    _, cursor = user("FT.AGGREGATE alias * LOAD 1 @__key WITHCURSOR COUNT 2")
    assert admin("ACL SETUSER reader resetkeys ~public:*") == "OK"
    assert admin("FT.ALIASUPDATE alias public") == "OK"
    wait(lambda: is_error(user("EXISTS secret:1"), "NOPERM"), "the node knows the new rules")
    refused(user("FT.CURSOR READ both %d" % cursor), "NOPERM")
    refused(user("FT.CURSOR READ alias %d" % cursor))
