"""Moving in: RESTORE, files, and live imports."""

import os
import re
import subprocess
import threading

import pytest

from ..harness import ROOT, SERVER, TOOL, nodes, run, wait
from ..harness.keys import Load, contents, fill, wait_until_equal
from ..harness.marks import with_references
from ..harness.resp import Error

ALL = "redis7", "redis8", "valkey9"


def saved(site, source):
    site.client(source.port)("SAVE")
    return os.path.join(source.dir, "dump.rdb")


@with_references(*ALL, slow=["redis7"])
def test_file(site, reference):
    source, skein = site.redis(reference), site.skein(1, "initial-groups 4")
    fill(source.port, fields_expire=reference != "redis7")
    theirs, ours = site.client(source.port), site.client(skein.base)
    # These go in pieces.
    theirs.many([["SET", "large", "0123456789" * 500_000, "EX", 5000], ["RPUSH", "large list", *["%0600d" % n for n in range(8000)]]])
    path = saved(site, source)
    output = run(TOOL, "import", path, "-p", skein.base)
    assert all(re.search("^%s +[1-9]" % kind, output, re.M) for kind in "string list hash set zset stream total".split()), output
    wait_until_equal(lambda: contents(skein.base), lambda: contents(source.port))
    assert ours("FCALL seven 0") == 7
    assert "--flush" in run(TOOL, "import", path, "-p", skein.base, code=1)

    ours("FLUSHALL")
    for database in 0, 3:
        theirs("SELECT", database)
        assert theirs("MIGRATE", "127.0.0.1", skein.base, "", database, 20000, "COPY", "KEYS", *theirs("KEYS *")) == "OK"
    # MIGRATE sends the time that a key has left, so it expires a little later.
    coarse = lambda port: {key: (kind, value, expiry > 0) for key, (kind, value, expiry) in contents(port).items()}
    wait_until_equal(lambda: coarse(skein.base), lambda: coarse(source.port))


def test_refusals(site):
    """Nothing is written if the file is damaged or too large."""
    source, skein = site.redis("redis7"), site.skein(1, "maxmemory 2mb")
    site.client(source.port)("DEBUG POPULATE 30000")
    with open(saved(site, source), "rb") as dump:
        whole = dump.read()
    flipped = whole.replace(b"value:77", b"value:78", 1)
    for content, expected in (whole[:-100], "ends too early"), (flipped, "checksum"), (b"REDIS0099" + whole[9:], "newer"), \
            (b"*1\r\n$4\r\nPING\r\n", "not an RDB file"), (whole, "would need about"):
        with open(site.path("bad.rdb"), "wb") as bad:
            bad.write(content)
        output = run(TOOL, "import", site.path("bad.rdb"), "-p", skein.base, code=1)
        assert expected in output and "nothing was written" in output, output
    assert site.client(skein.base)("DBSIZE") == 0


def test_growth(site):
    """The importer's MSETs do not count as keys that are used together."""
    source, skein = site.redis("redis7"), site.skein(1, "split-share-size 0", "replication-factor 1")
    site.client(source.port)("DEBUG POPULATE 4000 key 1000")
    run(TOOL, "import", saved(site, source), "-p", skein.base)
    ours, port = site.client(skein.base), nodes.free_port()
    nodes.spawn_node(site.cleanup, skein.dir, "new", port, "--join", "yes")
    wait(lambda: site.client(port)("PING"), "the new node listens")
    run(TOOL, "node", "add", "127.0.0.1:%d" % port, "-p", skein.base)
    assert ours("CONFIG SET split-share-size 1mb") == "OK"
    wait(lambda: len(ours("SKEIN.GROUPS")) > 1, "the group is split", seconds=12)


