"""Compares the replies to commands and options that redis-server 7.0 lacks, or that the generator of `scripts/test differential`
cannot draw, with those of a server that has them."""

import random

from ..resp import encoded
from ..trials import same
from .support import with_references


def compare(site, reference, commands, *directives, resp=2, normalize=lambda words, reply: reply):
    ours, theirs = site.client(site.skein(1, *directives).base, resp), site.client(site.redis(reference).port, resp)
    for at, line in enumerate(commands):
        replies = []
        for client in ours, theirs:
            client.connection.send(encoded(*line.split()))
            replies.append(normalize(line.split(), client.connection.reply()))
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


@with_references("redis8")
def commands(site, reference):
    for resp, groups in (2, 1), (3, 4):
        chance = random.Random(resp)
        compare(site, reference, [newer_command(chance) for _ in range(3000)], "initial-groups %d" % groups, resp=resp)
    compare(site, reference, [
        "XADD s 1-1 a b", "XGROUP CREATE s g 0", "XGROUP CREATECONSUMER s g idle", "XREADGROUP GROUP g busy STREAMS s >", "XINFO CONSUMERS s g",
        "CLIENT KILL MAXAGE 1000", "CLIENT KILL MAXAGE 0", "CLIENT KILL MAXAGE x", "WAITAOF 0 x 0", "WAITAOF 0 0 -1", "COMMAND GETKEYS MSETEX 2 a 1 b 2 NX",
    ], normalize=lambda words, reply: [(fields[::2], fields[7] == b":-1") for _, fields in reply[1]] if words[0] == "XINFO" else reply)


@with_references("valkey9")
def commands_of(site, reference):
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
    "SLOWLOG GET -2", "SLOWLOG RESET", "LATENCY LATEST", "LATENCY HISTORY none", "LATENCY GRAPH none", "LATENCY RESET", "MODULE LIST",
    "SHUTDOWN ABORT", "SHUTDOWN SAVE NOSAVE", "FAILOVER", "FAILOVER ABORT", "FAILOVER TIMEOUT 0", "REPLICAOF NO ONE", "REPLCONF x y", "REPLCONF x",
    "MIGRATE h 1 k 0 x", "MIGRATE h 1 k 0 1 KEYS a", "MIGRATE h 1 k 0 1 X", "MIGRATE h 1 k 0 1", "COMMAND GETKEYS MIGRATE h 1 k 0 1",
    "DEBUG ERROR BOOM", "DEBUG OBJECT missing", "DEBUG POPULATE -1", "DEBUG POPULATE 3 p 12", "GET p:2", "DEBUG PROTOCOL none",
    *["DEBUG PROTOCOL " + kind for kind in "string integer double bignum null array set map verbatim true false".split()],
    "CONFIG SET stream-node-max-entries 2 hll-sparse-max-bytes 0 list-max-ziplist-size 5", "CONFIG GET list-max-listpack-size", "PFADD p a", "STRLEN p",
    *["XADD s %d-0 a b" % number for number in range(1, 8)], "XTRIM s MAXLEN ~ 2", "CONFIG SET maxmemory-policy none",
]


@with_references("redis7")
def connection(site, reference):
    for resp in 2, 3:
        compare(site, reference, CONNECTION, resp=resp, normalize=lambda words, reply: (
            # The two versions of DEBUG PROTOCOL DOUBLE differ in their digits.
            round(float(reply[1:]), 3) if words[-1] == "double" else reply))
