"""Moving out: files, MIGRATE, and replicas. `importing.live` has a replica under load."""

import shutil
import subprocess
import threading
import time

from ..harness import TOOL, nodes, run, wait
from ..harness.keys import KINDS, Load, build, contents, edits, export_line, fill, frozen, wait_until_equal, wait_until_sent
from ..harness.marks import slow, variants, with_references
from ..harness.resp import Client, Error, encoded


def memory_growth(pids, action):
    """Runs `action`, and returns by how many bytes the resident memory of a process rose at most."""
    for pid in pids:
        with open("/proc/%d/clear_refs" % pid, "w") as file:
            file.write("5")
    before = [nodes.peak_resident(pid) for pid in pids]
    action()
    return max(nodes.peak_resident(pid) - old for pid, old in zip(pids, before))


def export_large_value(site, skein, reference, kind, count, size):
    """Takes one value out in every way. Returns the memory that each has taken, in bytes."""
    ours, target = site.client(skein.base), site.redis(reference)
    theirs = site.client(target.port)
    build(ours, kind, count, size)
    digests, growth = [], {}

    def load():
        assert theirs("DEBUG RELOAD NOSAVE") == "OK"
        digests.append(theirs("DEBUG", "DIGEST-VALUE", kind))
        assert theirs(length, kind) == ours(length, kind)

    length = {"string": "STRLEN", "list": "LLEN", "hash": "HLEN", "set": "SCARD", "zset": "ZCARD", "stream": "XLEN"}[kind]
    # Before anything else, so that no snapshot is written while memory is measured.
    run(TOOL, "backup", site.path("backup-" + kind), "-p", skein.base)
    growth["redis-cli --rdb"] = memory_growth(skein.pids(), lambda: run("redis-cli", "-p", skein.base, "--rdb", target.dir + "/dump.rdb"))
    load()
    export = subprocess.Popen([TOOL, "export", target.dir + "/dump.rdb", "--from", site.path("backup-" + kind)], stdout=subprocess.DEVNULL)
    growth["skein export"] = 0
    while export.poll() is None:
        growth["skein export"] = max(growth["skein export"], nodes.resident(export.pid))
        time.sleep(0.005)
    assert export.returncode == 0
    load()
    growth["REPLICAOF"] = memory_growth(
        skein.pids(), lambda: (theirs("REPLICAOF", "127.0.0.1", skein.base), wait_until_sent(ours, seconds=300)))
    assert digests == [theirs("DEBUG", "DIGEST-VALUE", kind)] * 2
    theirs("REPLICAOF NO ONE")
    return growth


@with_references("redis7", "redis8", "valkey9", slow=["redis7", "valkey9"])
def test_files_and_migrate(site, reference):
    skein, target = site.skein(1, "initial-groups 4"), site.redis(reference)
    fill(skein.base, count=1500, fields_expire=reference != "redis7")
    short_expiries_end = time.monotonic() + 2.1
    ours, theirs = site.client(skein.base), site.client(target.port)

    def load(path):
        shutil.copy(path, target.dir + "/dump.rdb")
        assert theirs("DEBUG RELOAD NOSAVE") == "OK"
        wait_until_equal(lambda: contents(skein.base), lambda: contents(target.port))
        assert theirs("FCALL seven 0") == 7
        theirs.many([["FLUSHALL"], ["FUNCTION", "FLUSH"]])

    run(TOOL, "export", site.path("export.rdb"), "-p", skein.base, "--format", "valkey" if reference == "valkey9" else "redis")
    load(site.path("export.rdb"))
    if reference != "valkey9":
        run("redis-cli", "-p", skein.base, "--rdb", site.path("cli.rdb"))
        load(site.path("cli.rdb"))

    def lasting(port):
        """MIGRATE sends the time that is left, so expiries shift a little."""
        return {key: (*value[:2], value[2] > 0) for key, value in contents(port, databases=[0]).items()}

    time.sleep(max(0, short_expiries_end - time.monotonic()))
    before = lasting(skein.base)
    assert ours("MIGRATE", "127.0.0.1", target.port, "", 0, 20000, "KEYS", "missing", *ours("KEYS *")) == "OK"
    assert ours("DBSIZE") == 0
    wait_until_equal(lambda: before, lambda: lasting(target.port))


