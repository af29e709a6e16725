"""Compares the replies to commands and options that are newer than Redis 7.0, or that the generator of `scripts/test differential`
cannot draw, with those of a server that has them."""

import random
import shlex
import time

from Tests.Tools.differential.compare import without_advice
from ..harness import same, wait
from ..harness.marks import slow, with_references
from ..harness.resp import encoded


def compare(site, reference, commands, *directives, resp=2, normalize=lambda words, reply: reply):
    ours, theirs = site.client(site.skein(1, *directives).base, resp), site.client(site.redis(reference).port, resp)
    for at, line in enumerate(commands):
        replies = []
        for client in ours, theirs:
            client.connection.send(encoded(*shlex.split(line)))
            replies.append(without_advice(normalize(line.split(), client.connection.reply())))
        same(*replies, "%s, after %s" % (line, commands[max(0, at - 6):at]))


def newer_command(chance):
    pick = chance.choice
    key, member = lambda: "k%d" % chance.randrange(6), lambda: pick("abcd")
    entry = lambda: "%d-0" % chance.randrange(1, 12)
    references = lambda: pick(["", "KEEPREF", "DELREF", "ACKED"])

    def ids():
        count = chance.randrange(1, 4)
        return "IDS %s %s" % (pick([count] * 8 + [0, 9, "x"]), " ".join(pick([entry()] * 20 + ["bad"]) for _ in range(count)))

    def msetex():
        count = chance.randrange(1, 4)
        options = chance.sample(["NX", "XX", "KEEPTTL", "EXAT 4000000000", "PXAT 4000000000001", "EX 0", "PX x", "EX", "GET"], pick([0, 1, 1, 2]))
        return "MSETEX %s %s %s" % (pick([count] * 8 + [0, 7, "x"]), " ".join("%s %s" % (key(), member()) for _ in range(count)), " ".join(options))

    stream, group = pick(["s", "s", "s", "k0"]), pick(["g", "g", "other"])
    return pick([
        msetex(), "GET " + key(), "PEXPIRETIME " + key(), "DEL " + key(), pick(["DEL s", "XLEN s", "XLEN s", "XLEN s"]),
        "XADD s %s f v" % entry(), "XADD s %s %s %s f v" % (references(), pick(["MAXLEN 3", "MINID " + entry()]), entry()),
        "XGROUP CREATE s %s 0 MKSTREAM" % group, "XREADGROUP GROUP %s c COUNT 2 STREAMS s >" % group, "XACK s %s %s" % (group, entry()),
        "XDELEX %s %s %s" % (stream, references(), ids()), "XACKDEL %s %s %s %s" % (stream, group, references(), ids()),
        "XTRIM s %s %s" % (pick(["MAXLEN 2", "MINID " + entry()]), references()), "XRANGE s - +", "XPENDING s " + group,
        "XREAD STREAMS %s +" % stream, "ZADD z %d %s" % (chance.randrange(9), member()),
        "%s %s %s %s" % (pick(["ZRANK", "ZREVRANK"]), pick(["z", "z", "k0"]), member(), pick(["WITHSCORE", "WITHSCORE", "", "x", "x y"])),
        "HSET h %s 1" % member(), "HSCAN h 0 " + pick(["NOVALUES", "MATCH a NOVALUES", "NOVALUES COUNT 5"]),
    ])


@slow
@with_references("redis8")
def test_commands(site, reference):
    for resp, groups in (2, 1), (3, 4):
        chance = random.Random(resp)
        compare(site, reference, [newer_command(chance) for _ in range(3000)], "initial-groups %d" % groups, resp=resp)
    compare(site, reference, [
        "XADD s 1-1 a b", "XGROUP CREATE s g 0", "XGROUP CREATECONSUMER s g idle", "XREADGROUP GROUP g busy STREAMS s >", "XINFO CONSUMERS s g",
        "CLIENT KILL MAXAGE 1000", "CLIENT KILL MAXAGE 0", "CLIENT KILL MAXAGE x", "WAITAOF 0 x 0", "WAITAOF 0 0 -1", "COMMAND GETKEYS MSETEX 2 a 1 b 2 NX",
    ], normalize=lambda words, reply: [(fields[::2], fields[7] == b":-1") for _, fields in reply[1]] if words[0] == "XINFO" else reply)


