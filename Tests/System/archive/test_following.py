"""What a standby copies, and what it must leave alone."""

import contextlib
import os
import signal

from ..harness import same, wait
from ..harness.keys import KINDS, Load, build, contents, edits, fill, wait_until_equal
from ..harness.resp import Error, info
from ..migration import module_formats
from .load import regroup
from .support import digest, helpers, wait_until_archived


def pair(site, *directives, count=1):
    """A primary, a standby with these directives, and a client of each."""
    primary = site.primary("initial-groups 3", "archive-interval 100", count=1)
    standby = site.standby("initial-groups 2", *directives, count=count)
    return primary, standby, site.client(primary.port), site.client(standby.port)


def catch_up(writer, reader):
    """Keys arrive in any order, so it takes a second mark to know that all before the first are there."""
    for _ in range(2):
        mark = b"%d" % writer("INCR mark")
        wait(lambda: reader("GET mark") == mark, "the standby has caught up", 60)


def received(client):
    return int(client.info("stats")["total_net_input_bytes"])


def wait_for_error(standby, text):
    wait(lambda: text in info(standby.port, "standby")["standby_error"], "the standby reports: " + text)


def test_all_types_through_flushes_and_kills(site):
    primary, standby, writer, reader = pair(site, count=3)
    fill(primary.port, 500, fields_expire=True)
    load = Load(site, primary.port, fields_expire=True)
    for command in "SWAPDB 0 3", "FLUSHDB", "SWAPDB 0 3":
        load.write_more(200)
        assert writer(command) == "OK"
        catch_up(writer, reader)
    regroup(standby, "SKEIN.SPLIT")
    os.kill(helpers(standby)[0], signal.SIGKILL)
    regroup(standby, "SKEIN.MERGE")
    catch_up(writer, reader)
    load.stop()
    catch_up(writer, reader)
    # The promotion is asked for before another node has taken over.
    name = site.report("status", "-p", standby.port, code=None)["standby"]["node"]
    survivor, _, host = sorted(standby.nodes, key=lambda node: node.name == name)
    host.kill()
    site.run("promote", "-p", survivor.port)
    wait_until_equal(lambda: contents(primary.port), lambda: contents(survivor.port))


def test_search_indexes(site):
    primary, standby, writer, reader = pair(site)

    def change(*lines):
        assert [reply for line in lines if isinstance(reply := writer(line), Error)] == []
        catch_up(writer, reader)

    def found(client, index):
        return client("FT.SEARCH", index, "@n:[2 2]", "NOCONTENT")

    change("HSET a:1 n 1", "HSET a:2 n 2 m x", "HSET b:2 n 2", "FT.CREATE a PREFIX 1 a: SCHEMA n NUMERIC", "FT.CREATE b PREFIX 1 b: SCHEMA n NUMERIC", "FT.ALIASADD x a")
    assert [found(reader, "x"), found(reader, "b")] == [[1, b"a:2"], [1, b"b:2"]]
    assert "READONLY" in reader("FT.DROPINDEX a")
    change("FT.ALTER a SCHEMA ADD m TAG", "FT.ALIASUPDATE x b")
    assert [reader("FT.SEARCH a @m:{x} NOCONTENT"), found(reader, "x")] == [[1, b"a:2"], [1, b"b:2"]]
    # The primary's indexes outlive a flush of its keys in another database.
    change("SWAPDB 0 1", "SELECT 1", "FLUSHDB", "SELECT 0", "SWAPDB 0 1", "HSET b:3 n 2", "FT.DROPINDEX a")
    assert [reader("FT._LIST"), found(reader, "x")] == [[b"b"], [1, b"b:3"]]
    os.kill(helpers(standby)[0], signal.SIGKILL)
    change("FLUSHALL", "FT.CREATE x SCHEMA n NUMERIC", "HSET c n 2")
    with site.restored() as (restored, _):
        assert found(restored, "x") == [1, b"c"], "a restore from the archive"
    empty = site.cluster(count=1)
    output = site.run("restore", "--archive", site.storage.url, "--at", "latest", "--keys", "*", "--into", "127.0.0.1:%d" % empty.port).stdout
    assert 'not restored: "FT.CREATE" "x" "SCHEMA" "n" "NUMERIC"' in output, output
    assert "lacks the cluster's 1 search index" in site.run("export", site.path("dump.rdb"), "-p", primary.port).stdout
    site.run("promote", "-p", standby.port)
    assert [reader("FT._LIST"), found(reader, "x")] == [[b"x"], [1, b"c"]]
    assert "search indexes: 1, with up to" in site.run("status", "-p", standby.port, code=None).stdout