def test_file_amid_transactions(site):
    """The backup's cut finds transactions that only some groups have carried out. The file has each whole or not at all."""
    skein, target = site.skein(1, "initial-groups 2"), site.redis("redis7")
    ours, theirs = site.client(skein.base), site.client(target.port)
    # Enough small keys that the export writes some before it has read all, and values that it would pass on in pieces.
    ours.many([["SET", "other:%d" % n, n] for n in range(40_000)])
    teams = [["team:%d:%d" % (team, n) for n in range(8)] for team in range(8)]
    ours.many([["SET", key, "x" * 2000] for keys in teams for key in keys])
    stop = threading.Event()

    def append(client, keys):
        while not stop.is_set():
            client.many([["MULTI"], *(["APPEND", key, "x"] for key in keys), ["EXEC"]])
    writers = [threading.Thread(target=append, args=(site.client(skein.base), keys), daemon=True) for keys in teams]
    for writer in writers:
        writer.start()
    for _ in range(6):
        run(TOOL, "export", target.dir + "/dump.rdb", "-p", skein.base)
        assert theirs("DEBUG RELOAD NOSAVE") == "OK"
        assert theirs("DBSIZE") == 40_064
        for keys in teams:
            lengths = theirs.many([["STRLEN", key] for key in keys])
            assert len(set(lengths)) == 1 and lengths[0] >= 2000, lengths
    stop.set()
    for writer in writers:
        writer.join()
    assert lengths[0] > 2000, "no transaction has run"


def test_migrate_errors(site):
    skein, target = site.skein(1), site.redis("redis7", "--requirepass", "secret")
    ours, theirs = site.client(skein.base), site.client(target.port)
    theirs.many([["AUTH", "secret"], ["SET", "k", "theirs"]])
    ours("SET k ours")
    migrate = lambda *options, port=target.port, key="k": ours("MIGRATE", "127.0.0.1", port, key, 0, 5000, *options)
    assert "NOAUTH" in migrate()
    assert "BUSYKEY" in migrate("AUTH", "secret")
    assert migrate(port=nodes.free_port()).startswith("IOERR")
    assert migrate(key="missing") == "NOKEY"
    assert migrate("COPY", "REPLACE", "AUTH2", "default", "secret") == "OK"
    assert [ours("GET k"), theirs("GET k")] == [b"ours", b"ours"]

    # A write while the key is on its way must not be lost.
    theirs("CLIENT PAUSE 60000 WRITE")
    results = []
    mover = threading.Thread(target=lambda: results.append(migrate("REPLACE", "AUTH", "secret")))
    mover.start()
    wait(lambda: "cmd=restore" in theirs("CLIENT LIST").decode(), "the key has been sent")
    site.client(skein.base)("APPEND k !")
    theirs("CLIENT UNPAUSE")
    mover.join()
    assert [*results, ours("GET k"), theirs("GET k")] == ["OK", None, b"ours!"]

    # Nor may an element be in both places.
    ours("RPUSH queue job")
    theirs.many([["DEL", "k"], ["CLIENT", "PAUSE", 60000, "WRITE"]])
    mover = threading.Thread(target=lambda: migrate("AUTH", "secret", key="queue"))
    mover.start()
    wait(lambda: "cmd=restore" in theirs("CLIENT LIST").decode(), "the key has been sent")
    assert site.client(skein.base)("LPOP queue") == b"job"
    theirs("CLIENT UNPAUSE")
    mover.join()
    assert theirs("DBSIZE") == 0

    ours("SET k ours")
    assert migrate("REPLACE", port=skein.base).startswith("IOERR")
    ours.many([["ACL", "SETUSER", "thief", "on", "nopass", "+migrate", "+auth", "~a"], ["AUTH", "thief", "x"]])
    # The permission check does not take the Kelvin sign for a K.
    assert migrate("AUTH", "secret", "\u212aEYS".encode(), "k", "KEYS", "a", key="") == "ERR syntax error"
    assert site.client(skein.base)("GET k") == b"ours"


