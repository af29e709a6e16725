"""Moving out: files, MIGRATE, and replicas. `importing.live` has a replica under load."""

import shutil
import threading
import time

from .. import nodes
from ..resp import encoded
from ..trials import TOOL, run, same, trial, wait
from .support import contents, fill, wait_until_equal, with_references


@with_references("redis7", "redis8", "valkey9")
def files_and_migrate(site, reference):
    skein, target = site.skein(1, "initial-groups 4"), site.redis(reference)
    fill(skein.base, count=1500, fields_expire=reference != "redis7")
    short_expiries_end = time.monotonic() + 2.1
    ours, theirs = site.client(skein.base), site.client(target.port)

    def load(path):
        shutil.copy(path, target.dir + "/dump.rdb")
        same(theirs("DEBUG RELOAD NOSAVE"), "OK")
        wait_until_equal(lambda: contents(skein.base), lambda: contents(target.port))
        same(theirs("FCALL seven 0"), 7)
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
    same(ours("MIGRATE", "127.0.0.1", target.port, "", 0, 20000, "KEYS", "missing", *ours("KEYS *")), "OK")
    same(ours("DBSIZE"), 0)
    wait_until_equal(lambda: before, lambda: lasting(target.port))


@trial
def migrate_errors(site):
    skein, target = site.skein(1), site.redis("redis7", "--requirepass", "secret")
    ours, theirs = site.client(skein.base), site.client(target.port)
    theirs.many([["AUTH", "secret"], ["SET", "k", "theirs"]])
    ours("SET k ours")
    migrate = lambda *options, port=target.port, key="k": ours("MIGRATE", "127.0.0.1", port, key, 0, 5000, *options)
    assert "NOAUTH" in migrate()
    assert "BUSYKEY" in migrate("AUTH", "secret")
    assert migrate(port=nodes.free_port()).startswith("IOERR")
    same(migrate(key="missing"), "NOKEY")
    same(migrate("COPY", "REPLACE", "AUTH2", "default", "secret"), "OK")
    same([ours("GET k"), theirs("GET k")], [b"ours", b"ours"])

    # A write while the key is on its way must not be lost.
    theirs("CLIENT PAUSE 60000 WRITE")
    results = []
    mover = threading.Thread(target=lambda: results.append(migrate("REPLACE", "AUTH", "secret")))
    mover.start()
    wait(lambda: "cmd=restore" in theirs("CLIENT LIST").decode(), "the key has been sent")
    site.client(skein.base)("APPEND k !")
    theirs("CLIENT UNPAUSE")
    mover.join()
    same([*results, ours("GET k"), theirs("GET k")], ["OK", None, b"ours!"])

    # Nor may an element be in both places.
    ours("RPUSH queue job")
    theirs.many([["DEL", "k"], ["CLIENT", "PAUSE", 60000, "WRITE"]])
    mover = threading.Thread(target=lambda: migrate("AUTH", "secret", key="queue"))
    mover.start()
    wait(lambda: "cmd=restore" in theirs("CLIENT LIST").decode(), "the key has been sent")
    same(site.client(skein.base)("LPOP queue"), b"job")
    theirs("CLIENT UNPAUSE")
    mover.join()
    same(theirs("DBSIZE"), 0)

    ours("SET k ours")
    assert migrate("REPLACE", port=skein.base).startswith("IOERR")
    ours.many([["ACL", "SETUSER", "thief", "on", "nopass", "+migrate", "+auth", "~a"], ["AUTH", "thief", "x"]])
    # The permission check does not take the Kelvin sign for a K.
    same(migrate("AUTH", "secret", "\u212aEYS".encode(), "k", "KEYS", "a", key=""), "ERR syntax error")
    same(site.client(skein.base)("GET k"), b"ours")


@with_references("redis7", "redis8")
def replica_and_fields_that_expire(site, reference):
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


@trial
def replica_of_a_node_without_data(site):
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


@trial
def replica_without_marks(site):
    """A client that needs the file's length gets an empty file, and the keys as commands."""
    skein = site.skein(1)
    site.client(skein.base)("SET k v")
    stream = site.client(skein.base).connection.raw(encoded("PSYNC", "?", -1), quiet=0.8)
    assert stream.startswith(b"+FULLRESYNC ") and b"$18\r\nREDIS0010" in stream and b"RESTORE\r\n$1\r\nk\r\n" in stream, stream
    assert "capa eof" in site.client(skein.base)("SYNC")