def test_stream_state(site):
    """Producers and released entries, of a stream that is sent whole and of one that is sent in pieces and edits."""
    _, _, writer, reader = pair(site)
    sizes = {"small": 1, "large": 100_000}
    for key, size in sizes.items():
        writer.many([["XADD", key, number, "f", "v" * size] for number in range(1, 7)] + [["XGROUP", "CREATE", key, "g", 0]])
    for lines in (["XREADGROUP GROUP g c STREAMS %s >", "XCFGSET %s IDMP-DURATION 900", "XNACK %s g FATAL IDS 2 3 1"],
                  ["XDEL %s 2", "XCFGSET %s IDMP-MAXSIZE 5", "XNACK %s g SILENT IDS 1 2"]):
        for key in sizes:
            assert [reply for line in lines if isinstance(reply := writer(line % key), Error)] == []
            assert writer("XDEL", key, writer("XADD %s IDMP p m * a b" % key)) == 1
        catch_up(writer, reader)
        for key in sizes:
            same(*[client("DUMP", key) for client in (reader, writer)])
            same(*[client("XPENDING %s g IDLE 900000 - + 9" % key) for client in (reader, writer)])


def test_stream_that_no_commands_rebuild(site):
    """Its last id is below a pending one, and its consumers have times of their own."""
    primary, standby, writer, reader = pair(site)
    for key, count in ("medium", 3), ("large", 50):
        writer.many([["MULTI"], *[["XADD", key, number, "f", "v" * 100_000] for number in range(1, count + 1)], ["XADD", key, 99, "f", "v"],
                     ["XGROUP", "CREATE", key, "g", count], ["XREADGROUP", "GROUP", "g", "c", "STREAMS", key, ">"], ["XDEL", key, 99],
                     ["XSETID", key, 99, "MAXDELETEDID", "0-1"], ["XSETID", key, count], ["XGROUP", "CREATECONSUMER", key, "g", "idle"], ["EXEC"]])
        assert b"%d-0" % count == writer("XINFO STREAM " + key)[7] and writer("XPENDING", key, "g")[1] == b"99-0"
    catch_up(writer, reader)
    before = received(reader)
    writer("XADD large 60 f v")
    catch_up(writer, reader)
    assert received(reader) - before < 300_000
    intruder = site.client(standby.port)
    intruder("CLIENT IMPORT-SOURCE 1000000000")
    for client in writer, intruder:
        assert "follower" in client("SKEIN.LOAD {a}1 {a}2 0 0 x x")
        assert "follower" in client("SKEIN.LOAD a b 0 0 x x"), "with keys of two groups"
    wait_until_archived(primary)
    target = site.cluster(count=1)
    site.restore("latest", "--keys", "*", "--into", "127.0.0.1:%d" % target.port)
    site.run("promote", "-p", standby.port)
    standby.crash(standby.nodes[0])
    for cluster in standby, target:
        assert [site.client(cluster.port)("DUMP", key) == writer("DUMP", key) for key in ("medium", "large")] == [True, True]