@with_references("redis7", "redis8", slow=["redis7"])
def test_replica_and_fields_that_expire(site, reference):
    """Redis 7.0 has no such fields, and gets the hashes nevertheless."""
    skein, replica = site.skein(1), site.redis(reference)
    ours, theirs = site.client(skein.base), site.client(replica.port)
    write = lambda key: ours.many([["HSET", key, "a", 1, "b", 2, "c", 3], ["HPEXPIREAT", key, 9 ** 13, "FIELDS", 2, "a", "b"],
                                   ["HPEXPIRE", key, 1500, "FIELDS", 1, "c"], ["HSET", key, "d", 4]])
    write("before")
    theirs("REPLICAOF", "127.0.0.1", skein.base)
    wait(lambda: theirs("HLEN before") in (3, 4), "the replica has loaded the file")
    write("after")
    for key in "before", "after":
        wait(lambda: sorted(theirs("HKEYS", key)) == [b"a", b"b", b"d"], "the field has expired")
        if reference == "redis8":
            wait(lambda: theirs("HPEXPIRETIME", key, "FIELDS", 3, "a", "b", "d") == [9 ** 13, 9 ** 13, -1], "the expiries have arrived")
    ours("SET bits a")
    wait(lambda: theirs("STRLEN bits") == 1, "the string has arrived")
    ours("SETBIT bits 100 0")
    wait(lambda: theirs("STRLEN bits") == 13, "it has grown")


def test_replica_of_a_node_without_data(site):
    """The node polls the changes from the leaders. A flush makes the replica synchronize again."""
    skein, replica = site.skein(3, "initial-groups 4", "replication-factor 1"), site.redis("redis7")
    ours, theirs = site.client(skein.base), site.client(replica.port)
    ours("SET flushed 1")
    theirs("REPLICAOF", "127.0.0.1", skein.base)
    wait(lambda: theirs("GET flushed") == b"1", "the replica has the key")
    ours("FLUSHALL")
    wait(lambda: theirs("GET flushed") is None and theirs.info("replication")["master_link_status"] == "up", "it has synchronized again")
    fill(skein.ports[1], count=1500)
    wait_until_equal(lambda: contents(skein.base), lambda: contents(replica.port))
    wait(lambda: theirs("FCALL_RO seven 0") != "ERR Function not found", "the function has arrived")


def test_replica_without_marks(site):
    """A client that needs the file's length gets an empty file, and the keys as commands."""
    skein = site.skein(1)
    site.client(skein.base)("SET k v")
    stream = site.client(skein.base).connection.raw(encoded("PSYNC", "?", -1), quiet=0.8)
    assert stream.startswith(b"+FULLRESYNC ") and b"$18\r\nREDIS0010" in stream and b"RESTORE\r\n$1\r\nk\r\n" in stream, stream
    assert "capa eof" in site.client(skein.base)("SYNC")