@with_references("redis8")
def test_foreign_types(site, reference):
    source, skein = site.redis(reference), site.skein(1)
    theirs, ours = site.client(source.port), site.client(skein.base)
    theirs.many([["VADD", "vectors", "VALUES", 1, 1, "e"], ["SET", "k", "v"], ["XADD", "s", "IDMP", "p", "i", "*", "a", "b"],
                 ["XGROUP", "CREATE", "s", "g", 0], ["XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">"]])
    theirs("XNACK", "s", "g", "FAIL", "IDS", 1, theirs("XRANGE s - +")[0][0])
    assert "module type vectorset, such as 'vectors'" in run(TOOL, "import", saved(site, source), "-p", skein.base, code=1)
    assert ours("DBSIZE") == 0
    run(TOOL, "import", saved(site, source), "-p", skein.base, "--skip-unsupported")
    assert sorted(ours("KEYS *")) == [b"k", b"s"]
    assert len(ours("XAUTOCLAIM s g other 60000 0")[1]) == 1, "an entry that was given back can be claimed at once"
    theirs("ARSET array 0 x")
    assert "'array' is an array" in run(TOOL, "import", saved(site, source), "-p", skein.base, "--flush", code=1)


@with_references("redis8")
def test_stream_state(site, reference):
    """Producers and released entries: through the file and the stream of an import, a snapshot, other groups, and back."""
    source, skein = site.redis(reference), site.skein(1, "initial-groups 4")
    theirs, url = site.client(source.port), "redis://127.0.0.1:%d" % source.port
    repeated = "XADD %s IDMPAUTO p * name 1 n 22", "XADD %s IDMP ~ m * a b"

    def produce(key):
        ids = [theirs(line % key) for line in repeated * 2][:2]
        theirs.many([["XGROUP", "CREATE", key, "g", 0], ["XREADGROUP", "GROUP", "g", "c", "CLAIM", 0, "STREAMS", key, ">"],
                     ["XNACK", key, "g", "FATAL", "IDS", 2, *ids[::-1]]])
        return ids

    def check(client, key, ids):
        assert [client(line % key) for line in repeated] == ids
        assert client("XPENDING %s g - + 9" % key) == [[id, b"", -1, 2 ** 63 - 1] for id in ids]
        assert [entry[0] for entry in client("XREADGROUP GROUP g d CLAIM 900000 STREAMS %s >" % key)[0][1]] == ids[::-1]

    early = produce("a")
    importer = site.tool("import", url, "-p", skein.base)
    importer.wait_for("in sync")
    late = produce("b")
    importer.kill()
    cut_over(site, url, skein.base)
    ours = site.client(skein.base)
    assert ours("CONFIG SET stream-idmp-duration 86400 stream-idmp-maxsize 10000") == "OK"
    wait(lambda: {86400, 10000} <= set(ours.many([["DEL", "new"], ["XADD", "new", "*", "a", "b"], ["XINFO", "STREAM", "new"]])[2][:18]),
         "new streams get the configured window")
    assert ours("SAVE") == "OK"
    skein.kill(1)
    skein.start()
    ours, other = site.client(skein.base), site.client(site.redis(reference).port)
    assert other("RESTORE", "a", 0, ours("DUMP a")) == "OK"
    check(other, "a", early)
    run(TOOL, "export", site.path("streams.rdb"), "-p", skein.base, "--format", "redis-8.8")
    check(site.client(site.redis(reference, "--dir", site.dir, "--dbfilename", "streams.rdb").port), "b", late)
    assert ours("RENAME a c") == "OK"
    check(ours, "c", early)
    check(ours, "b", late)
    assert ours("XREADGROUP GROUP g e BLOCK 20000 CLAIM 300 STREAMS b c > >")[0][1][0][2] in range(300, 20000)


def cut_over(site, url, port):
    """Returns the pause in milliseconds."""
    importer = site.tool("import", url, "-p", port, "--cut-over")
    importer.wait_for("cut over")
    output = importer.output()
    assert "continuing with" in output and "all equal" in output and "warning" not in output, output
    assert importer.process.wait() == 0
    return int(re.search(r"paused for (\d+) ms", output)[1])


@with_references(*ALL, slow=["redis7", "valkey9"])
def test_live(site, reference):
    """The steps of docs/using/migrating.md, while the importer and the leader are killed. Then the way back."""
    options = {"fields_expire": reference != "redis7"}
    source, skein = site.redis(reference), site.skein(3, "initial-groups %d" % (1 if reference == "redis8" else 4))
    fill(source.port, **options)
    load, url = Load(site, source.port, **options), "redis://127.0.0.1:%d" % source.port
    importer = site.tool("import", url, "-p", skein.base)
    importer.wait_for("in sync")
    assert site.client(skein.base)("SET mine 1").startswith("READONLY")
    for _ in range(2):
        load.write_more()
        importer.kill()
        importer = site.tool("import", url, "-p", skein.base)
        importer.wait_for("continuing with")
    leader = wait(skein.leader, "there is a leader")
    skein.kill(leader)
    load.write_more(3000)
    skein.start()
    assert importer.process.poll() is None, importer.output()
    importer.kill()
    pause = cut_over(site, url, skein.base)
    load.stop()
    assert site.client(source.port)("SET late 1").startswith("NOREPLICAS")
    wait_until_equal(lambda: contents(skein.base), lambda: contents(source.port))

    load, theirs = Load(site, skein.base, **options), site.client(source.port)
    theirs.many([["CONFIG", "SET", "min-replicas-to-write", 0], ["REPLICAOF", "127.0.0.1", skein.ports[1]]])
    wait(lambda: theirs.info("replication")["master_link_status"] == "up", "the replica has loaded the file")
    load.write_more(2000)
    load.stop()
    assert "all equal" in run(TOOL, "export", url, "--cut-over", "-p", skein.base)
    wait_until_equal(lambda: contents(skein.base), lambda: contents(source.port))
    assert theirs("REPLICAOF NO ONE") == "OK"
    assert theirs("FCALL seven 0") == 7
    print("writes paused for %d ms" % pause)


def test_refused_library(site):
    """A library that Skein refuses is reported, and ends the cut-over before the source is touched."""
    source, skein = site.redis("redis7"), site.skein(1, "initial-groups 4")
    theirs, ours, url = site.client(source.port), site.client(skein.base), "redis://127.0.0.1:%d" % source.port
    library = "#!lua name=%s\nredis.register_function('%s', function() return 7 end)\n%s"
    too_many = "for n = 1, 10001 do redis.register_function('f' .. n, function() end) end"
    theirs.many([["SET", "k", "v"], *[["FUNCTION", "LOAD", library % (name, name, "")] for name in ("good", "large")]])
    importer = site.tool("import", url, "-p", skein.base)
    importer.wait_for("in sync")
    assert theirs("FUNCTION", "LOAD", "REPLACE", library % ("large", "large", too_many)) == b"large"
    importer.wait_for("warning: Skein refuses 'FUNCTION LOAD'")
    importer.kill()
    assert "name=large" in run(TOOL, "import", url, "-p", skein.base, "--cut-over", code=1)
    assert theirs("SET k w") == "OK" and ours("SET k x").startswith("READONLY")
    ours.many([["CLIENT", "IMPORT-SOURCE", "ON"], ["FUNCTION", "DELETE", "good"], ["CLIENT", "IMPORT-SOURCE", "OFF"]])
    assert "left out: 1" in run(TOOL, "import", url, "-p", skein.base, "--cut-over", "--skip-unsupported")
    assert [listed[1] for listed in ours("FUNCTION LIST")] == [b"good"]
    assert "name=large" in run(TOOL, "import", saved(site, source), "-p", skein.base, "--flush", code=1)
    assert "name=large" in run(TOOL, "import", saved(site, source), "-p", skein.base, "--flush", "--skip-unsupported")


def test_least_permissions(site):
    """The user of docs/using/migrating.md is enough, and a lesser one is refused before anything is copied. PFCOUNT is in the
    stream, and a worker that was blocked in Skein takes no job. The cut-over releases those that wait on the source."""
    source, skein = site.redis("redis7"), site.skein(1)
    theirs, ours, worker = site.client(source.port), site.client(skein.base), site.client(skein.base)
    with open(os.path.join(ROOT, "docs/using/migrating.md")) as document:
        rules = re.search("^ACL SETUSER importer .*", document.read(), re.M)[0]
    url = "redis://importer:PASSWORD@127.0.0.1:%d" % source.port
    theirs(rules + " -dump -exists")
    assert "+dump +exists" in run(TOOL, "import", url, "-p", skein.base, code=1)
    theirs.many([rules.split(), ["ACL", "LOG", "RESET"]])
    worker.connection.send(b"BLPOP jobs 0\r\n")
    wait(lambda: ours.info("clients")["blocked_clients"] == "1", "the worker waits")
    importer = site.tool("import", url, "-p", skein.base)
    importer.wait_for("in sync")
    theirs.many([["PFADD", "p", 1], ["PFCOUNT", "p"], ["RPUSH", "jobs", "job"]])
    wait(lambda: ours("LLEN jobs") == 1, "the job has arrived")
    assert worker.reply().startswith("UNBLOCKED")
    importer.kill()
    waiters = [site.client(source.port) for _ in range(2)]
    for waiter, command in zip(waiters, [b"BLPOP none 0\r\n", b"XREAD BLOCK 0 STREAMS none $\r\n"]):
        waiter.connection.send(command)
    wait(lambda: theirs.info("clients")["blocked_clients"] == "2", "two clients wait on the source")
    assert "all equal" in run(TOOL, "import", url, "-p", skein.base, "--cut-over")
    assert theirs.info("clients")["blocked_clients"] == "0"
    assert all(waiter.reply().startswith("UNBLOCKED") for waiter in waiters)
    assert theirs("ACL LOG") == []


def test_late_persist(site):
    """A key must not expire in Skein while the write that saves it is still on its way."""
    source, skein = site.redis("redis7"), site.skein(1)
    theirs, ours, url = site.client(source.port), site.client(skein.base), "redis://127.0.0.1:%d" % source.port
    importer = site.tool("import", url, "-p", skein.base)
    importer.wait_for("in sync")
    theirs("SET k 5 PX 3000")
    wait(lambda: ours("GET k"), "the key has arrived")
    importer.kill()
    assert theirs.many([["PERSIST", "k"], ["INCR", "k"]]) == [1, 6]
    wait(lambda: ours("GET k") is None, "its time has come")
    cut_over(site, url, skein.base)
    assert ours.many([["GET", "k"], ["TTL", "k"], ["DBSIZE"], ["SET", "mine", 1]]) == [b"6", -1, 1, "OK"]


@with_references("redis8")
def test_hidden_expiry(site, reference):
    """Readers do not see keys and fields whose time has come, while the source's writes still do."""
    for groups in 1, 16:
        source, skein = site.redis(reference), site.skein(1, "initial-groups %d" % groups)
        theirs, ours, url = site.client(source.port), site.client(skein.base), "redis://127.0.0.1:%d" % source.port
        theirs.many([["MSET", "a", 1, "b", 2], ["SADD", "s", "m"], ["HSET", "h", "f", 1, "g", 2]])
        importer = site.tool("import", url, "-p", skein.base)
        importer.wait_for("in sync")
        theirs.many([["MULTI"], ["PEXPIRE", "a", 1500], ["PEXPIRE", "s", 1500], ["HPEXPIRE", "h", 1500, "FIELDS", 1, "f"], ["EXEC"]])
        wait(lambda: ours("PTTL a") != -1, "the expiries have arrived")
        importer.kill()
        # Unless the machine is very slow, these come in time.
        theirs.many([["RENAME", "a", "c"], ["PERSIST", "c"], ["PERSIST", "s"], ["HPERSIST", "h", "FIELDS", 1, "f"]])
        wait(lambda: ours("GET a") is None and ours("HGET h f") is None and not ours("EXISTS s"), "their time has come")
        reads = [["MGET", "a", "b"], ["TTL", "a"], ["SUNION", "s", "x", "y"], ["HGETALL", "h"], ["KEYS", "[as]"],
                 ["EVAL_RO", "return redis.call('EXISTS', KEYS[1])", 1, "a"]]
        expected = [[None, b"2"], -2, [], [b"g", b"2"], [], 0]
        assert ours.many(reads) == expected
        assert ours.many([["MULTI"], *reads, ["EXEC"]])[-1] == expected
        assert ours.many([["SKEIN.CONSISTENCY", "EVENTUAL"], *reads])[1:] == expected
        cut_over(site, url, skein.base)
        assert contents(skein.base) == contents(source.port)


def test_lost_backlog(site):
    """Without the writes since an interruption it copies everything again. It can also be given up."""
    source, skein = site.redis("redis7", "--repl-backlog-size", "16kb", "--repl-diskless-sync", "no"), site.skein(1)
    theirs, url = site.client(source.port), "redis://127.0.0.1:%d" % source.port
    theirs("SET gone 1")
    importer = site.tool("import", url, "-p", skein.base)
    importer.wait_for("in sync")
    importer.kill()
    theirs("DEL gone")
    fill(source.port, count=10000)
    importer = site.tool("import", url, "-p", skein.base)
    importer.wait_for("in sync")
    assert "copying everything again" in importer.output()
    theirs.many([["SWAPDB", 0, 3], ["INCR", "after"]])
    wait(lambda: site.client(skein.base)("GET after") == b"1", "the importer has passed the swap")
    wait_until_equal(lambda: {key: value for key, value in contents(skein.base).items() if key[1] != b"skein:import"},
                     lambda: contents(source.port))
    run(TOOL, "import", url, "-p", skein.base, "--abort")
    assert site.client(skein.base)("SET mine 1") == "OK"


def test_cluster(site):
    sources = [site.redis("redis7", "--cluster-enabled", "yes", "--cluster-port", str(nodes.free_port())) for _ in range(2)]
    clients, skein = [site.client(source.port) for source in sources], site.skein(1, "initial-groups 2")
    for client, slots in zip(clients, [(0, 8191), (8192, 16383)]):
        client("CLUSTER", "ADDSLOTSRANGE", *slots)
    clients[0]("CLUSTER", "MEET", "127.0.0.1", sources[1].port, clients[1]("CONFIG GET cluster-port")[1])
    wait(lambda: all(b"cluster_state:ok" in client("CLUSTER INFO") for client in clients), "the source is a cluster")
    loads = [Load(site, source.port, tag=tag) for source, tag in zip(sources, ["{b}", "{a}"])]
    url = "redis://127.0.0.1:%d" % sources[0].port
    loads[0].write_more()
    importer = site.tool("import", url, "-p", skein.base)
    importer.wait_for("in sync")
    loads[1].write_more()
    importer.kill()
    cut_over(site, url, skein.base)
    wait_until_equal(lambda: contents(skein.base), lambda: contents(*[source.port for source in sources], databases=[0]))


def test_moving_slots(site):
    """Keys stay readable, and get each write once, while slots move in both directions and to a new primary: under the eyes of
    the importer, and while it is stopped."""
    sources = [site.redis("redis7", "--cluster-enabled", "yes", "--cluster-port", str(nodes.free_port()),
                          "--cluster-allow-replica-migration", "no") for _ in range(4)]
    clients, skein = [site.client(source.port) for source in sources], site.skein(1, "initial-groups 2")
    ids, url = [client("CLUSTER MYID") for client in clients], "redis://127.0.0.1:%d" % sources[0].port
    clients[0]("CLUSTER ADDSLOTSRANGE 0 8191")
    clients[1]("CLUSTER ADDSLOTSRANGE 8192 16383")
    owners, rounds = {"{b}": 0, "{a}": 1}, {"{b}": 0, "{a}": 0}
    keys = {tag: ["%s%d" % (tag, number) for number in range(20)] for tag in owners}

    def join(new):
        clients[0]("CLUSTER", "MEET", "127.0.0.1", sources[new].port, clients[new]("CONFIG GET cluster-port")[1])
        wait(lambda: all(b"cluster_state:ok" in client("CLUSTER INFO") and all(each in client("CLUSTER NODES") for each in ids[:new + 1])
                         for client in clients[:new + 1]), "the source is a cluster")

    def write(tag):
        rounds[tag] += 1
        assert clients[owners[tag]].many([["INCR", key] for key in keys[tag]]) == [rounds[tag]] * 20

    def move(tag, new):
        old, slot = owners[tag], clients[0]("CLUSTER", "KEYSLOT", tag)
        write(tag)
        assert [clients[new]("CLUSTER", "SETSLOT", slot, "IMPORTING", ids[old]), clients[old]("CLUSTER", "SETSLOT", slot, "MIGRATING", ids[new])] == ["OK"] * 2
        for first in range(0, 20, 5):
            assert clients[old]("MIGRATE", "127.0.0.1", sources[new].port, "", 0, 20000, "KEYS", *keys[tag][first:first + 5]) == "OK"
        for client in clients[new], clients[old]:
            client("CLUSTER", "SETSLOT", slot, "NODE", ids[new])
        owners[tag] = new
        write(tag)

    def await_equal():
        wait(lambda: all(ours("MGET", *keys[tag]) == [b"%d" % rounds[tag]] * 20 for tag in keys), "all writes have arrived")
        assert missed == [], "keys that a reader has missed"

    def read(client):
        while not done.wait(0.002):
            if (count := client("EXISTS", *keys["{a}"], *keys["{b}"])) != 40:
                missed.append(40 - count)

    join(1)
    for tag in keys:
        write(tag)
    importer, ours = site.tool("import", url, "-p", skein.base), site.client(skein.base)
    importer.wait_for("in sync")
    missed, done = [], threading.Event()
    reader = threading.Thread(target=read, args=[site.client(skein.base)])
    reader.start()
    site.cleanup.callback(reader.join)
    site.cleanup.callback(done.set)
    move("{a}", 0)
    move("{b}", 1)
    await_equal()
    join(2)
    move("{a}", 2)
    await_equal()
    importer.kill()
    join(3)
    for tag, new in ("{b}", 0), ("{a}", 1), ("{b}", 2), ("{a}", 3):
        move(tag, new)
    importer = site.tool("import", url, "-p", skein.base)
    importer.wait_for("in sync")
    await_equal()
    importer.kill()
    cut_over(site, url, skein.base)


def test_directory_of_redis(site):
    """Debian's redis.conf starts a node once the lines that it refuses are gone, and the node points to its files."""
    stock = "/etc/redis/redis.conf"
    if not os.access(stock, os.R_OK):
        pytest.skip("%s cannot be read" % stock)
    with open(stock) as conf:
        lines = conf.readlines()
    os.makedirs(site.path("data/appendonlydir"))
    with open(site.path("data/dump.rdb"), "w"), open(site.path("redis.conf"), "w") as conf:
        conf.writelines(lines)
    port = nodes.free_base_port(1)
    command = [SERVER, site.path("redis.conf"), "--port", str(port), "--dir", site.path("data"), "--logfile", site.path("log")]
    refused = {int(number) for number in re.findall(r"redis\.conf:(\d+)", run(*command, code=1))}
    assert 0 < len(refused) < 5, refused
    lines = [line for number, line in enumerate(lines, 1) if number not in refused]
    site.file("redis.conf", "".join(lines))
    assert "allow-write-loss" in run(*command, code=1)
    site.file("redis.conf", "".join(line for line in lines if not line.startswith("appendfsync")))
    nodes.spawn(site.cleanup, *command, stderr=subprocess.DEVNULL)
    wait(lambda: not isinstance(site.client(port)("SET k v"), Error), "the node serves")
    with open(site.path("log")) as log:
        text = log.read()
    assert "skein import %s" % site.path("data/dump.rdb") in text and "appendonlydir" in text, text


def test_guide():
    """docs/using/migrating.md names only options that exist."""
    with open(os.path.join(ROOT, "docs/using/migrating.md")) as document:
        text = document.read()
    for command in "import", "export":
        known = run(TOOL, command, "--help")
        options = {option for line in re.findall("skein %s .*" % command, text) for option in re.findall(r" (--[a-z-]+)", line)}
        assert options and all(option in known for option in options), options
