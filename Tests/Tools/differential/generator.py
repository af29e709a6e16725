"""Draws sequences of steps from a seed."""

from Tests.System.harness.resp import encode
from . import commands, steps, values
from .values import between, pick

FAMILY_WEIGHT = {"strings": 22, "keys": 20, "lists": 15, "hashes": 14, "sets": 12, "sorted sets": 18, "bits": 10,
                 "hyperloglog": 4, "geo": 8, "streams": 14, "sort": 6, "connection": 5, "server": 1}
CHUNK_BYTES = 48 * 1024  # of requests in one write: less than the socket buffers hold
SPECIAL_SHARE = 0.012


class Generator:
    """`known`: the command names that the server under test supports. `families`: use only these,
    without special steps. `newer`: use only these forms, and do not break them, because newer servers differ in
    their errors for what Redis 7.4 has too."""

    def __init__(self, rng, known, nodes=1, families=None, newer=None):
        self.known, self.is_newer = known, bool(newer)
        self.rng, self.nodes, self.special_share = rng, nodes, 0 if families or newer else SPECIAL_SHARE
        forms = newer or commands.REQUIRED_FORMS + [form for form in commands.EXTRA_FORMS if form.name in known]
        forms = [form for form in forms if not families or form.family in families]
        self.forms, self.families, self.family_totals = forms, {}, []
        for form in forms:
            self.families.setdefault(form.family, []).append(form)
        for family, members in self.families.items():
            self.families[family] = [form for form in members for _ in range(form.weight)]
            self.family_totals += [family] * FAMILY_WEIGHT[family]
        self.extra = {name for name in commands.SPECIAL_EXTRA if name in known}
        values.known_names[:] = [n.encode() for n in commands.names(forms) + commands.SPECIAL]
        values.known_forms[:] = [form for form in forms if form.family not in ("connection", "server")]

    def command(self, family=None):
        rng = self.rng
        family = family or pick(rng, self.family_totals)
        argv = pick(rng, self.families[family]).build(rng)
        if self.is_newer:
            return tame(argv)
        if rng.random() < 0.06 and family != "connection" and self.may_mutate(argv):
            argv = self.mutate(argv)
        return without_newer_options(tame(argv))

    def may_mutate(self, argv):
        # With another source key, a geo search could store members that Redis misses.
        if argv[0].startswith(b"GEO") and any(b"STORE" in word for word in argv):
            return False
        return not is_sort(argv) and (len(argv) < 2 or argv[1] not in values.LEX_KEYS)

    def mutate(self, argv):
        """Breaks a command: wrong arity, wrong argument types, misplaced options, different spelling."""
        rng = self.rng
        chance = rng.random()
        at = between(rng, 1, max(1, len(argv) - 1))
        if chance < 0.25:
            return argv[:at] + argv[at + 1:]
        if chance < 0.45:
            return argv[:at] + [values.anything(rng)] + argv[at:]
        if chance < 0.75 and len(argv) > 1:
            return argv[:at] + [values.anything(rng)] + argv[at + 1:]
        if chance < 0.85:
            return argv + [values.option(rng)]
        return [argv[0].lower() if chance < 0.95 else argv[0].capitalize()] + argv[1:]

    def episode(self, count):
        """About `count` commands as steps, pipelined in chunks. Each chunk goes through one node."""
        rng, out, drawn = self.rng, [], 0
        while drawn < count:
            node = int(rng.random() * self.nodes) if rng.random() < 0.3 else 0
            size, length, joined = pick(rng, (1, 1, 3, 10, 30, 100)), 0, False
            for _ in range(size):
                if rng.random() < self.special_share:
                    out.append(self.special(node))
                    joined = False
                    drawn += 3
                    continue
                argv = self.command()
                joined = joined and not logs_in(argv)
                length += len(encode(argv))
                if length > CHUNK_BYTES:
                    joined, length = False, len(encode(argv))
                if is_sort(argv):
                    out.append(steps.Plain(FRESH_ERRNO, node, joined))
                    joined = True
                out.append(steps.Plain(argv, node, joined))
                joined = True
                drawn += 1
                if leaves_dead_key(argv):
                    out.append(steps.Plain([b"DEL", argv[1]], node, True))
        return out

    def special(self, node):
        rng = self.rng
        step = pick(rng, SPECIALS)(self, rng)
        while step is None:
            step = pick(rng, SPECIALS)(self, rng)
        step.node = node
        return step


