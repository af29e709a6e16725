"""Gives users random rules on two servers, and compares the replies of ACL, and what those users may do.
scripts/test differential --acl
"""

import random

from Tests.System.harness.resp import Connection, is_error
from .compare import without_advice
from .generator import Generator, is_sort

CATEGORIES = ("keyspace read write set sortedset list hash string bitmap hyperloglog geo stream pubsub admin fast slow blocking "
              "dangerous connection transaction scripting all").split()
PATTERNS = ["*", "s*", "s0", "[sl]?", "*0", "*[12]", "z*", "x\\0", "", "missing*", "[^s]*"]
HASH = "2d711642b726b04401627ca9fbac32f5c8530fb1903cc4db02258717921a4881"
OTHER_RULES = ["on", "on", "ON", "off", "nopass", "resetpass", ">x", ">y", "<x", "<z", "#" + HASH, "!" + HASH, "#abc", "reset",
               "clearselectors", "sanitize-payload", "skip-sanitize-payload", "nonsense", "()", "+", "+@none", "-nothing",
               "%X~a", "+config|nothing", "+config|get|x", "-select|0", "+get|"]
REQUESTS = [b"ACL", b"ACL USERS", b"ACL WHOAMI", b"ACL CAT none", b"ACL CAT a b", b"ACL GENPASS 0", b"ACL GENPASS x",
            b"ACL GENPASS 4097", b"ACL GETUSER nobody", b"ACL GETUSER", b"ACL DELUSER default", b"ACL DELUSER nobody", b"ACL SETUSER",
            b"ACL SETUSER app (+get ~a",
            b"ACL LOG x", b"ACL LOG 1 2", b"ACL LOG 0", b"ACL LOAD", b"ACL SAVE", b"ACL NOTHING", b"ACL DRYRUN nobody GET a",
            b"ACL DRYRUN default NOTHING", b"ACL DRYRUN default GET", b"ACL DRYRUN default", b"ACL LIST", b"ACL GETUSER default",
            b"AUTH x", b"AUTH default x", b"AUTH nobody x", b"AUTH a b c", b"HELLO 2 AUTH nobody x"]
FURTHER = [b"PUBLISH s0 x", b"PUBLISH l1 x", b"SPUBLISH z0 x", b"SUBSCRIBE s0 l0", b"PSUBSCRIBE s*", b"PSUBSCRIBE s?", b"SSUBSCRIBE s0",
          b"UNSUBSCRIBE l1", b"CONFIG GET x", b"CONFIG SET x y", b"SELECT 0", b"SELECT 1", b"EVAL x 1 s0", b"EVAL_RO x 1 l1",
          b"FCALL f 1 z0", b"WATCH s1", b"MEMORY USAGE s0", b"CLIENT KILL x", b"FLUSHALL", b"MULTI"]
FAMILIES = ["strings", "keys", "lists", "hashes", "sets", "sorted sets", "bits", "hyperloglog", "geo", "streams", "sort"]