@with_references("redis7", "redis8", "valkey9", slow=["redis7", "valkey9"])
def test_large_values_that_change(site, reference):
    """They change while they are sent, and afterwards only the changes are sent."""
    skein = site.skein(3, "initial-groups 4", "replication-factor 1") if reference == "redis7" else site.skein(1)
    replica = site.redis(reference)
    ours, theirs = site.client(skein.base), site.client(replica.port)
    for kind in KINDS:
        build(ours, kind, 1500, 1000)
    ours("MSET", *range(300))
    theirs("REPLICAOF", "127.0.0.1", skein.base)
    number = 0
    while export_line(ours)["state"] != "online":
        ours.many(edits(number := (number + 1) % 100))
        time.sleep(0.02)
    wait_until_sent(ours)
    before = int(export_line(ours)["offset"])
    for number in range(100, 120):
        ours.many(edits(number))
    wait_until_sent(ours)
    assert (sent := int(export_line(ours)["offset"]) - before) < 300000, "%d bytes were sent" % sent
    wait_until_equal(lambda: contents(skein.base), lambda: contents(replica.port))
    assert theirs.info("stats")["unexpected_error_replies"] == "0"


def test_large_values_and_failover(site):
    """The new leader has no record of the edits, and sends the values again. A split makes the replica synchronize again."""
    skein, replica = site.skein(3, "initial-groups 1", "auto-split no"), site.redis("redis7")
    leader = skein.leader()
    port = skein.ports[leader % 3]
    ours, theirs = site.client(port), site.client(replica.port)
    for kind in KINDS:
        build(ours, kind, 500, 1000)
    ours("MSET", *range(300))
    theirs("REPLICAOF", "127.0.0.1", port)
    for number, event in enumerate([lambda: skein.kill(leader), skein.start, lambda: run(TOOL, "group", "split", 1, "-p", port)]):
        wait_until_sent(ours)
        ours.many(edits(2 * number))
        event()
        wait(lambda: ours("SET k v") == "OK", "the cluster takes writes")
        ours.many(edits(2 * number + 1))
        wait_until_equal(lambda: contents(port), lambda: contents(replica.port), seconds=60)