class EdgeCommands:
    """Every form of every command with each of `values.EDGES` at each argument position, and some with
    two of them: the most extreme numbers everywhere. Played in order, starting with filled keys."""

    def __init__(self, generator):
        rng, self.argvs = generator.rng, []
        for form in generator.forms:
            for argv in {tuple(form.build(rng)[:8]) for _ in range(2)} | EDGE_FORMS.get(form.name, set()):
                self.add(rng, argv)
        for name in sorted(generator.extra | {"SPOP", "SRANDMEMBER", "SCAN"}):
            for argv in sorted(EDGE_FORMS.get(name, ())):
                self.add(rng, argv)

    def add(self, rng, argv):
        for at in range(1, len(argv)):
            for edge in values.EDGES:
                changed = list(argv)
                changed[at] = edge
                if len(argv) > 3 and rng.random() < 0.2:
                    changed[between(rng, 2, len(argv) - 1)] = pick(rng, values.EDGES)
                changed = without_newer_options(tame(changed))
                if not is_endless(changed):
                    self.argvs.append(changed)

    def episodes(self, size, nodes, rng):
        for start in range(0, len(self.argvs), size):
            node, out = int(rng.random() * nodes), [steps.Plain(argv) for argv in FILLED_KEYS]
            for argv in self.argvs[start:start + size]:
                if is_sort(argv):
                    out.append(steps.Plain(FRESH_ERRNO))
                step = edge_step(argv)
                step.node, step.joined = node, isinstance(step, steps.Plain) and rng.random() < 0.9 and not logs_in(argv)
                out.append(step)
                if isinstance(step, steps.Plain) and leaves_dead_key(argv):
                    out.append(steps.Plain([b"DEL", argv[1]], node, True))
                if rng.random() < 0.05:
                    out += [steps.Plain(argv, node, True) for argv in FILLED_KEYS]
            yield out


def words(text):
    return tuple(word.encode() for word in text.split())


# Forms that the notation cannot express, or draws too rarely to combine with every edge.
EDGE_FORMS = {
    "SCAN": {words("SCAN 0 COUNT 10"), words("SCAN 0 MATCH * COUNT 10 TYPE string")},
    "HSCAN": {words("HSCAN h0 0 COUNT 10")},
    "SSCAN": {words("SSCAN t0 0 COUNT 10")},
    "ZSCAN": {words("ZSCAN z0 0 COUNT 10")},
    "SPOP": {words("SPOP t0 1")},
    "SRANDMEMBER": {words("SRANDMEMBER t0 1")},
    "HRANDFIELD": {words("HRANDFIELD h0 1"), words("HRANDFIELD h0 1 WITHVALUES")},
    "ZRANDMEMBER": {words("ZRANDMEMBER z0 1"), words("ZRANDMEMBER z0 1 WITHSCORES")},
    "SET": {words("SET s0 1 EX 10000"), words("SET s0 1 PX 10000000"), words("SET s0 1 EXAT 4102444800"),
            words("SET s0 1 PXAT 4102444800000")},
    "GETEX": {words("GETEX s0 EX 10000"), words("GETEX s0 PX 10000000"), words("GETEX s0 EXAT 4102444800"),
              words("GETEX s0 PXAT 4102444800000")},
    "ZADD": {words("ZADD z0 1 a 2 b"), words("ZADD z0 INCR 1 a"), words("ZADD z0 GT CH 1 a")},
    "ZRANGE": {words("ZRANGE z0 1 3 BYSCORE LIMIT 0 2"), words("ZRANGE z0 [a [c BYLEX LIMIT 0 2"),
               words("ZRANGE z0 0 -1 REV")},
    "ZRANGESTORE": {words("ZRANGESTORE z1 z0 1 3 BYSCORE LIMIT 0 2")},
    "LPOS": {words("LPOS l0 a RANK 1 COUNT 2 MAXLEN 3")},
    "SINTERCARD": {words("SINTERCARD 2 t0 t1 LIMIT 1")},
}