@slow
@with_references("redis8")
def test_stream_blocks(site, reference):
    """Trimming, deleting and claiming in streams of many blocks."""
    chance, lines = random.Random(1), ["CONFIG SET stream-node-max-entries 5"]
    pick = chance.choice
    for _ in range(30):
        lines += ["DEL s", *["XADD s %d-0 f v" % number for number in range(1, 61)]]
        for group in "g", "other":
            lines += ["XGROUP CREATE s %s 0" % group, "XREADGROUP GROUP %s c COUNT %d STREAMS s >" % (group, pick([30, 52, 60]))]
        for _ in range(25):
            first, group = chance.randrange(1, 50), pick(["g", "other"])
            ids = pick([range(first, first + 20), chance.choices(range(1, 63), k=8)])
            listed, references = " ".join(map(str, ids)), pick(["ACKED", "ACKED", "ACKED", "DELREF", "KEEPREF"])
            bound = pick(["MAXLEN %%s %d" % (70 - first), "MINID %%s %d" % first])
            trimming = "XTRIM s %s %s" % (pick([bound % "=", bound % "~", bound % "~" + " LIMIT %d" % chance.randrange(12)]), references)
            lines += [pick([
                "XACK s %s %s" % (group, listed), "XACK s %s %s" % (group, listed), "XACK s %s %s" % (group, listed), trimming, trimming,
                "XDELEX s %s IDS %d %s" % (references, len(ids), listed), "XACKDEL s %s ACKED IDS %d %s" % (group, len(ids), listed),
                "XCLAIM s %s d 0 %s" % (group, listed), "XAUTOCLAIM s %s d 0 %d COUNT 9" % (group, first),
                "XREADGROUP GROUP %s c STREAMS s %d" % (group, first),
            ]), "XLEN s"]
        lines += ["XRANGE s - +", "XPENDING s g", "XPENDING s other"]
    compare(site, reference, lines)


def script(code):
    return 'EVAL "%s" 0' % code


SINCE_7_0 = [
    "ZADD z 0.1 a 1e17 b 5e18 c 1e-6 d 1e-7 e 1.2345e-4 f 1234567.0000001 g 1.5e300 h 1700000000.123456 i", "ZRANGE z 0 -1 WITHSCORES",
    script("local t = {} for i, v in ipairs{0.1, 1e17, 2^63, 1/3, -1/0, -tonumber('0')} do t[i] = {redis.call('echo', v), {double = v}} end return t"),
    script("return {double = 0/0}"), script("return redis.log(9, 'x')"), script("return redis.set_repl()"),
    script("local t = os.clock() while os.clock() - t < 0.02 do end return type(t)"), script("return os.time()"), script("os.clock = nil"),
    "RPUSH l a", *[script("return redis.call(%s)" % words) for words in (
        "'blpop', 'none', 'l', 0", "'brpop', 'l', 0", "'bzpopmin', 'z', 0", "'brpoplpush', 'l', 'm', 0", "'wait', 0, 0", "'waitaof', 0, 0, 0",
        "'xread', 'block', 0, 'streams', 'x', '$'")],
    "XGROUP CREATE x g $ MKSTREAM", "XREADGROUP GROUP g a STREAMS x >", "XREADGROUP GROUP g b BLOCK 50 STREAMS x >", "XCLAIM x g c 0 1-1",
    "XGROUP CREATE y g $ MKSTREAM", "XREADGROUP GROUP g d BLOCK 50 STREAMS x y > >", "XAUTOCLAIM x g e 0 0", "XINFO GROUPS x", "XINFO GROUPS y",
    "XREADGROUP GROUP g a STREAMS x +", "XREADGROUP GROUP g a STREAMS x y >", "XADD x 6-1 a b", "XDEL x 6-1", "XSETID x 5-5",
    "XREAD BLOCK 9223372036854775807 STREAMS x 0", "WAIT 0 9223372036854775807", "CLIENT PAUSE 9223372036854775807", "BLPOP l inf", "BLPOP l -inf",
    "BITCOUNT none 1", "BITCOUNT z 0 x", "BITPOS none 1 0 1 x", "LPOS l a RANK -9223372036854775808", "LREM l -9223372036854775808 a",
    "SCAN -1", "SCAN ''", "HSCAN none ' 0'", "COMMAND GETKEYS GET", "COMMAND GETKEYS PING", "COMMAND GETKEYSANDFLAGS SINTERSTORE a b",
    "HELLO 2 SETNAME a BAD", "HELLO 2 SETNAME a AUTH nobody x", "CLIENT GETNAME", "CLIENT SETINFO LIB-VER 'a b'",
    "ACL SETUSER u on nopass +eval +get +publish +acl ~a* &c", "ACL GETUSER u", "ACL DRYRUN u GET b", "ACL DRYRUN u SET a 1", "AUTH u x",
    "GET b", "SET a 1", "PUBLISH b x", script("return redis.call('get', 'b')"), script("return redis.pcall('set', 'a', 1)"),
]