def test_backup_of_a_standby_restores_its_tenants(site):
    _, standby, writer, reader = pair(site)
    revision = writer("SKEIN.ETCD", "WRITE", "t", 0, 1, 0, "PUT", "k", "v", 0, "")[0]
    writer("SKEIN.ETCD CONFIGURE t QUOTA 1234567")
    catch_up(writer, reader)
    assert "half of a transaction" in site.run("backup", site.path("backups"), "-p", standby.port).stderr
    node, file = site.new_node()
    site.run("restore", site.path("backups"), "--config", file)
    client, read = site.client(node.start().wait_until_serving().port), ("SKEIN.ETCD", "READ", "t", 0, 1, 0, "RANGE", "\0", "\0", 0, 0, "")
    assert client(*read)[2][1][0][1:] == writer(*read)[2][1][0][1:]
    assert 1234567 in client("SKEIN.ETCD STATUS t")[2]
    assert wait(lambda: client("SET open 1") == "OK" and client("SKEIN.ETCD", "WRITE", "t", 0, 1, 0, "PUT", "k", "w", 0, "")[0], "it opens") > revision + 10**9


def test_documents_and_filters(site):
    _, _, writer, reader = pair(site)
    created = [["JSON.SET", "large", "$", module_formats.text(module_formats.large_document())], ["JSON.SET", "small", "$", "[]"],
               ["BF.RESERVE", "filter", 0.01, 500_000], ["EXPIRE", "large", 5000]]
    changed = [["JSON.DEL", "large", "$.list[0]"], ["JSON.ARRAPPEND", "small", "$", 1], ["BF.ADD", "filter", "item"]]
    for commands in created, changed:
        before = received(reader)
        assert [reply for reply in writer.many(commands) if isinstance(reply, Error)] == []
        catch_up(writer, reader)
        for name in "large", "small", "filter":
            reads = [["DUMP", name], ["PEXPIRETIME", name]]
            assert reader.many(reads) == writer.many(reads), name
    assert received(reader) - before < 100_000, "the whole document was sent again"


def test_large_bloom_filter(site):
    _, _, writer, reader = pair(site)
    writer("BF.INSERT filter CAPACITY 100 EXPANSION 20000 ITEMS first")
    for first in 0, 1000, 2000:
        before = received(reader)
        writer("BF.MADD", "filter", *range(first, first + 1000))
        catch_up(writer, reader)
        assert reader("DUMP filter") == writer("DUMP filter")
    assert received(reader) - before < 1 << 20, "the whole filter was sent again"


