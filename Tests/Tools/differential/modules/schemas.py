"""Random indexes and their documents. docs/using/search-compatibility.md lists what the generators avoid, and why."""

import dataclasses
import json
import struct

WORDS = """walk walks walking walked dog dogs run running runner happy happiness city cities hello hallo help world word words red read iphone
    14 15 2024 1.5 x1 café über e\\-mail snake_case the of and is""".split()
TAGS = ["Oslo", "oslo", "OSLO", "New York", "new york", "bergen", "berlin", "a-b", "a.b", "a b", "x@y.com", "15", "1.5", "-3", "the", "né", "a_b"]
NUMBERS = [-7, -1, 0, 1, 2, 3, 5, 8, 13, 100, 0.5, 2.25, -1.5, 1234567.125, 1_700_000_000, 951_782_400]
PLACES = [(10.75, 59.91), (5.32, 60.39), (13.4, 52.52), (-74.0, 40.71), (2.35, 48.86), (179.9, -16.5), (-179.9, -16.4)]
INDEX = "index"


@dataclasses.dataclass
class Field:
    name: str
    kind: str  # TEXT, TAG, NUMERIC, GEO or VECTOR
    options: list
    identifier: str = ""
    member: str = ""  # the field of the hash, or the member of the JSON object
    is_total: bool = False  # every document has it
    is_multiple: bool = False  # an array in JSON
    is_boolean: bool = False

    def has(self, option):
        return option in self.options


def blob(vector):
    return struct.pack("<%df" % len(vector), *vector)


class Schema:
    """`id` is unique, so sorting by it leaves no ties."""

    def __init__(self, chance):
        self.chance, self.is_json = chance, chance.random() < 0.5
        maybe = lambda share, *words: list(words) if chance.random() < share else []
        sortable = lambda: maybe(0.4, "SORTABLE", *maybe(0.25, "UNF"))
        missing = lambda: maybe(0.3, "INDEXMISSING")
        self.fields = [Field("id", "NUMERIC", maybe(0.5, "SORTABLE"), is_total=True), Field("n", "NUMERIC", maybe(0.5, "SORTABLE"), is_total=True),
                       Field("m", "NUMERIC", missing() + maybe(0.4, "SORTABLE")), Field("place", "GEO", missing() + maybe(0.2, "SORTABLE"))]
        # With a suffix trie on only some TEXT fields, Redis refuses patterns.
        for name in ("title", "body")[:chance.randint(1, 2)]:
            options = maybe(0.2, "NOSTEM") + maybe(0.2, "WEIGHT", 2) + maybe(0.25, "INDEXEMPTY") + missing() + sortable()
            self.fields.append(Field(name, "TEXT", options, is_total=name == "title"))
        for name in "city", "tags":
            options = maybe(0.25, "SEPARATOR", chance.choice(";,")) + maybe(0.25, "CASESENSITIVE") + maybe(0.25, "INDEXEMPTY") + missing() + sortable()
            self.fields.append(Field(name, "TAG", options, is_total=name == "city"))
        if self.is_json:
            self.fields.append(Field("paid", "TAG", maybe(0.3, "SORTABLE"), is_total=True, is_boolean=True))
        self.fields.append(Field("v", "VECTOR", ["FLAT", 6, "TYPE", "FLOAT32", "DIM", 3, "DISTANCE_METRIC", chance.choice(["L2", "IP", "COSINE"])]))
        for field in self.fields:
            field.member = field.name + "_" * (field.kind != "TEXT" and chance.random() < 0.15)
            field.is_multiple = self.is_json and not field.is_total and field.kind != "VECTOR" and chance.random() < 0.5
            field.identifier = "$.%s%s" % (field.member, "[*]" * (field.is_multiple and chance.random() < 0.6)) if self.is_json else field.member
        self.has_nulls = self.is_json and chance.random() < 0.5
        self.stopwords = chance.choice([None, None, None, [], ["red", "the"]])
        # If a filter needs a missing field, Redis leaves the document out in its initial scan, but adds it when it is written.
        filters = ["@n > 0", "@city != 'Oslo'", "exists(@m)", "!(exists(@m) && @m == 2)", "startswith(@__key, 'doc:1') || @n < 3"]
        self.options = maybe(0.15, "FILTER", chance.choice(filters))
        if self.stopwords is not None:
            self.options += ["STOPWORDS", len(self.stopwords), *self.stopwords]

    def of_kind(self, kind):
        return [field for field in self.fields if field.kind == kind]

    def is_stopword(self, word):
        return word.lower() in (["the", "of", "and", "is"] if self.stopwords is None else self.stopwords)

    def creation(self):
        words = ["FT.CREATE", INDEX, "ON", "JSON" if self.is_json else "HASH", "PREFIX", 1, "doc:", *self.options, "SCHEMA"]
        for field in self.fields:
            words += [field.identifier, *["AS", field.name] * (field.identifier != field.name), field.kind, *field.options]
        return words

    def vector(self):
        return [round(self.chance.uniform(-4, 4), 3) for _ in range(3)]

    def text(self):
        chance = self.chance
        words = [chance.choice([word, word, word, word.title() if word.isascii() else word]) for word in chance.choices(WORDS, k=chance.randint(1, 7))]
        return "".join(word + chance.choice([" "] * 6 + [", ", ". ", "-", "'", "/"]) for word in words[:-1]) + words[-1]

    def value(self, field):
        chance = self.chance
        if field.has("INDEXEMPTY") and chance.random() < 0.15:
            return ""
        match field.kind:
            case "TEXT":
                return self.text()
            case "TAG" if field.is_boolean:
                return chance.random() < 0.5
            case "TAG":
                return chance.choice([",", ", ", ";"]).join(chance.sample(TAGS, 1 if field.is_total else chance.randint(1, 3)))
            case "NUMERIC":
                return chance.choice(NUMBERS)
            case "GEO":
                return "%s,%s" % chance.choice(PLACES)
        return self.vector() if self.is_json else blob(self.vector())

    def document(self, number):
        """The command that writes a whole document. A few have a value that cannot be indexed."""
        chance, members = self.chance, {}
        for field in self.fields:
            if field.is_multiple and chance.random() < 0.75:
                members[field.member] = [self.value(field) for _ in range(chance.randint(1, 3))]
            elif field.is_total or not field.is_multiple and chance.random() < 0.75:
                members[field.member] = number if field.name == "id" else self.value(field)
            elif self.has_nulls and not field.is_multiple and field.kind != "VECTOR" and not field.has("SORTABLE") and chance.random() < 0.3:
                members[field.member] = None
        if chance.random() < 0.03:
            members[self.fields[2].member] = ["many"] if self.fields[2].is_multiple else "many"
        members["extra"] = chance.choice([1.0, True, "Text", {"a": [1, 2]}] if self.is_json else ["007", "Text", ""])
        key = "doc:%d" % number
        if self.is_json:
            return [["JSON.SET", key, "$", json.dumps(members, ensure_ascii=False)]]
        return [["DEL", key], ["HSET", key, *[word for pair in members.items() for word in pair]]]
