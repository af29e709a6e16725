"""Decides which replies must be equal byte for byte
(most), and which may differ in order, time or identity."""

import contextlib
import decimal
import math
import re

from Tests.System.harness.resp import is_error
from . import values


class Mismatch(Exception):
    """The two servers answered differently."""

    def __init__(self, argv, expected, got, why="replies differ"):
        super().__init__(why)
        self.argv, self.expected, self.got, self.why = argv, expected, got, why

    def signature(self):
        """Groups mismatches that probably have the same cause."""
        if self.got == b"(no reply)":
            return ("no reply",)
        name = self.argv[0].upper()
        if name in CONTAINERS and len(self.argv) > 1:
            name += b" " + self.argv[1].upper()
        return (name[:40], kind(self.expected), kind(self.got))


CONTAINERS = {b"XGROUP", b"XINFO", b"OBJECT", b"CLIENT", b"CONFIG", b"COMMAND", b"DEBUG",
              b"MEMORY", b"PUBSUB", b"SCRIPT", b"FUNCTION"}


def kind(reply):
    if reply is None:
        return "-"
    if isinstance(reply, tuple):
        return reply[0]
    if reply[:1] == b"-":
        return b" ".join(reply.split(b" ")[:3])[:30].decode("latin-1")
    return reply[:1].decode("latin-1")


def is_help(argv):
    return len(argv) == 2 and argv[0].upper() in CONTAINERS and argv[1].upper() == b"HELP"


# The errors that go on with advice, which each server gives in its own words.
ADVICE = re.compile(b"(%s).*" % b"|".join(map(re.escape, [
    b"Adding a pattern after the * pattern", b"ACLs rules changed between", b"An LFU maxmemory policy is not selected",
    b"RANK can't be zero", b"subcommand requires the key to exist.", b"option is only supported by XREADGROUP",
    b"can be specified only when calling XREADGROUP", b"is meaningless in the context of XREADGROUP",
    b"Invalid bitfield type.", b"If you want both the length and indexes", b"argument must be the number of bits",
    b"with the client already authenticated", b"Wrong protocol type name.", b"DEBUG command not allowed.",
    b"You can't switch BCAST mode on/off", b"You can't switch OPTIN/OPTOUT mode", b"when the client is in tracking mode",
    b"is not configured to use an ACL file."])))


def without_advice(reply):
    """The reply with only the opening words of such errors."""
    if isinstance(reply, tuple):
        return reply[0], [without_advice(item) for item in reply[1]]
    return ADVICE.sub(rb"\1", reply) if isinstance(reply, bytes) and is_error(reply) else reply


def mismatch(argv, expected, got):
    """None if the replies agree, otherwise the Mismatch."""
    if expected == got or without_advice(expected) == without_advice(got):
        return None
    if expected != (rounded := with_our_digits(expected, got)):
        return mismatch(argv, rounded, got)
    # XAUTOCLAIM: Redis allocates what COUNT says, as far as the machine has it.
    if is_error(expected) and b"failed allocating transient memory" in expected:
        return None
    rule = help_shape if is_help(argv) else RULES.get(argv[0].upper())
    if rule is not None and not is_error(expected) and not is_error(got) and rule(argv, expected, got):
        return None
    return Mismatch(argv, expected, got)


def with_our_digits(expected, got):
    """Redis's reply, with Skein's text for each double whose shortest and closest digits Redis has missed (see `DoubleText`)."""
    if isinstance(expected, tuple) and isinstance(got, tuple) and len(expected[1]) == len(got[1]):
        return expected[0], [with_our_digits(one, other) for one, other in zip(expected[1], got[1])]
    if isinstance(expected, bytes) and isinstance(got, bytes) and expected[:1] == got[:1] and expected != got:
        with contextlib.suppress(ValueError, ArithmeticError):
            theirs, ours = (decimal.Decimal(reply[1:].decode()) for reply in (expected, got))
            if got[:1] in b"$," and theirs != ours and ours == decimal.Decimal(repr(float(theirs))):
                return got
    return expected


def raw_accepted(data):
    """Why the replies to these raw bytes may differ; None if they may not."""
    if data.startswith(b"*1048577\r\n"):
        return "Redis takes up to 2^31 - 1 arguments, Skein 1024 * 1024 (as Redis 6 did)"
    if data[:1] != b"*" and b"\x00" in data:
        return "Redis does not see the line's end behind a zero byte and waits for it for ever"
    return None


# --- rules: called only for two unequal replies, neither of which is an error

def sort_key(reply):
    return (1, reply[0].encode(), repr(reply[1]).encode()) if isinstance(reply, tuple) else (0, reply, b"")


def unordered(argv, expected, got):
    return (isinstance(expected, tuple) and isinstance(got, tuple) and expected[0] == got[0]
            and sorted(expected[1], key=sort_key) == sorted(got[1], key=sort_key))


def pairs(reply):
    items = reply[1]
    return sorted(zip(items[::2], items[1::2]))