def test_only_changes_are_written(site):
    """By a follower that runs on, and by its successor. That is why a promotion is quick."""
    primary, standby, writer, reader = pair(site)
    for kind in KINDS:
        build(writer, kind, 1500, 1000)
    assert writer("MSET", *range(300)) == "OK"
    catch_up(writer, reader)
    before = received(reader)
    for number in range(20):
        writer.many(edits(number))
    catch_up(writer, reader)
    assert received(reader) - before < 500000, "large values were sent whole"
    seconds, microseconds = map(int, writer("TIME"))
    catch_up(writer, reader)
    wait(lambda: int(reader.info("standby")["standby_position_ms"]) >= seconds * 1000 + microseconds // 1000, "the position is stored")
    before = received(reader)
    os.kill(helpers(standby)[0], signal.SIGKILL)
    assert writer("DEL set") == 1
    catch_up(writer, reader)
    site.run("promote", "-p", standby.port)
    assert received(reader) - before < 500000, "the next follower has copied everything"
    wait_until_equal(lambda: contents(primary.port), lambda: contents(standby.port))


def test_tenants_users_and_functions_that_change(site):
    _, standby, writer, reader = pair(site)

    def etcd(client, *words):
        reply = client("SKEIN.ETCD", *words)
        assert not isinstance(reply, Error), (words, reply)
        return reply

    def put(tenant, key, lease=0):
        return etcd(writer, "WRITE", tenant, 0, 1, 0, "PUT", key, os.urandom(8), lease, "")[0]

    def state(client, tenant):
        status = etcd(client, "STATUS", tenant)[2]
        return (etcd(client, "READ", tenant, 0, 1, 0, "RANGE", "\0", "\0", 0, 0, "")[2][1][0][1:], etcd(client, "LEASES", tenant)[2],
                status[status.index(b"quota") + 1])

    for tenant in "changed", "compacted", "dropped":
        for lease in 1, 2:
            etcd(writer, "GRANT", tenant, lease, 600)
            revision = put(tenant, "leased%d" % lease, lease)
    assert writer("FUNCTION", "LOAD", "#!lua name=old\nredis.register_function('f', function() return 1 end)") == b"old"
    assert writer("ACL SETUSER leaver on >secret +@all ~*") == "OK"
    catch_up(writer, reader)
    assert site.client(standby.port)("AUTH leaver secret") == "OK"
    assert reader("SKEIN.ETCD GRANT other 1 600") == "ETCD 14 skein: this cluster is a standby"

    etcd(writer, "DROP", "dropped", revision)
    # While the follower sleeps, a deletion is compacted away.
    os.kill(follower := helpers(standby)[0], signal.SIGSTOP)
    try:
        for tenant in "changed", "compacted":
            etcd(writer, "REVOKE", tenant, 1)
            revision = put(tenant, "new")
        etcd(writer, "COMPACT", "compacted", revision)
    finally:
        os.kill(follower, signal.SIGCONT)
    etcd(writer, "CONFIGURE", "changed", "QUOTA", 1234567)
    assert [writer("FUNCTION DELETE old"), writer("ACL DELUSER leaver"), writer("CONFIG SET maxmemory-samples 9")] == ["OK", 1, "OK"]
    assert writer("CONFIG", "SET", "placement-overrides", "0-16383 survive=zone") == "OK"
    catch_up(writer, reader)
    site.run("promote", "-p", standby.port)
    assert reader("CONFIG GET placement-overrides") != writer("CONFIG GET placement-overrides"), "the policy was copied"
    for command in "SKEIN.ETCD LIST", "FUNCTION LIST", "ACL LIST", "CONFIG GET maxmemory-samples":
        assert sorted(reader(command)) == sorted(writer(command)), command
    for tenant in "changed", "compacted":
        assert state(reader, tenant) == state(writer, tenant), tenant
        assert etcd(reader, "STATUS", tenant)[0] >= revision + 10**9
    assert etcd(reader, "WRITE", "dropped", 0, 1, 0, "PUT", "key", "", 0, "")[0] >= 10**9, "a deleted tenant repeats its revisions"
    # Its configuration still says standby-of.
    standby.crash(standby.nodes[0])
    assert site.client(standby.port)("SET new write") == "OK"


def test_full_memory_defers_the_promotion(site):
    _, standby, writer, reader = pair(site, "maxmemory 2mb")
    assert writer("CONFIG SET maxmemory-policy allkeys-lru") == "OK"
    for kind in KINDS:
        build(writer, kind, 1500, 1000)
    wait_for_error(standby, "OOM")
    assert "still in progress" in site.run("promote", "-p", standby.port, "--timeout", 2, code=1).stderr
    assert site.listing()["promoted"] is False
    assert reader("CONFIG SET maxmemory 0") == "OK"
    wait(lambda: reader("DEL nothing") == 0, "the promotion has gone on")
    assert digest(reader) == digest(writer)


def test_disconnects_are_reported(site):
    _, standby, writer, reader = pair(site, "client-query-buffer-limit 1mb")
    assert writer("HSET", "large", "field", os.urandom(3 << 20)) == 1
    wait_for_error(standby, "client-query-buffer-limit")
    assert reader("CONFIG SET client-query-buffer-limit 1gb") == "OK"
    catch_up(writer, reader)
    assert digest(reader) == digest(writer)


def test_own_password_stays_until_the_primary_sets_one(site):
    _, standby, writer, reader = pair(site)
    assert [reader("CONFIG SET requirepass own"), reader("PING"), reader("AUTH own")] == ["OK", "PONG", "OK"]
    for command in "ACL SETUSER app on >secret", "ACL SETUSER default -keys":
        assert writer(command) == "OK"
        catch_up(writer, reader)
        client = site.client(standby.port)
        assert [client("PING").split()[0], client("AUTH own"), client("AUTH app secret")] == ["NOAUTH", "OK", "OK"], command
    assert reader("KEYS mark") == [b"mark"]
    assert [writer("ACL SETUSER default >theirs"), writer("AUTH theirs")] == ["OK", "OK"]
    wait(lambda: site.client(standby.port)("AUTH theirs") == "OK", "the primary's password applies")
    assert "WRONGPASS" in site.client(standby.port)("AUTH own")
    assert writer("CONFIG", "SET", "requirepass", "") == "OK"
    wait(lambda: site.client(standby.port)("PING") == "PONG", "the password is removed")


def test_own_users_stay_until_the_primary_requires_a_login(site):
    _, standby, writer, reader = pair(site)
    for command in "ACL SETUSER admin on >own ~* &* +@all", "AUTH admin own", "ACL SETUSER default off":
        assert reader(command) == "OK"
    for words, users in [(["ACL SETUSER app on >secret"], b"admin app default"), (["CONFIG", "SET", "requirepass", ""], b"admin app default"),
                         (["ACL DELUSER app"], b"admin default")]:
        assert not isinstance(writer(*words), Error)
        catch_up(writer, reader)
        assert [site.client(standby.port)("PING").split()[0], reader("ACL USERS")] == ["NOAUTH", users.split()], words
        # The next follower must know which users are the standby's own.
        os.kill(helpers(standby)[0], signal.SIGKILL)
    assert writer("CONFIG SET requirepass theirs") == "OK"
    wait(lambda: site.client(standby.port)("AUTH theirs") == "OK", "the primary's password applies")
    assert "WRONGPASS" in site.client(standby.port)("AUTH admin own")


def test_own_restrictions_cannot_be_bypassed(site):
    _, standby, writer, reader = pair(site)
    for command in "ACL SETUSER admin on >own ~* &* +@all", "AUTH admin own", "ACL SETUSER default -@all":
        assert reader(command) == "OK"
    for command in "ACL SETUSER guest on nopass ~* +@all", "ACL SETUSER admin on >theirs", "ACL DELUSER admin":
        assert not isinstance(writer(command), Error)
        catch_up(writer, reader)
        client = site.client(standby.port)
        assert [client(line).split()[0] for line in ("GET mark", "AUTH guest any", "AUTH admin own")] == ["NOPERM", "WRONGPASS", "OK"], command


def test_own_anonymous_clients_need_the_primarys_password(site):
    _, _, writer, reader = pair(site)
    catch_up(writer, reader)
    assert writer("CONFIG SET requirepass theirs") == "OK"
    wait(lambda: "NOAUTH" in reader("PING"), "the client must log in", 10)


def test_own_data_is_never_overwritten(site):
    _, standby, writer, reader = pair(site)
    catch_up(writer, reader)
    for command in "SKEIN.IMPORT BEGIN", "SKEIN.STANDBY BEGIN", "SKEIN.STANDBY ADOPT requirepass x":
        assert isinstance(reader(command), Error), command
    # A follower that outlives its standby must not write.
    os.kill(follower := helpers(standby)[0], signal.SIGSTOP)
    try:
        assert writer("SET mine theirs") == "OK"
        assert reader("CONFIG", "SET", "standby-of", "") == "OK"
        wait(lambda: reader("SET mine 1") == "OK", "the cluster is open")
        expected = digest(reader)
        assert reader("CONFIG", "SET", "standby-of", site.storage.url) == "OK"
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.kill(follower, signal.SIGCONT)
    wait_for_error(standby, "only an empty one")
    assert digest(reader) == expected
