"""Keys of all types: a random write load, large values, and a comparison of servers' contents."""

import contextlib
import random
import signal
import threading
import time

from . import SLOWDOWN, ConnectionLost, wait
from .resp import Client, Error


def random_write(chance, tag="", fields_expire=False):
    """Some commands of any type. Many are not idempotent, and many keys expire within the test."""
    number, member = chance.randrange(60), chance.randrange(300)
    key = lambda kind: "%s%s:%d" % (tag, kind, number)
    life = chance.choice([20, 200, 2000, 600000])
    choices = [
        [["INCR", key("n")]], [["INCRBYFLOAT", key("f"), "0.5"]], [["APPEND", key("a"), "x"]],
        [["SET", key("s"), member, "PX", life]], [["PERSIST", key("s")]], [["PEXPIRE", key("n"), life]],
        [["MSET", key("s"), "m", key("m"), "v" * member]], [["RENAME", key("m"), key("renamed")]], [["DEL", key("a")]],
        [["RPUSH", key("l"), member, "e"]], [["LPOP", key("l")]], [["RPOPLPUSH", key("l"), key("other")]],
        [["HINCRBY", key("h"), member, 3]], [["HDEL", key("h"), member]], [["SADD", key("t"), member, "x%d" % member]],
        [["SPOP", key("t")]], [["ZINCRBY", key("z"), "1.25", member]], [["ZPOPMIN", key("z")]], [["PFADD", key("p"), member]],
        [["SETBIT", key("b"), member, 1]], [["XADD", key("x"), "MAXLEN", "~", 150, "*", "f", member]],
        [["XGROUP", "CREATE", key("x"), "g", "0", "MKSTREAM"], ["XREADGROUP", "GROUP", "g", "c", "COUNT", 2, "STREAMS", key("x"), ">"]],
        [["XAUTOCLAIM", key("x"), "g", "d", 0, 0, "COUNT", 1]],
        [["MULTI"], ["DECR", key("n")], ["RPUSH", key("l"), "t"], ["EXEC"]],
        [["EVAL", "redis.call('incr', KEYS[1]) redis.call('sadd', KEYS[2], 'e')", 2, key("n"), key("t")]],
    ]
    if fields_expire:
        choices.append([["HSET", key("h"), member, 1], ["HPEXPIRE", key("h"), life, "FIELDS", 1, member]])
    commands = chance.choice(choices)
    return commands if tag or chance.random() < 0.9 else [["SELECT", 3], *commands, ["SELECT", 0]]


class Load(threading.Thread):
    """Random writes until `stop`. A lost connection is opened again."""

    def __init__(self, site, port, **options):
        super().__init__(daemon=True)
        self.port, self.options, self.count, self.is_stopped = port, options, 0, False
        site.cleanup.callback(self.stop)
        self.start()

    def run(self):
        chance, client = random.Random(self.port), None
        while not self.is_stopped:
            try:
                client = client or Client(self.port)
                self.count += len(client.many([words for _ in range(20) for words in random_write(chance, **self.options)]))
            except (OSError, ConnectionLost):
                client = None
            time.sleep(0.01)

    def write_more(self, count=1000):
        target = self.count + count
        wait(lambda: self.count >= target, "the load has gone on", seconds=60)

    def stop(self):
        self.is_stopped = True
        self.join()


def contents(*ports, databases=(0, 3)):
    """All keys of the servers with their values and expiries, read with each type's own commands."""
    found = {}
    for port in ports:
        client = Client(port)
        fields_expire = not isinstance(client("HPTTL missing FIELDS 1 f"), Error) or "unknown" not in client("HPTTL missing FIELDS 1 f")
        for database in databases:
            client("SELECT", database)
            names = client("KEYS *")
            for name, kind in zip(names, client.many([["TYPE", name] for name in names])):
                if kind != "none":
                    found[database, name] = kind, value_of(client, name, kind, fields_expire), client("PEXPIRETIME", name)
        client.connection.close()
    return found


def value_of(client, name, kind, fields_expire):
    if kind == "hash":
        flat = client("HGETALL", name)
        fields = flat[::2]
        times = client("HPEXPIRETIME", name, "FIELDS", len(fields), *fields) if fields_expire and fields else [-1] * len(fields)
        return sorted(zip(fields, flat[1::2], times))
    if kind == "stream":
        if isinstance(groups := client("XINFO", "GROUPS", name), Error):
            return groups  # The key has changed since TYPE. The caller sees a difference, and reads again.
        groups = [group[1] for group in groups]
        return client("XRANGE", name, "-", "+"), [[entry[:2] for entry in client("XPENDING", name, group, "-", "+", 10000)] for group in groups]
    if kind == "zset":
        flat = client("ZRANGE", name, 0, -1, "WITHSCORES")
        return flat if isinstance(flat, Error) else list(zip(flat[::2], map(float, flat[1::2])))
    if kind == "set":
        return sorted(client("SMEMBERS", name))
    return client("LRANGE", name, 0, -1) if kind == "list" else client("GET", name)