@with_references("redis8")
def test_changes_since_7_0(site, reference):
    for resp, groups in (2, 1), (3, 16):
        compare(site, reference, SINCE_7_0, "initial-groups %d" % groups, resp=resp)


@with_references("redis8")
def test_reports_since_7_0(site, reference):
    def reports(port):
        admin, watcher, subscriber, consumer = [site.client(port) for _ in range(4)]
        watcher.many([["WATCH", "a", "b"], ["WATCH", "a"], ["CLIENT", "NO-TOUCH", "ON"]])
        subscriber("SUBSCRIBE c")
        admin.many([["HSETEX", "h", "EX", 1000, "FIELDS", 1, "f", 1], ["XGROUP", "CREATE", "x", "g", "$", "MKSTREAM"]])
        consumer.connection.send(encoded(*"XREADGROUP GROUP g c BLOCK 0 STREAMS x >".split()))
        wait(lambda: admin("XINFO CONSUMERS x g"), "the waiting consumer exists")
        admin("SET x 1")
        for name in "first", "second", "second":
            admin("AUTH", name, "x")
        fields = dict(field.split(b"=") for field in watcher("CLIENT INFO").split())
        return (consumer.reply(), [admin.info("clients")[name] for name in ("pubsub_clients", "watching_clients", "total_watched_keys")],
                admin.info("keyspace")["db0"], admin.info("stats")["client_query_buffer_limit_disconnections"],
                fields[b"flags"], fields[b"watch"], [(entry[::2], entry[1], entry[15]) for entry in admin("ACL LOG")])
    assert reports(site.skein(1, "auth-delay 0").base) == reports(site.redis(reference).port)


def test_waiting_consumer(site):
    """A new consumer is created in all streams that it waits for, and then the log rests."""
    port = site.skein(1, "initial-groups 16").base
    admin, consumer = site.client(port), site.client(port)
    admin.many([["XGROUP", "CREATE", key, "g", "$", "MKSTREAM"] for key in "xy"])
    consumer.connection.send(encoded(*"XREADGROUP GROUP g c BLOCK 0 STREAMS x y > >".split()))
    wait(lambda: admin("XINFO CONSUMERS x g") and admin("XINFO CONSUMERS y g"), "the consumer exists")

    def rests():
        before = admin.info("persistence")["wal_batches"]
        time.sleep(0.3)
        return admin.info("persistence")["wal_batches"] == before
    wait(rests, "nothing is logged")
    admin("XADD y 1-1 a b")
    assert consumer.reply() == [[b"y", [[b"1-1", [b"a", b"b"]]]]]