@slow
def test_large_value_is_never_held_whole(site):
    skein = site.skein(1, "maxmemory-clients 100mb")
    ours, size = site.client(skein.base), 64 << 20
    for way, growth in export_large_value(site, skein, "redis7", "list", 4096, size // 4096).items():
        assert growth < size * 3 // 4, "%s took %d MB" % (way, growth >> 20)
    assert ours("DUMP list")[:3] == "OOM"
    assert "too large" in ours("MIGRATE", "127.0.0.1", site.redis("redis7").port, "list", 0, 20000)
    assert ours("LLEN list") == 4096


@with_references("redis8", "valkey9", slow=["valkey9"])
def test_file_of_a_replica_has_field_expiries(site, reference):
    skein, replica = site.skein(1), site.redis(reference)
    site.client(skein.base).many([["HSET", "h", "a", 1, "b", 2], ["HPEXPIREAT", "h", 9 ** 13, "FIELDS", 1, "a"]])
    theirs = site.client(replica.port)
    theirs("REPLICAOF", "127.0.0.1", skein.base)
    wait(lambda: theirs.info("replication")["master_link_status"] == "up", "the replica has loaded the file")
    assert theirs.many([["REPLICAOF", "NO", "ONE"], ["DEBUG", "RELOAD", "NOSAVE"]]) == ["OK", "OK"]
    assert theirs("HPEXPIRETIME h FIELDS 2 a b") == [9 ** 13, -1]


def test_replica_of_a_node_that_is_cut_off(site):
    skein, replica = site.skein(3), site.redis("redis7")
    ours, theirs = site.client(skein.base), site.client(replica.port)
    theirs("REPLICAOF", "127.0.0.1", skein.base)
    wait_until_sent(ours)
    with frozen(skein, 2, 3):
        wait(lambda: export_line(ours)["state"] == "stale", "the node admits that it knows nothing", seconds=5)
    wait(lambda: ours("SET k v") == "OK", "the cluster takes writes")
    wait(lambda: theirs("GET k") == b"v" and export_line(ours)["state"] == "online", "the replica follows again")


@with_references("redis7", "redis8", slow=["redis7"])
def test_cut_over(site, reference):
    skein = site.skein(3, "initial-groups 16") if reference == "redis7" else site.skein(1)
    replica = site.redis(reference, "--replica-read-only", "no")
    ours, theirs = site.client(skein.base), site.client(replica.port)
    command = [TOOL, "export", "redis://127.0.0.1:%d" % replica.port, "--cut-over", "-p", skein.base]
    fill(skein.base, count=500, fields_expire=reference != "redis7")
    assert "not a replica" in run(*command, code=1)
    theirs("REPLICAOF", "127.0.0.1", skein.ports[-1])
    wait_until_sent(site.client(skein.ports[-1]))

    theirs.many([["SET", "extra", 1], ["LSET", "long", 7, "wrong"]])
    assert "2 keys differ" in (output := run(*command, code=1)), output
    assert theirs.info("replication")["role"] == "slave"
    theirs.many([["DEL", "extra"], ["LSET", "long", 7, 7], ["CONFIG", "SET", "min-replicas-to-write", 1000]])
    wait(lambda: ours("SET counter 0") == "OK", "the cluster takes writes again")

    load, replies = Load(site, skein.base, fields_expire=reference != "redis7"), []

    def count():
        client = Client(skein.ports[-1])
        while not replies or not isinstance(replies[-1], Error):
            replies.append(client("INCR counter"))
    writer = threading.Thread(target=count, daemon=True)
    writer.start()
    load.write_more(200)
    assert "all equal" in run(*command)
    writer.join()
    assert replies[-1].startswith("READONLY"), replies[-1]
    assert theirs("INCR counter") == replies[-2] + 1, "every acknowledged write has arrived"
    assert ours("SET k v").startswith("READONLY")


def test_cut_over_without_the_followed_node(site):
    """The replica lacks acknowledged keys, and is not promoted."""
    skein, replica = site.skein(3), site.redis("redis7")
    ours, theirs = site.client(skein.base), site.client(replica.port)
    theirs("REPLICAOF", "127.0.0.1", skein.ports[2])
    wait_until_sent(site.client(skein.ports[2]))
    skein.kill(3)
    wait(lambda: ours("SET k v") == "OK", "the cluster takes writes")
    assert "timeout" in run(TOOL, "export", "redis://127.0.0.1:%d" % replica.port, "--cut-over", "--timeout", 1, "-p", skein.base, code=1)
    assert [theirs.info("replication")["role"], ours("SET k w")] == ["slave", "OK"]


def test_cut_over_behind_a_frozen_node(site):
    """The node has not heard of import-mode when it thaws, and forwards its clients' writes."""
    skein, replica = site.skein(3), site.redis("redis7")
    leader = skein.leader()
    follower, port = leader % 3 + 1, skein.ports[leader - 1]
    writers = [site.client(skein.ports[follower - 1]) for _ in range(5)]
    assert [writer("SET k v") for writer in writers] == ["OK"] * 5
    site.client(replica.port)("REPLICAOF", "127.0.0.1", port)
    with frozen(skein, follower):
        for writer in writers:
            writer.connection.send(encoded("SET", "k", "late"))
        run(TOOL, "export", "redis://127.0.0.1:%d" % replica.port, "--cut-over", "-p", port)
    assert all(isinstance(writer.reply(), Error) for writer in writers)
    assert site.client(port)("GET k") == b"v"


@slow
def test_cut_overs_at_once(site):
    """The one that loses must not reopen the cluster behind the other."""
    skein, replica = site.skein(1), site.redis("redis7")
    ours, theirs = site.client(skein.base), site.client(replica.port)
    fill(skein.base, count=500, fields_expire=False)
    theirs("REPLICAOF", "127.0.0.1", skein.base)
    wait_until_sent(ours)
    command = ["export", "redis://127.0.0.1:%d" % replica.port, "--cut-over", "-p", skein.base]
    first = site.tool(*command)
    first.wait_for("stopping the cluster's writes")
    second = site.tool(*command)
    assert 0 in [first.process.wait(), second.process.wait()], first.output() + second.output()
    assert theirs.info("replication")["role"] == "master"
    assert ours("SET k v").startswith("READONLY")


def test_cut_over_during_an_import(site):
    """It is refused, and the import goes on."""
    skein, source, replica = site.skein(1), site.redis("redis7"), site.redis("redis7")
    ours = site.client(skein.base)
    site.tool("import", "redis://127.0.0.1:%d" % source.port, "-p", skein.base).wait_for("in sync")
    site.client(replica.port)("REPLICAOF", "127.0.0.1", skein.base)
    assert "not finished" in run(TOOL, "export", "redis://127.0.0.1:%d" % replica.port, "--cut-over", "-p", skein.base, code=1)
    site.client(source.port)("SET later 1")
    wait(lambda: ours("GET later") == b"1", "the importer goes on")


def test_replica_of_a_revoked_user(site):
    skein, replica = site.skein(1), site.redis("redis7", "--masteruser", "copier", "--masterauth", "secret")
    ours = site.client(skein.base)
    site.client(replica.port)("REPLICAOF", "127.0.0.1", skein.base)
    for rule in "-psync", "resetkeys":
        ours("ACL SETUSER copier on >secret ~* +psync +replconf +ping")
        wait_until_sent(ours)
        ours("ACL", "SETUSER", "copier", rule)
        wait(lambda: export_line(ours)["state"] == "none", "the export has ended", seconds=5)


@with_references("redis8")
def test_online_replica_has_the_newest_library(site, reference):
    replica, skein = site.redis(reference), site.skein(1)
    theirs, ours = site.client(replica.port), site.client(skein.base)
    assert theirs("REPLICAOF", "127.0.0.1", skein.base) == "OK"
    for version in range(6):
        assert ours("FUNCTION", "LOAD", "REPLACE", "#!lua name=library\nredis.register_function{function_name='version', "
                    "callback=function() return %d end, flags={'no-writes'}}" % version) == b"library"
        wait_until_sent(ours)
        assert theirs("FCALL_RO version 0") == version


@variants("groups", [1, 4])
def test_scripts_can_read_in_import_mode(site, groups):
    """As on a replica of Redis, a script fails only when it writes, or declares that it may."""
    skein = site.skein(3, "initial-groups %d" % groups)
    admin, keys = site.client(skein.base), ["a", "b", "c"]
    read, write = "return redis.call('MGET', unpack(KEYS))", "return redis.call('INCR', KEYS[#KEYS])"
    assert admin("MSET a 1 b 2 c 3") == "OK"
    assert admin("FUNCTION", "LOAD", "#!lua name=library\nredis.register_function('plain', function() return 1 end)\n"
                 "redis.register_function{function_name='reading', callback=function() return 2 end, flags={'no-writes'}}") == b"library"
    assert admin("CONFIG SET import-mode yes") == "OK"
    clients = [site.client(port) for port in skein.ports]
    for client, count in [(client, count) for client in clients for count in (1, 3, 1)]:
        values = [b"1", b"2", b"3"][:count]
        assert client("EVAL", read, count, *keys[:count]) == client("EVAL", "#!lua flags=no-writes\n" + read, count, *keys[:count]) == values
        assert client.many([["MULTI"], ["EVAL", read, count, *keys[:count]], ["EXEC"]])[-1] == [values]
        assert client("FCALL reading 0") == 2
        for reply in (client("EVAL", write, count, *keys[:count]), client("EVAL", "#!lua\n" + read, count, *keys[:count]), client("FCALL plain 0"),
                      client.many([["MULTI"], ["EVAL", write, count, *keys[:count]], ["EXEC"]])[-1][0]):
            assert str(reply).startswith("READONLY"), reply
    assert admin("MGET a b c") == [b"1", b"2", b"3"]
    assert admin("CONFIG SET import-mode no") == "OK"
    assert [client("EVAL", write, 3, *keys) for client in clients] == [4, 5, 6]