def unordered_pairs(argv, expected, got):
    return (isinstance(expected, tuple) and isinstance(got, tuple) and expected[0] == got[0]
            and len(expected[1]) == len(got[1]) and pairs(expected) == pairs(got))


def close(tolerance):
    """Both replies are remaining times or points in time, and close to each other."""
    def rule(argv, expected, got):
        if not (isinstance(got, bytes) and expected[:1] == got[:1] == b":"):
            return False
        one, other = int(expected[1:]), int(got[1:])
        return one > 0 and other > 0 and abs(one - other) <= tolerance
    return rule


def close_each(tolerance):
    """The same for a time of each field."""
    rule = close(tolerance)
    return lambda argv, expected, got: (
        same_length(argv, expected, got)
        and all(one == other or rule(argv, one, other) for one, other in zip(expected[1], got[1])))


def same_shape(argv, expected, got):
    if isinstance(expected, tuple) or isinstance(got, tuple):
        return isinstance(expected, tuple) and isinstance(got, tuple) and expected[0] == got[0]
    return expected[:1] == got[:1] and (len(expected) > 1) == (len(got) > 1)


def same_names(argv, expected, got):
    """Maps (or flat arrays) with the same keys; each server has its own values."""
    return (isinstance(expected, tuple) and isinstance(got, tuple) and expected[0] == got[0]
            and set(expected[1][::2]) == set(got[1][::2]))


def help_shape(argv, expected, got):
    """Each server has its own help text: an array of status lines, the first of which names the command."""
    if not (isinstance(got, tuple) and same_shape(argv, expected, got) and len(got[1]) > 1):
        return False
    return (all(isinstance(line, bytes) and line[:1] == b"+" for line in got[1])
            and got[1][0].startswith(b"+" + argv[0].upper() + b" "))


def command_info(argv, expected, got):
    """Compares name, arity, flags, key positions and categories.
    Tips, key specs (whose notes are Skein's own) and subcommands are ignored."""
    if not (isinstance(expected, tuple) and isinstance(got, tuple) and len(expected[1]) == len(got[1])):
        return False
    for one, other in zip(expected[1], got[1]):
        if isinstance(one, tuple) != isinstance(other, tuple):
            return False
        if not isinstance(one, tuple):
            continue
        if len(other[1]) < 7 or one[1][:2] != other[1][:2] or one[1][3:6] != other[1][3:6]:
            return False
        for column in (2, 6):
            if one[1][column][0] != other[1][column][0]:
                return False
            if sorted(one[1][column][1]) != sorted(other[1][column][1]):
                return False
    return True


def some_scan(argv, expected, got):
    """A single call with a cursor from elsewhere: the result
    depends on the server (steps.Scan compares whole scans)."""
    return all(isinstance(reply, tuple) and len(reply[1]) == 2 and isinstance(reply[1][1], tuple)
               for reply in (expected, got))


def same_hyperloglog(argv, expected, got):
    """PFCOUNT stores the estimate in bytes 8 to 15 of the value; Skein's does not."""
    return (isinstance(expected, bytes) and isinstance(got, bytes) and expected[:5] == got[:5] == b"$HYLL"
            and expected[:9] == got[:9] and expected[17:] == got[17:])


def sort_rule(argv, expected, got):
    """A set has no order that BY without a star could keep, and texts after BY that are equal leave the order open."""
    options = [word.upper() for word in argv[2:]]
    if b"BY" not in options:
        return False
    return same_length(argv, expected, got) if b"LIMIT" in options else unordered(argv, expected, got)


def same_length(argv, expected, got):
    return (isinstance(expected, tuple) and isinstance(got, tuple) and expected[0] == got[0]
            and len(expected[1]) == len(got[1]))


def same_distances(argv, expected, got):
    """The last digit of a distance that STOREDIST has stored may differ."""
    if b"dist" not in argv[1] or not (isinstance(expected, tuple) and isinstance(got, tuple)):
        return False
    one, other = (flat(reply) for reply in (expected, got))
    return (expected[0] == got[0] and one[::2] == other[::2] and len(one) == len(other)
            and all(math.isclose(float(a[1:]), float(b[1:]), rel_tol=1e-14) for a, b in zip(one[1::2], other[1::2])))


def geo_search(argv, expected, got):
    """Without ASC, DESC or COUNT the order is open, and with ANY the choice of members. In keys that are not meant for
    searches, Redis misses members (see `values.inner_lon`)."""
    options = [word.upper() for word in argv[2:]]
    if not argv[1].startswith(b"geo"):
        return isinstance(got, tuple) and same_shape(argv, expected, got)
    if b"ANY" in options and same_length(argv, expected, got) and b"%d" % len(got[1]) in options:
        return True
    is_sorted = b"ASC" in options or b"DESC" in options or b"COUNT" in options and b"ANY" not in options
    return not is_sorted and unordered(argv, expected, got)


def flat(reply):
    """Members and scores in a row, as in RESP2."""
    return [x for item in reply[1] for x in (item[1] if isinstance(item, tuple) else (item,))]