@with_references("valkey9")
def test_commands_of(site, reference):
    digest = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db"
    compare(site, reference, [
        "SCRIPT SHOW " + digest, "EVAL return(1) 0", "SCRIPT LOAD return(2)", "SCRIPT SHOW short", "CLIENT CAPA redirect other",
        "COMMANDLOG LEN large-reply", "COMMANDLOG GET 5 large-request", "COMMANDLOG GET -2 slow", "COMMANDLOG LEN other", "COMMANDLOG RESET slow",
        "CLIENT IMPORT-SOURCE OFF",
    ], "initial-groups 4")


CONNECTION = [
    "CLIENT TRACKINGINFO", "CLIENT GETREDIR", "CLIENT CACHING YES", "CLIENT TRACKING MAYBE", "CLIENT TRACKING ON PREFIX a",
    "CLIENT TRACKING ON OPTIN OPTOUT", "CLIENT TRACKING ON BCAST OPTIN", "CLIENT TRACKING ON REDIRECT 99999", "CLIENT TRACKING ON REDIRECT x",
    "CLIENT TRACKING ON BCAST PREFIX ab PREFIX a", "CLIENT TRACKING ON OPTIN NOLOOP", "CLIENT CACHING NO", "CLIENT CACHING YES",
    "CLIENT TRACKINGINFO", "CLIENT GETREDIR", "CLIENT TRACKING ON OPTOUT", "CLIENT TRACKING ON BCAST", "CLIENT TRACKING OFF",
    "CLIENT TRACKING ON BCAST PREFIX b PREFIX a", "CLIENT TRACKING ON BCAST PREFIX ab", "CLIENT TRACKING ON BCAST PREFIX c",
    "CLIENT TRACKINGINFO", "CLIENT TRACKING OFF", "CLIENT PAUSE x", "CLIENT PAUSE -1", "CLIENT PAUSE 1 READ", "CLIENT UNPAUSE",
    "SLOWLOG GET -2", "SLOWLOG RESET", "LATENCY LATEST", "LATENCY HISTORY none", "LATENCY GRAPH none", "LATENCY RESET",
    "SHUTDOWN ABORT", "SHUTDOWN SAVE NOSAVE", "FAILOVER", "FAILOVER ABORT", "FAILOVER TIMEOUT 0", "REPLICAOF NO ONE", "REPLCONF x y", "REPLCONF x",
    "MIGRATE h 1 k 0 x", "MIGRATE h 1 k 0 1 KEYS a", "MIGRATE h 1 k 0 1 X", "MIGRATE h 1 k 0 1", "COMMAND GETKEYS MIGRATE h 1 k 0 1",
    "DEBUG ERROR BOOM", "DEBUG OBJECT missing", "DEBUG POPULATE -1", "DEBUG POPULATE 3 p 12", "GET p:2", "DEBUG PROTOCOL none",
    *["DEBUG PROTOCOL " + kind for kind in "string integer double bignum null array set map verbatim true false".split()],
    "CONFIG SET stream-node-max-entries 2 hll-sparse-max-bytes 0 list-max-ziplist-size 5", "CONFIG GET list-max-listpack-size", "PFADD p a", "STRLEN p",
    *["XADD s %d-0 a b" % number for number in range(1, 8)], "XTRIM s MAXLEN ~ 2", "CONFIG SET maxmemory-policy none",
]


@slow
@with_references("redis7")
def test_connection(site, reference):
    for resp in 2, 3:
        compare(site, reference, CONNECTION, resp=resp, normalize=lambda words, reply: (
            # The two versions of DEBUG PROTOCOL DOUBLE differ in their digits.
            round(float(reply[1:]), 3) if words[-1] == "double" else reply))
