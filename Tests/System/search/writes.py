"""Random writes of hashes and JSON documents, and the contents that they leave in databases 0 and 1."""

import json
import struct

from .support import blob

WORDS = """run runs running runner connect connected connection connecting leader leaders leading elect elected election node nodes
    vote voted votes voting log logs logged split merge merged red green blue café größe x1 a_b the of and""".split()
TAGS = ["red", "Red", "green", "greenish", "light blue", "a-b", "x@y.z", "42", "the"]
KEYS = ["d:%d" % n for n in range(140)] + ["other:%d" % n for n in range(15)]
ROLLED_BACK = "redis.call('del', KEYS[1]) redis.call('hset', KEYS[1], 'n', 1) redis.call('del', KEYS[2]) local t = {} t[1] = t return t"


def encode(kind, name, value):
    if kind == "json":
        return "%r,%r" % value if name == "place" else value
    if name in ("grid", "direction"):
        return blob(value)
    return "%r,%r" % value if name == "place" else ",".join(value) if name == "tags" else str(value)


class Writes:
    """`databases` map keys to a kind, "hash" or "json", and fields."""

    def __init__(self, chance):
        self.chance, self.databases = chance, [{}, {}]

    def text(self, most):
        words = [self.chance.choice([str, str, str.title])(word) for word in self.chance.choices(WORDS, k=self.chance.randint(1, most))]
        return "".join(word + self.chance.choice([" ", " ", ", ", "-", ". "]) for word in words).strip()

    def fields(self, share):
        chance = self.chance
        values = {
            "title": self.text(3), "body": self.text(25), "tags": chance.sample(TAGS, chance.randint(1, 3)), "code": chance.choice(TAGS),
            "n": chance.randint(-10, 10), "price": chance.randrange(4000) / 8 + 0.0625,
            "place": (round(chance.uniform(-3, 3), 4), round(chance.uniform(48, 52), 4)),
            # Distances on the grid are exact, and often equal.
            "grid": [chance.randint(-3, 3) for _ in range(3)], "direction": list(struct.unpack("<5f", blob([chance.gauss(0, 1) for _ in range(5)]))),
        }
        return {name: value for name, value in values.items() if chance.random() < share} or {"n": 0}

    def put(self, key, database=0):
        kind, fields = self.chance.choice(["hash", "json"]), self.fields(0.85)
        self.databases[database][key] = kind, fields
        encoded = {name: encode(kind, name, value) for name, value in fields.items()}
        return [["DEL", key], ["JSON.SET", key, "$", json.dumps(encoded)] if kind == "json" else ["HSET", key, *sum(encoded.items(), ())]]

    def fill(self):
        return [words for database in (1, 0) for words in [["SELECT", database], *[each for key in KEYS for each in self.put(key, database)]]]

    def change(self, key, fields):
        kind, old = self.databases[0][key]
        self.databases[0][key] = kind, old | fields
        if kind == "hash":
            return [["HSET", key, name, encode(kind, name, value)] for name, value in fields.items()]
        return [["JSON.MERGE", key, "$", json.dumps({name: encode(kind, name, value) for name, value in fields.items()})]]

    def remove_field(self, key):
        kind, fields = self.databases[0][key]
        name = self.chance.choice(list(fields))
        self.databases[0][key] = kind, {each: fields[each] for each in fields if each != name}
        if len(fields) == 1:
            del self.databases[0][key]
        return name, len(fields) == 1

    def draw(self):
        """The commands of one write."""
        chance, (keys, others) = self.chance, self.databases
        key, target = chance.sample(KEYS, 2)
        if key not in keys:
            if key in others and chance.random() < 0.3:
                keys[key] = others.pop(key)
                return [["SELECT", 1], ["MOVE", key, 0], ["SELECT", 0]]
            return self.put(key)
        kind, fields = keys[key]
        match chance.randrange(12):
            case 0:
                del keys[key]
                return [chance.choice([["DEL", key], ["UNLINK", key], ["EXPIRE", key, -1]])]
            case 1:
                keys[target] = keys.pop(key)
                return [["RENAME", key, target]]
            case 2:
                keys[target] = keys[key]
                return [["COPY", key, target, "REPLACE"]]
            case 3 if key not in others:
                others[key] = keys.pop(key)
                return [["MOVE", key, 1]]
            case 4:
                name, was_last = self.remove_field(key)
                return [["HDEL", key, name] if kind == "hash" else ["JSON.DEL", key, "$" if was_last else "$." + name]]
            case 5 if "n" in fields:
                keys[key] = kind, fields | {"n": fields["n"] + 1}
                return [["HINCRBY", key, "n", 1] if kind == "hash" else ["JSON.NUMINCRBY", key, "$.n", 1]]
            case 6:
                return [["EVAL", ROLLED_BACK, 2, key, target]]
            case 7:
                return [["MULTI"], *self.change(key, self.fields(0.3)), *self.put(target), ["EXEC"]]
            case 8:
                return [["EVAL", "return redis.call(unpack(ARGV))", 1, key, *words] for words in self.change(key, self.fields(0.2))]
            case 9:
                return [["SET", key, "a string"], *self.put(key)]
        return self.change(key, self.fields(0.3))

    def expire(self, milliseconds):
        """Commands after which a key and a field expire. The contents are those after that."""
        keys = self.databases[0]
        key = self.chance.choice(list(keys))
        del keys[key]
        other = self.chance.choice([each for each in keys if keys[each][0] == "hash"])
        return [["PEXPIRE", key, milliseconds], ["HPEXPIRE", other, milliseconds, "FIELDS", 1, self.remove_field(other)[0]]]

    def swap(self):
        self.databases.reverse()
        return [["SWAPDB", 0, 1]]