def same_encoding(argv, expected, got):
    """Redis keeps the encoding for fields that expire when none does any more, and Skein calls no list a listpack.
    A string that was copied from another group has the most compact encoding."""
    if values.has_groups and expected == b"$raw" and got in (b"$embstr", b"$int"):
        return True
    return (expected, got) in ((b"$listpackex", b"$listpack"), (b"$listpack", b"$quicklist"))


def own_ids(argv, expected, got):
    """Ids that are times. Those of idempotent messages are not: see newer_streams.py."""
    return b"*" in argv and not {b"IDMP", b"IDMPAUTO"} & set(argv) and same_shape(argv, expected, got)


# Skein leaves these out of XINFO until a stream or group uses the feature.
UNUSED = [b"$idmp-duration :100 $idmp-maxsize :100 $pids-tracked :0 $iids-tracked :0 $iids-added :0 $iids-duplicates :0".split(),
          [b"$nacked-count", b":0"]]


def timeless(reply):
    """An answer about a stream without times, and without the nodes of Redis's radix tree."""
    if not isinstance(reply, tuple):
        return reply
    items = [timeless(item) for item in reply[1]]
    for fields in UNUSED:
        if fields[0] in items and items[(at := items.index(fields[0])):at + len(fields)] == fields:
            del items[at:at + len(fields)]
    for at, item in enumerate(items[1:], 1):
        if items[at - 1] in (b"$idle", b"$inactive", b"$seen-time", b"$active-time", b"$radix-tree-nodes"):
            items[at] = b":"
        elif items[at - 1] == b"$pending" and isinstance(item, tuple):
            items[at] = (item[0], [without_time(entry) for entry in item[1]])
    return reply[0], items


def without_time(entry):
    """A pending entry: id, perhaps the consumer, time, deliveries. That of a released entry is no time."""
    if entry[1][-2] == b":-1":
        return entry
    return entry[0], entry[1][:-2] + entry[1][-1:]


def same_but_times(argv, expected, got):
    if argv[0].upper() == b"XPENDING" and isinstance(expected, tuple) and isinstance(got, tuple) and len(argv) > 3:
        return [without_time(entry) for entry in expected[1]] == [without_time(entry) for entry in got[1]]
    return timeless(expected) == timeless(got)


def same_claims(argv, expected, got):
    """With CLAIM, an entry is id, fields, idle time and deliveries."""
    if not same_length(argv, expected, got):
        return expected == got
    one, other = expected[1], got[1]
    if len(one) == 4 and one[2][:1] == other[2][:1] == b":":
        return without_time(expected) == without_time(got) and abs(int(one[2][1:]) - int(other[2][1:])) <= 10_000
    return all(same_claims(argv, *pair) for pair in zip(one, other))


def by_subcommand(**rules):
    def rule(argv, expected, got):
        sub = argv[1].upper().decode("latin-1").replace("-", "_") if len(argv) > 1 else ""
        return rules[sub](argv, expected, got) if sub in rules else False
    return rule


RULES = {
    # Redis promises no order
    b"KEYS": unordered, b"SMEMBERS": unordered, b"HKEYS": unordered, b"HVALS": unordered,
    b"SINTER": unordered, b"SUNION": unordered, b"SDIFF": unordered, b"HGETALL": unordered_pairs,
    b"SORT": sort_rule, b"SORT_RO": sort_rule,
    b"GEOSEARCH": geo_search, b"GEORADIUS": geo_search, b"GEORADIUS_RO": geo_search,
    b"GEORADIUSBYMEMBER": geo_search, b"GEORADIUSBYMEMBER_RO": geo_search,
    b"SCAN": some_scan, b"HSCAN": some_scan, b"SSCAN": some_scan, b"ZSCAN": some_scan,
    b"GET": same_hyperloglog, b"ZRANGE": same_distances,
    # time passes between the two replies
    b"TTL": close(2), b"PTTL": close(2000), b"EXPIRETIME": close(2), b"PEXPIRETIME": close(2000),
    b"HTTL": close_each(2), b"HPTTL": close_each(2000),
    b"HEXPIRETIME": close_each(2), b"HPEXPIRETIME": close_each(2000),
    b"TIME": same_shape, b"LASTSAVE": same_shape,
    b"XADD": own_ids, b"XPENDING": same_but_times, b"XINFO": same_but_times, b"XREADGROUP": same_claims,
    # each server has its own sizes
    b"MEMORY": by_subcommand(USAGE=same_shape),
    # describes the server itself
    b"HELLO": same_names, b"INFO": same_shape,
    b"CONFIG": by_subcommand(GET=same_names),
    b"CLIENT": by_subcommand(ID=same_shape, INFO=same_shape, LIST=same_shape),
    b"OBJECT": by_subcommand(ENCODING=same_encoding, IDLETIME=same_shape, REFCOUNT=same_shape, FREQ=same_shape),
    b"COMMAND": by_subcommand(COUNT=same_shape, LIST=same_shape, INFO=command_info),
}
