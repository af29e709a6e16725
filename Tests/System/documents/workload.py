"""Random operations on small and large documents, each with the reply that the model expects."""

import collections
import copy
import json
import random

from ..migration.module_formats import text
from .model import ANY, NUMBERS, Document, Refusal, Text
from .paths import NAMES, Path, keys, random_path

EDGES = [127, 128, -129, 65536, 2**31, 2**53 + 1, 2**63 - 1, -2**63, 2**63, 2**64 - 1, 0.1, 1.0, -0.0, 2.0**53, 1e308, 5e-324, 1e21]
# The types that each command is meant for, and its share of the operations.
COMMANDS = {
    "set": (ANY, 6), "merge": ([dict], 3), "forget": (ANY, 2), "clear": (ANY, 0.5), "toggle": ([bool], 1), "numincrby": (NUMBERS, 2),
    "nummultby": (NUMBERS, 1), "strappend": ([str], 2), "arrappend": ([list], 2), "arrinsert": ([list], 3), "arrpop": ([list], 2),
    "arrtrim": ([list], 1), "arrindex": ([list], 1), "get": (ANY, 4), "type": (ANY, 0.5), "strlen": ([str], 0.5), "arrlen": ([list], 0.5),
    "objlen": ([dict], 0.5), "objkeys": ([dict], 0.5),
}
# The number of values that each document begins with.
SIZES = {"document:%d" % number: size for number, size in enumerate([20] * 8 + [150] * 8 + [800] * 6 + [4000] * 2)}


class Workload:
    def __init__(self, seed):
        self.chance, self.documents, self.counts = random.Random(seed), {}, collections.Counter()

    def number(self):
        return self.chance.choice([self.chance.randint(-3, 3)] * 3 + [self.chance.choice(EDGES), self.chance.uniform(-1e3, 1e3)])

    def string(self):
        unit = self.chance.choice([*NAMES, "\0\n\x1f/", "😀"])
        return unit * (self.chance.randrange(1500) if self.chance.random() < 0.01 else self.chance.choice([1, 1, 1, 9]))

    def value(self, size):
        """One of about `size` values, in wide or deep containers."""
        chance = self.chance
        if size <= 1:
            return chance.choice([self.number, self.number, self.string, self.string, lambda: chance.choice([True, False, None, [], {}])])()
        count = chance.choice([chance.randint(1, 5), chance.randint(1, 5), 1 + size // 6, size])
        values = [self.value(chance.randint(0, 2 * (size - 1) // count) if count > 2 else (size - 1) // count) for _ in range(count)]
        if chance.random() < 0.5:
            return values
        return dict(zip(chance.sample(NAMES[:count + 3] + ["m%d" % number for number in range(count - 5)], count), values))

    def arguments(self, name, matches):
        chance = self.chance
        target = chance.choice(matches).value if matches else None
        size = chance.choice([1] * 8 + [4] * 6 + [20, 20, 300]) if len(matches) < 5 else chance.choice([1, 1, 3])
        indexes = [chance.randint(-len(keys(target)) - 1, len(keys(target)) + 1) for _ in range(2)]
        match name:
            case "set":
                return [self.value(size), *chance.choice([[]] * 6 + [[b"NX"], [b"XX"]])]
            case "merge":
                return [self.value(size)]
            case "numincrby" | "nummultby":
                return [self.number()]
            case "strappend":
                return [self.string()]
            case "arrappend" | "arrinsert":
                count = chance.choice([1, size])
                return indexes[:name == "arrinsert"] + [self.value(size // count) for _ in range(count)]
            case "arrpop":
                return indexes[:chance.randint(0, 1)]
            case "arrtrim":
                return chance.choice([indexes, [1, -2]])
            case "arrindex":
                return [chance.choice(target) if type(target) is list and target else self.value(1), *indexes[:chance.randint(0, 2)]]
        return []

    def draw(self, key):
        """Returns a command's words, and a function that applies it to the model."""
        document = self.documents[key]
        name, = self.chance.choices(list(COMMANDS), [share for _, share in COMMANDS.values()])
        path = random_path(self.chance, document.root, COMMANDS[name][0])
        arguments = self.arguments(name, path.matches(document.root))
        words = [each if type(each) is bytes else json.dumps(each, ensure_ascii=self.chance.random() < 0.5) for each in arguments]
        spelling = self.chance.choice(["del", name]) if name == "forget" else name
        return ["JSON." + spelling.upper(), key, str(path), *words], lambda: getattr(document, name)(path, *arguments)

    def create(self, key):
        self.documents[key] = Document({name: self.value(SIZES[key] // 2) for name in "ab"})
        return ["JSON.SET", key, "$", text(self.documents[key].root)], "OK"

    def operate(self, key):
        """Yields commands with their replies, as the following methods do."""
        words, apply = self.draw(key)
        try:
            reply = apply()
        except Refusal as refusal:
            reply = refusal
        self.counts.update({"operations": 1, "refused": isinstance(reply, Refusal)})
        if self.chance.random() < 0.02:
            words = ["EVAL", "return redis.pcall(unpack(ARGV))", 1, key, *words]
        yield words, reply
        if not self.documents[key].holder:
            yield ["EXISTS", key], 0
            yield self.create(key)

    def assign_several(self, some):
        """JSON.MSET, whose paths follow its earlier assignments; then JSON.MGET."""
        words = []
        for key in self.chance.choices(some, k=3):
            path, value = random_path(self.chance, self.documents[key].root, ANY), self.value(3)
            if path.matches(self.documents[key].root):
                self.documents[key].set(path, value)
                words += [key, str(path), text(value)]
        if words:
            yield ["JSON.MSET", *words], "OK"
        path = Path(path.steps)
        yield ["JSON.MGET", *some, "missing", str(path)], [*(self.documents[key].get(path) for key in some), None]

    def roll_back(self, some):
        """A script that writes, and is aborted because its reply contains itself."""
        commands = [[word.decode() if type(word) is bytes else word for word in self.draw(key)[0]] for key in some * 6]
        script = "for _, words in ipairs(cjson.decode(ARGV[1])) do redis.pcall(unpack(words)) end local t = {} t[1] = t return t"
        self.counts["scripts rolled back"] += 1
        yield ["EVAL", script, len(some), *some, text(commands)], Refusal("stack limit")

    def verify(self, some):
        for key in some:
            yield ["JSON.GET", key], Text(self.documents[key].root)

    def round(self):
        """Twenty operations on two documents, which are then compared in full."""
        some = self.chance.sample(list(SIZES), 2)
        for key in some:
            size = len(text(self.documents[key].root))
            if not 4 * SIZES[key] < size < 100 * SIZES[key]:
                yield self.create(key)
            self.counts["on documents above 8 KB"] += 10 * (len(text(self.documents[key].root)) > 8192)
        match self.chance.randrange(10):
            case 0 | 1:
                yield from self.roll_back(some[:self.chance.randint(1, 2)])
            case 2 | 3:
                yield from self.assign_several(some)
            case 4:
                self.documents[some[1]] = copy.deepcopy(self.documents[some[0]])
                yield ["COPY", *some, "REPLACE"], 1
        for key in some * 10:
            yield from self.operate(key)
        yield from self.verify(some)