FILLED_KEYS = [list(words(line)) for line in """
    SELECT 0
    DEL s0 s1 s2 s3 l0 l1 h0 h1 t0 t1 z0 z1 x0 x1
    MSET s0 10 s1 hello s2 9223372036854775807 s3 1.5
    RPUSH l0 a b c a b
    RPUSH l1 1 2 3
    HSET h0 a 1 b -9223372036854775808 c 1.5 x y
    HSET h1 a 1
    SADD t0 a b c 1 2
    SADD t1 1 2 3
    ZADD z0 1 a 2 b 3 c 1e308 d
    ZADD z1 inf a -inf b 9007199254740993 c
    XADD x0 9-1 a 1 b 2
    XADD x0 9-2 c 3
    XGROUP CREATE x0 g 0
    XREADGROUP GROUP g c COUNT 1 STREAMS x0 >
""".strip().splitlines()]


def edge_step(argv):
    """SPOP and the random picks have their own comparison rules."""
    name = argv[0].upper()
    if name == b"SPOP":
        return steps.RandomPop(argv)
    if name in steps.RandomPick.SOURCES:
        return steps.RandomPick(argv)
    return steps.Plain(argv)


def is_endless(argv):
    """Commands that redis-server would never finish, such as endless picks and pauses, or that would
    affect the test's own clients."""
    if argv[0].upper() == b"DEBUG":
        return argv[1:2] == [b"SLEEP"] and argv[2:] not in ([b"0"], [b"-1"], [b"nan"], [b"abc"], [b""])
    name, last = argv[0].upper(), max((-(number(word) or 0) for word in argv[1:]), default=0)
    if name in steps.RandomPick.SOURCES and 1000 < last < 2**63:
        return True
    return name == b"CLIENT" and len(argv) > 2 and argv[1].upper() == b"KILL" and (number(argv[-1]) or 0) in range(1, 10**6)


def number(argument):
    try:
        return int(argument)
    except ValueError:
        return None


RELATIVE = {b"EXPIRE": 1000, b"SETEX": 1000, b"PEXPIRE": 1, b"PSETEX": 1, b"RESTORE": 1,
            b"HEXPIRE": 1000, b"HPEXPIRE": 1}
NEAR_MS = 600_000


def tame(argv):
    """Changes an expiry that would end during the test to the far future, a bit offset that allocates much
    memory to a small one, and the timeout of a blocking command to a short one. Avoids bugs of Redis 7.4."""
    name = argv[0].upper()
    if name == b"RESTORE" and len(argv) > 2 and 1 << 62 < (number(argv[2]) or 0) < 1 << 63:
        argv[2] = b"%d" % (1 << 62)  # Its sum with the time overflows.
    elif name in RELATIVE and len(argv) > 2:
        argv[2] = farther(argv[2], RELATIVE[name])
    elif name in (b"SET", b"INCREX", b"GETEX", b"HGETEX", b"HSETEX"):
        for at in range(2, len(argv)):
            argv[at] = farther(argv[at], 1000 if argv[at - 1].upper() == b"EX" else 1) \
                if argv[at - 1].upper() in (b"EX", b"PX") else argv[at]
    elif name in (b"SETBIT", b"SETRANGE") and len(argv) > 2:
        offset = number(argv[2])
        if offset is not None and 2_000_000 < offset < 4_294_967_296 and name == b"SETBIT":
            argv[2] = b"1000"
        elif offset is not None and 2_000_000 < offset < 536_000_000:
            argv[2] = b"2000000"
    elif name in (b"BITFIELD", b"BITFIELD_RO"):
        for at in range(3, len(argv)):
            if argv[at - 1][:1] in b"iu" and 2_000_000 < (number(argv[at]) or 0) < 4_294_967_296:
                argv[at] = b"1000"
    elif name in (b"XREAD", b"XREADGROUP"):
        for at in range(2, len(argv)):
            if argv[at - 1].upper() == b"BLOCK" and (number(argv[at]) or 0) >= 0 and number(argv[at]) is not None:
                argv[at] = b"10"
    elif name == b"LSET" and len(argv) > 2 and abs(number(argv[2]) or 0) >= 1 << 31:
        argv[2] = b"2147483647"  # It uses the lowest 32 bits.
    elif name in (b"CLIENT", b"HELLO"):
        argv = [word.replace(b"\0", b" ") for word in argv]  # It checks a client's name only up to a zero byte.
    elif name in BLOCKING and len(argv) > 2:
        at = 1 if name.endswith(b"MPOP") else -1
        argv[at] = short(argv[at])
    return argv