def wait_until_equal(ours, theirs, seconds=20):
    """Waits until two functions return the same contents, which takes until the short expiries have passed."""
    begun = time.monotonic()
    deadline = begun + seconds * SLOWDOWN
    while (one := ours()) != (other := theirs()):
        differing = [key for key in {*one, *other} if one.get(key) != other.get(key)]
        # On a busy machine, one pass can begin before the expiries and end after the deadline.
        assert begun < deadline, "%d keys differ, such as %r: %.300r and %.300r" % (
            len(differing), differing[0], one.get(differing[0]), other.get(differing[0]))
        time.sleep(0.3)
        begun = time.monotonic()
    assert len(one) > 100, "only %d keys were compared" % len(one)


def fill(port, count=3000, **options):
    """Random writes, and values in each of their encodings."""
    client, chance = Client(port), random.Random(1)
    for _ in range(count // 100):
        client.many([words for _ in range(100) for words in random_write(chance, **options)])
    client.many([
        ["SET", "compressed", "ab" * 5000], ["SET", b"bin\0\xff", b"\0\r\n"], ["SET", "", ""], ["SET", "number", -70000],
        ["RPUSH", "long", *range(3000), "x" * 9000], ["SADD", "integers", *range(100)], ["SADD", "many", *range(1000)],
        ["HSET", "wide", *range(2000)], ["ZADD", "scores", "inf", "a", "-0.5", "b", *range(1000)],
        ["FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('seven', function() return 7 end)"]])
    client.connection.close()


@contextlib.contextmanager
def frozen(skein, *numbers):
    """Stops these nodes' processes for the length of the block."""
    for number in numbers:
        skein.send_signal(number, signal.SIGSTOP)
    try:
        yield
    finally:
        for number in numbers:
            skein.send_signal(number, signal.SIGCONT)


KINDS = "string", "list", "hash", "set", "zset", "stream"


def export_line(client):
    """The fields of the first replica's line in INFO."""
    return dict(pair.split("=") for pair in client.info("replication").get("export0", "state=none").split(","))


def wait_until_sent(client, seconds=60):
    begun = time.monotonic()

    def is_sent():
        elapsed, line = time.monotonic() - begun, export_line(client)
        return (line["state"] == "online" and line["pending_keys"] == line["pending_bytes"] == "0"
                and int(line.get("view_age_ms", 0)) < 1000 * elapsed)
    wait(is_sent, "the replica has everything", seconds)


def build(client, kind, count, size):
    """Makes a key that is named like its type, of `count` elements of about `size` bytes. Redis cannot compress them."""
    chance, step = random.Random(1), max(1, min(1000, 200000 // size))
    for first in range(0, count, step):
        numbers = range(first, min(count, first + step))
        pairs = [(number, chance.randbytes(size)) for number in numbers]
        elements, flat = [element for _, element in pairs], [word for pair in pairs for word in pair]
        replies = client.many({
            "string": [["APPEND", kind, b"".join(elements)]], "list": [["RPUSH", kind, *elements]], "hash": [["HSET", kind, *flat]],
            "set": [["SADD", kind, *elements]], "zset": [["ZADD", kind, *flat]],
            "stream": [["XADD", kind, "%d-1" % number, "f", element] for number, element in pairs]}[kind])
        assert not isinstance(replies[-1], Error), replies[-1]
    if kind == "stream":
        # Some entries are pending although they are gone.
        client.many([["XGROUP", "CREATE", kind, "g", 0], ["XREADGROUP", "GROUP", "g", "c", "COUNT", 50, "STREAMS", kind, ">"],
                     ["XTRIM", kind, "MINID", 5], ["XDEL", kind, "20-1"]])


def edits(number):
    """Small changes of the keys of `build`, as job queues make them."""
    return [
        ["APPEND", "string", number], ["SETBIT", "string", number * 9973, 1], ["RPUSH", "list", number], ["BLPOP", "list", 1],
        ["LINSERT", "list", "BEFORE", number, "x"], ["LREM", "list", -1, "x"], ["HSET", "hash", number, "v"], ["HDEL", "hash", number + 7],
        ["SADD", "set", number], ["SPOP", "set"], ["ZINCRBY", "zset", 0.5, number], ["ZPOPMIN", "zset"],
        ["XADD", "stream", "MINID", number // 4, "*", "f", number], ["XREADGROUP", "GROUP", "g", "d", "COUNT", 2, "STREAMS", "stream", ">"],
        ["XACK", "stream", "g", "%d-1" % (2 * number + 30)], ["PEXPIRE", "set", 600000 + number],
        ["MULTI"], ["LMOVE", "list", "list", "LEFT", "RIGHT"], ["HINCRBY", "hash", "n", 1], ["EXEC"],
        ["EVAL", "redis.call('zadd', KEYS[2], 1, redis.call('rpop', KEYS[1]))", 2, "list", "zset"]]