class Comparison:
    def __init__(self, title, addresses, resp, known, seed):
        self.title, self.addresses, self.resp, self.count, self.different = title, addresses, resp, 0, 0
        self.rng = random.Random(seed)
        self.generator = Generator(self.rng, known)
        self.names = sorted(name.lower() for name in known) + ["config|get", "config|set", "client|kill", "xinfo|stream", "object|encoding"]
        self.admins = self.connect()
        self.rules = []

    def connect(self):
        return [Connection(*address, self.resp) for address in self.addresses]

    def judge(self, argv, expected, got):
        self.count += 1
        if without_advice(expected) != without_advice(got):
            self.different += 1
            if self.different <= 8:
                print("%s: %s\n  rules: %s\n  redis: %.3000r\n  skein: %.3000r" % (self.title, argv, self.rules, expected, got))

    def both(self, argv, view=lambda reply: reply, clients=None):
        expected, got = [client.call(argv) for client in clients or self.admins]
        self.judge(argv, view(expected), view(got))
        return expected

    def selector_rule(self):
        choose = self.rng.choice
        return choose([
            lambda: choose("++-") + "@" + choose(CATEGORIES), lambda: choose("++-") + "@" + choose(CATEGORIES),
            lambda: choose("+-") + choose(self.names), lambda: choose(["~", "~", "%R~", "%W~", "%RW~", "%w~"]) + choose(PATTERNS),
            lambda: choose(["~", "%R~", "%W~"]) + choose(PATTERNS), lambda: "&" + choose(PATTERNS),
            lambda: choose(["allkeys", "resetkeys", "allchannels", "resetchannels", "allcommands", "+@all", "nocommands", "+select|0"]),
        ])()

    def rule(self):
        chance = self.rng.random()
        if chance < 0.15:
            selector = "(%s)" % " ".join(self.selector_rule() for _ in range(self.rng.randint(1, 4)))
            return selector.split() if chance < 0.05 else [selector]
        return [self.rng.choice(OTHER_RULES) if chance < 0.27 else self.selector_rule()]

    def compare_description(self):
        # Redis also lists that rule where all of SELECT is allowed. `compare_refusals` checks its effect.
        self.both([b"ACL", b"GETUSER", b"app"], view=lambda reply: repr(reply).replace(" +select|0", ""))

    def may_differ(self, argv, verdict, got):
        """Whether one server may permit a command in which the other finds a forbidden key."""
        if not (verdict + got).replace(b"+OK", b"", 1).endswith(b"' key") or b"+OK" not in (verdict, got):
            return False
        # In Redis the pattern of %R~* does not match the empty key, and PFMERGE without sources is not checked at all.
        if verdict.endswith(b" '' key") or argv[0].upper() == b"PFMERGE" and len(argv) == 2:
            return True
        # Where the keys of a malformed command are is undefined.
        return self.admins[got == b"+OK"].call(argv)[:4] == b"-ERR"

    def compare_refusals(self):
        self.both([b"ACL", b"SETUSER", b"app", b"on", b">login"])
        self.both([b"ACL", b"LOG", b"RESET"])
        clients = self.connect()
        self.both([b"AUTH", b"app", b"login"], clients=clients)
        for _ in range(25):
            if self.rng.random() < 0.2:
                self.both([b"ACL", b"DRYRUN", b"app", *self.rng.choice(FURTHER).split()])
                continue
            argv = self.generator.command(self.rng.choice(FAMILIES))
            if len(argv) > 50 or argv[0].upper() in (b"MIGRATE", b"SWAPDB"):
                continue
            # The other modes compare what is permitted. DRYRUN does not look at SORT's patterns.
            verdict, got = [admin.call([b"ACL", b"DRYRUN", b"app", *argv]) for admin in self.admins]
            if verdict != got and self.may_differ(argv, verdict, got):
                continue
            self.judge(argv, verdict, got)
            if verdict == b"+OK" and is_sort(argv):
                self.both(argv, lambda reply: is_error(reply) and b"denied" in reply and reply, clients)
            if verdict[:1] == b"$":
                self.both(argv, clients=clients)
                if self.rng.random() < 0.3:
                    self.both([b"EVAL", b"return redis.pcall(unpack(ARGV))", b"0", *argv], clients=clients)
                if self.rng.random() < 0.3 and self.both([b"MULTI"], clients=clients) == b"+OK":
                    self.both(argv, clients=clients)
                    self.both([b"EXEC"], clients=clients)
        self.both([b"ACL", b"LOG", b"100"], lambda reply: [[word[:200] for word in entry[1][:10]] + entry[1][10::2] for entry in reply[1]])
        for client in clients:
            client.close()

    def play(self, count):
        for request in REQUESTS:
            self.both(request.split())
        self.both([b"ACL", b"CAT"], lambda reply: [name for name in reply[1] if name not in (b"$json", b"$bloom", b"$search")])
        for bits in [], [b"1"], [b"5"], [b"4096"]:
            self.both([b"ACL", b"GENPASS", *bits], len)
        names = {entry[1][0] for entry in self.admins[1].call([b"COMMAND"])[1]} & {entry[1][0] for entry in self.admins[0].call([b"COMMAND"])[1]}
        for category in CATEGORIES[:-1]:
            self.both([b"ACL", b"CAT", category.encode()], lambda reply: sorted(names.intersection(reply[1])))
        while self.count < count:
            self.rules = []
            self.both([b"ACL", b"SETUSER", b"app"])
            for _ in range(self.rng.randint(1, 4)):
                words = [word for _ in range(self.rng.randint(0, 6)) for word in self.rule()]
                if not is_error(self.both([b"ACL", b"SETUSER", b"app", *map(str.encode, words)])):
                    self.rules += words
            self.compare_description()
            self.compare_refusals()
            self.both([b"ACL", b"DELUSER", b"app", b"app"])


def compare(title, reference, node, resp, known, count, seed):
    """Compares about `count` replies. Returns the number of differences, after printing the first ones."""
    comparison = Comparison(title, (reference, node), resp, known, seed)
    comparison.play(count)
    print("%s: %d replies about users, %d differences" % (title, comparison.count, comparison.different), flush=True)
    return comparison.different