def without_newer_options(argv):
    """Redis 7.4 refuses AGGREGATE COUNT."""
    return [b"COUNTS" if (before, word) == (b"AGGREGATE", b"COUNT") else word for before, word in zip([b""] + argv, argv)]


BLOCKING = {b"BLPOP", b"BRPOP", b"BLMOVE", b"BRPOPLPUSH", b"BLMPOP", b"BZPOPMIN", b"BZPOPMAX", b"BZMPOP"}


def short(timeout):
    """A timeout that both servers accept, but that does not delay the test."""
    try:
        seconds = float.fromhex(timeout.decode()) if b"x" in timeout.lower() else float(timeout)
    except ValueError:
        return timeout
    return b"0.01" if -0.001 < seconds < 9.3e15 else timeout


def farther(argument, unit):
    value = number(argument)
    if value is not None and 0 < value * unit < NEAR_MS:
        return b"%d" % (value + 10 * NEAR_MS // unit)
    return argument


def leaves_dead_key(argv):
    """SET with a time in the past leaves an expired key that still counts until a write removes it."""
    return argv[0].upper() == b"SET" and any(word.upper() in (b"PXAT", b"EXAT") for word in argv[3:])


def logs_in(argv):
    """Redis 7.4 does not reply to a login that fails behind other replies, in a pipeline or a transaction."""
    return any(word.upper() == b"AUTH" for word in argv)


def is_sort(argv):
    return argv[:1] and argv[0].upper().startswith(b"SORT")


# Redis's SORT fails if an earlier command met a number out of range: it reads C's errno, but never resets it.
# This command does.
FRESH_ERRNO = [b"ZINCRBY", b"errno", b"x", b"x"]


# --- special steps

def expiry(generator, rng):
    if rng.random() > 0.06:
        return None
    keys, setup = [], []
    for _ in range(between(rng, 1, 4)):
        kind = pick(rng, values.TYPES)
        key = getattr(values, kind)(rng)
        life = b"%d" % between(rng, 1, 40)
        keys.append(key)
        setup += pick(rng, (
            [[b"SET", key, b"v", b"PX", life]],
            [[b"PSETEX", key, life, b"12"]],
            [[b"SET", key, b"v"], [b"GETEX", key, b"PX", life]],
            [[b"SADD", key, b"1", b"2"], [b"PEXPIRE", key, life]],
            [[b"RPUSH", key, b"a"], [b"PEXPIRE", key, life]],
            [[b"ZADD", key, b"1", b"a"], [b"PEXPIRE", key, life]],
            [[b"HSET", key, b"f", b"v"], [b"PEXPIRE", key, life, b"NX"]],
        ))[-2:]
    # No key may expire while these commands run. Only the last
    # command of each pair sets an expiry, so run those last.
    setup.sort(key=lambda argv: argv[0] in (b"PEXPIRE", b"GETEX"))
    # A write to a key that already has an expiry would race with it.
    if len(set(keys)) != len(keys):
        return None
    after = []
    for _ in range(between(rng, 1, 5)):
        argv = generator.command(pick(rng, ("strings", "keys", "lists", "hashes", "sets", "sorted sets")))
        if len(argv) > 1 and argv[0].upper() not in (b"DBSIZE", b"OBJECT", b"SWAPDB", b"MOVE"):
            argv[1] = pick(rng, keys)
            after.append(tame(argv))
    return steps.Expiry(setup, 150, after, keys)


def scan_options(rng, with_type):
    options = []
    for _ in range(between(rng, 0, 3)):
        choice = between(rng, 0, 3 if with_type else 2)
        if choice == 0:
            options += [b"MATCH", values.pattern(rng)]
        elif choice == 1:
            options += [b"COUNT", pick(rng, (b"1", b"3", b"10", b"1000", b"0", b"-1", b"x"))]
        elif choice == 2:
            options += [pick(rng, (b"count", b"match", b"FOO", b"COUNT")), b"5"] if rng.random() < 0.3 else []
        else:
            options += [b"TYPE", values.typename(rng)]
    return options


def scan(generator, rng):
    return steps.Scan([b"SCAN"], scan_options(rng, True))


def scan_of_key(generator, rng):
    name, draw = pick(rng, ((b"HSCAN", values.h), (b"SSCAN", values.t), (b"ZSCAN", values.z)))
    if name.decode() not in generator.extra:
        return None
    return steps.Scan([name, draw(rng)], scan_options(rng, False))


def scan_error(generator, rng):
    cursor = pick(rng, (b"abc", b"-1", b"", b"18446744073709551616", b"1.5"))
    return steps.Plain(pick(rng, ([b"SCAN", cursor], [b"SCAN"], [b"SCAN", b"0", b"COUNT"], [b"SCAN", cursor, b"MATCH"])))


def random_pop(generator, rng):
    argv = [b"SPOP", values.t(rng)]
    if rng.random() < 0.5:
        argv.append(values.count(rng))
    return steps.RandomPop(argv)


def transfer(generator, rng):
    if "DUMP" not in generator.known:
        return None
    return steps.Transfer(values.any_key(rng), pick(rng, ([], [b"REPLACE"], [b"ABSTTL"], [b"IDLETIME", b"5"], [b"FREQ", b"1"])))


def random_pick(generator, rng):
    names = [name for name in (b"SRANDMEMBER", b"HRANDFIELD", b"ZRANDMEMBER")
             if name == b"SRANDMEMBER" or name.decode() in generator.extra]
    name = pick(rng, names)
    draw = {b"SRANDMEMBER": values.t, b"HRANDFIELD": values.h, b"ZRANDMEMBER": values.z}[name]
    argv = [name, draw(rng)]
    if rng.random() < 0.7:
        argv.append(pick(rng, (b"0", b"1", b"2", b"5", b"200", b"-1", b"-3", b"-50", b"abc", b"1.5", b"",
                               b"9223372036854775808", b"-9223372036854775808")))
    return steps.RandomPick(argv)


def transaction(generator, rng):
    """Omits commands that Skein does not queue
    (docs/using/compatibility.md), and expired keys that still count."""
    queued = [generator.command(pick(rng, ("connection", None, None))) for _ in range(between(rng, 0, 6))]
    queued = [argv for argv in queued if argv and argv[0].upper() != b"HELLO" and not leaves_dead_key(argv)
              and not is_sort(argv) and not logs_in(argv)]
    return steps.Transaction(queued, pick(rng, ([b"EXEC"],) * 8 + ([b"DISCARD"], [b"EXEC", b"x"])))


def blocked(generator, rng):
    if "BLPOP" not in generator.known:
        return None
    if "XREAD" in generator.known and rng.random() < 0.4:
        return blocked_reader(generator, rng)
    family, draw = pick(rng, (("lists", values.l), ("sorted sets", values.z)))
    keys = [draw(rng) for _ in range(3)]
    forms = (
        [[b"BLPOP"] + keys + [b"1"], [b"BRPOP", keys[0], b"1"], [b"BLMOVE", keys[0], keys[1], b"LEFT", b"RIGHT", b"1"],
         [b"BLMPOP", b"1", b"2", keys[1], keys[0], b"LEFT", b"COUNT", b"2"]] if family == "lists" else
        [[b"BZPOPMIN"] + keys + [b"1"], [b"BZPOPMAX", keys[0], b"1"], [b"BZMPOP", b"1", b"1", keys[0], b"MIN"]])
    waiting = [pick(rng, forms) for _ in range(between(rng, 1, 3))]
    write = [b"RPUSH", keys[0], b"1", b"2"] if family == "lists" else [b"ZADD", keys[0], b"1", b"a", b"2", b"b"]
    writes = [generator.command(pick(rng, (family, family, "keys"))) for _ in range(between(rng, 0, 4))] + [write]
    if values.has_groups:  # those who wait for several groups are served a moment later, and in any order
        return steps.Blocked(keys, waiting[:1], [write])
    return steps.Blocked(keys, waiting, [argv for argv in writes if argv])


def blocked_reader(generator, rng):
    keys = [values.x(rng) for _ in range(2)]
    forms = [[b"XREAD", b"BLOCK", b"1000", b"STREAMS", keys[0], b"$"],
             [b"XREAD", b"COUNT", b"1", b"BLOCK", b"1000", b"STREAMS"] + keys + [b"0", b"$"],
             [b"XREAD", b"BLOCK", b"1000", b"STREAMS", keys[0], b"9"]]
    waiting = [pick(rng, forms) for _ in range(between(rng, 1, 3))]
    writes = [[b"XADD", pick(rng, keys), b"9-*", b"a", b"%d" % at] for at in range(between(rng, 0, 2))]
    if values.has_groups:
        writes = []
    return steps.Blocked(keys, waiting, writes + [[b"XADD", keys[0], b"9-*", b"last", b"1"]])


def raw(generator, rng):
    return steps.Raw(pick(rng, RAW))


SPECIALS = (
    [transaction] * 10 + [blocked] * 5 + [expiry] * 12 + [scan] * 6 + [scan_of_key] * 6 + [scan_error] * 3 + [random_pop] * 10 + [transfer] * 15 + [random_pick] * 10
    + [lambda generator, rng: steps.RandomKey()] * 3
    + [lambda generator, rng: steps.Quit()]
    + [lambda generator, rng: steps.Reset()]
    + [lambda generator, rng: steps.ReplyMode()]
    + [lambda generator, rng: steps.SwitchProtocol([generator.command("strings") for _ in range(between(rng, 1, 5))])] * 3
    + [lambda generator, rng: raw(generator, rng) if rng.random() < 0.25 else None]
)

# Requests that no client library would write. Each is answered or ends the connection.
RAW = (
    b"PING\r\n", b"ping\n", b"\r\n\r\nPING\r\n", b"  PING   hello  \r\n", b"ECHO 'single quoted'\r\n",
    b'ECHO "esc \\x41\\n\\t\\a"\r\n', b"ECHO 'it\\'s'\r\n", b'ECHO "unbalanced\r\n', b"ECHO 'unbalanced\r\n",
    b'ECHO "a"b\r\n', b"*0\r\nPING\r\n", b"*-1\r\nPING\r\n", b"*1\r\n$4\r\nPING\r\n*1\r\n$4\r\nPING\r\n",
    b"*1\r\n$abc\r\n", b"*1\r\n$-1\r\n", b"*1\r\n$-5\r\n", b"*1\r\n$600000000\r\n", b"*1\r\n$99999999999999999999\r\n",
    b"*abc\r\n", b"*1048577\r\n", b"*2147483648\r\n", b"*99999999999999999999\r\n", b"*1\r\n:1\r\n", b"*1\r\n+PING\r\n",
    b"*1\r\nPING\r\n", b"*2\r\n$4\r\nECHO\r\n$0\r\n\r\n", b"*1\r\n$0\r\n\r\nPING\r\n", b"*1\r\n$4\r\nPINGxxPING\r\n",
    b"*1 \r\n", b"* 1\r\n", b"*+1\r\n$4\r\nPING\r\n", b"*1\r\n$+4\r\nPING\r\n", b"*1\r\n$ 4\r\nPING\r\n", b"*01\r\n$4\r\nPING\r\n",
    b"*1\r\n$04\r\nPING\r\n", b"$4\r\nPING\r\n", b"+OK\r\n", b":1\r\n", b"GET\r\n", b"SET a\r\n", b"a" * 70000,
    b"*1\r\n$" + b"1" * 70000, b"*" + b"1" * 70000, b"GET / HTTP/1.1\r\nHost: x\r\n\r\n", b"POST / HTTP/1.1\r\n\r\n",
    b"\x00\x01\x02\r\n", b"\xff\xfe\xfd\r\n", b"PING\r\nPING\r\nPING\r\n*1\r\n$4\r\nQUIT\r\nPING\r\n", b"\x16\x03\x01\x02\x00\r\n",
    b"*3\r\n$3\r\nSET\r\n$4\r\n{r}a\r\n$1\r\n1\r\n*2\r\n$3\r\nGET\r\n$4\r\n{r}a\r\n*2\r\n$3\r\nDEL\r\n$4\r\n{r}a\r\n",
    b"ECHO \"\"\r\n", b"ECHO ''\r\n", b"\t PING\t\r\n", b"PING\x00\r\n", b"*1\r\n$4\r\nPING\n\n*1\r\n$4\r\nPING\r\n",
)
