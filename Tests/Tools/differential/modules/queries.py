"""Random queries and FT.SEARCH commands, from the grammar."""

import re

from .cases import Case
from .schemas import INDEX, NUMBERS, PLACES, TAGS, WORDS, blob

PLAIN_WORDS = [word for word in WORDS if word.isalpha()]
# Different words with different stems. Redis lets one word of a document stand for two of a phrase.
DISTINCT_WORDS = "walk dogs running happy city hello world red iphone café".split()


def escaped(text):
    return re.sub(r"[^\w]", r"\\\g<0>", text)


class Query:
    """One query. Drawing its text collects its `parameters`."""

    def __init__(self, schema, is_highlighted=False):
        self.schema, self.chance, self.parameters = schema, schema.chance, []
        self.dialect, self.is_highlighted = self.chance.choice([1, 1, 2, 2, 2, 3]), is_highlighted
        # Redis 7.4 also stems the words that it looks for in NOSTEM fields.
        self.is_verbatim = self.chance.random() < (1 if any(field.has("NOSTEM") for field in schema.of_kind("TEXT")) and self.chance.random() < 0.5 else 0.15)
        # Redis counts positions across fields and values.
        self.has_positions = len(schema.of_kind("TEXT")) == 1

    def options(self):
        return ["VERBATIM"] * self.is_verbatim + ["PARAMS", len(self.parameters), *self.parameters] * bool(self.parameters) + ["DIALECT", self.dialect]

    def parameter(self, value):
        self.parameters += ["p%d" % len(self.parameters), value]
        return "$" + self.parameters[-2]

    def sometimes_parameter(self, text, value=None):
        return self.parameter(text if value is None else value) if self.dialect > 1 and self.chance.random() < 0.15 else str(text)

    def word(self):
        words = WORDS
        if not self.is_verbatim and any(field.has("NOSTEM") for field in self.schema.of_kind("TEXT")):
            words = "walk dog run hello world red iphone 15 the".split()
        word = self.chance.choice(PLAIN_WORDS if self.is_highlighted and words is WORDS else words)
        return word if self.schema.is_stopword(word) else self.sometimes_parameter(self.chance.choice([word, word, word.upper() if word.isascii() else word]))

    def phrase(self):
        words = [word for word in self.chance.sample(DISTINCT_WORDS, self.chance.randint(1, 2) if self.has_positions else 1) if not self.schema.is_stopword(word)]
        return '"%s"' % " ".join(words or ["walk"])

    def pattern(self):
        chance, word = self.chance, self.chance.choice(PLAIN_WORDS)
        # If the distance is large for the word, Redis also matches words beyond it.
        at, signs = chance.randrange(len(word)), "%" * chance.randint(1, max(1, min(3, (len(word) - 2) // 2)))
        forms = [word[:chance.randint(1, 4)] + "*", "*" + chance.choice(["ing", "ogs", "llo", "ed", "s", "ness"]), "*%s*" % chance.choice(["alk", "or", "ell", "unn"]),
                 signs + self.sometimes_parameter(word[:at] + chance.choice(["a", "é", "xy"] + [""] * (len(word) > 3)) + word[at + chance.randint(0, 1):]) + signs]
        if self.dialect > 1:
            forms.append("w'%s'" % chance.choice(["h?llo", "wa*g", "r??", "wor*", "c*e?", "h*p*"]))
        return chance.choice(forms)

    def text(self, depth):
        """An expression of words alone, which may follow a field's name."""
        chance = self.chance
        if depth == 0 or chance.random() < 0.4:
            # Redis highlights only one of the words that a pattern matches.
            return chance.choice([self.word] * 4 + [self.phrase] + [self.pattern] * 2 * (not self.is_highlighted))()
        return self.combination(lambda: self.text(depth - 1))

    def combination(self, draw):
        chance = self.chance
        operand = lambda: chance.choice(["%s", "%s", "(%s)"]) % draw()
        match chance.choice(["and"] * 3 + ["or"] * 3 + ["not", "optional", "punctuation", "weight"]):
            case "and":
                return " ".join(operand() for _ in range(chance.randint(2, 3)))
            case "or":
                return chance.choice(["|", " | "]).join("(%s)" % text if text.endswith("}") else text for text in [operand() for _ in range(chance.choice([2, 2, 3]))])
            case "not":
                return "-" + operand()
            case "optional":
                return "(%s) ~%s" % (draw(), operand())
            case "punctuation":
                return self.word() + chance.choice(["-", ",", ".", "+", "/", " - "] + ["'"] * (self.dialect == 1)) + self.word()
        return "((%s)=>{$weight: 2.5})" % draw()

    def scoped(self, depth):
        names = [field.name for field in self.schema.of_kind("TEXT")]
        name = "|".join(self.chance.sample(names, self.chance.randint(1, len(names))))
        forms = ["@%s:(%s)", "@%s:%s"] + ["@%s:'%s'"] * (self.dialect == 1)
        return self.chance.choice(forms) % (name, self.text(depth))

    def near(self):
        # Redis misses some matches if a word's stem has several forms.
        words = self.chance.sample([word for word in DISTINCT_WORDS if word in ("hello", "world", "iphone") or self.is_verbatim], 2)
        # Without the union, Redis would extend the attributes to the clauses that follow.
        return "(((%s)=>{$slop: %d; $inorder: %s}) | absent)" % (" ".join(words), self.chance.randint(0, 3), self.chance.choice(["true", "false"]))

    def tag(self):
        chance, field = self.chance, self.chance.choice(self.schema.of_kind("TAG"))

        def value():
            tag = chance.choice(["true", "false"] if field.is_boolean else TAGS)
            # Redis puts a tag of several words in lower case even if its field is CASESENSITIVE.
            forms = [escaped(tag), escaped(tag), tag.lower(), escaped(tag[:chance.randint(1, 3)].strip()) + "*", "*" + escaped(tag[-2:].strip())]
            if self.dialect > 1:
                forms += ['"%s"' % tag, None, "w'%s'" % chance.choice(["?slo", "ber*n", "*e*"])] + ['""'] * field.has("INDEXEMPTY")
            return chance.choice(forms) or self.parameter(tag)
        return "@%s:{%s}" % (field.name, chance.choice(["|", " | "]).join(value() for _ in range(chance.randint(1, 3))))

    def number(self):
        chance, name = self.chance, self.chance.choice(self.schema.of_kind("NUMERIC")).name
        low, high = sorted(chance.choices(NUMBERS, k=2))
        if self.dialect > 1 and chance.random() < 0.35:
            return chance.choice(["@%s:[%s]", "@%s==%s", "@%s!=%s", "@%s<%s", "@%s <= %s", "@%s>%s", "@%s>=%s"]) % (name, self.sometimes_parameter(low))
        bound = lambda number, infinity: chance.choice(["", "", "("]) + (infinity if chance.random() < 0.2 else self.sometimes_parameter(number))
        return "@%s:[%s%s%s]" % (name, bound(low, "-inf"), chance.choice([" ", " ", ","]), bound(high, "+inf"))

    def place(self):
        radius = self.chance.choice(["10 m", "400 km", "600 mi", "30 km", "3000000 ft"])
        return "@place:[%s %s %s]" % (*self.chance.choice(PLACES), radius)

    def absent(self):
        clauses = ["ismissing(@%s)" % field.name for field in self.schema.fields if field.has("INDEXMISSING")]
        clauses += ['(@%s:"")' % field.name for field in self.schema.of_kind("TEXT") if field.has("INDEXEMPTY") and not self.is_highlighted]
        return self.chance.choice(clauses) if clauses and self.dialect > 1 else self.number()

    def clause(self, depth):
        chance = self.chance
        if depth > 0 and chance.random() < 0.75:
            return self.combination(lambda: self.clause(depth - 1))
        draws = [lambda: self.text(depth)] * 3 + [lambda: self.scoped(depth)] * 2 + [self.tag] * 3 + [self.number] * 2 + [self.place, self.absent]
        draws += [self.near] * self.has_positions
        if self.dialect > 1:
            draws.append(lambda: "@v:[VECTOR_RANGE %s %s]" % (chance.choice([0.31, 1.07, 12.7]), self.parameter(blob(self.schema.vector()))))
        return chance.choice(draws)()

    def whole(self, share_of_all):
        """Returns the text, and whether it yields the distance `d`."""
        chance = self.chance
        text = "*" if chance.random() < share_of_all else self.clause(chance.choice([0, 0, 1, 1, 2, 3]))
        outer = re.sub(r"\[.*?]|{.*?}|\\.", "", text)
        # Redis gets a negation wrong beside a vector range or `~`, and loses members of a long union that has a stopword.
        if "-" in outer and ("VECTOR_RANGE" in text or "~" in outer) or outer.count("|") > 1 and any(map(self.schema.is_stopword, re.findall(r"\w+", outer))):
            self.parameters = []
            return self.whole(0)
        # Redis crashes if it highlights the result of KNN.
        is_nearest = self.dialect > 1 and not self.is_highlighted and chance.random() < 0.1
        # Redis 7.4 fails to stem the words behind `-` and `~`, and those in the filter of KNN.
        self.is_verbatim |= is_nearest or "-" in outer or "~" in outer
        if not is_nearest:
            return text, False
        return "(%s)=>[KNN %s @v %s AS d]" % (text, self.sometimes_parameter(chance.choice([1, 3, 50])), self.parameter(blob(self.schema.vector()))), True


def search(schema):
    chance = schema.chance
    query = Query(schema, is_highlighted=chance.random() < 0.12)
    (text, is_nearest), options, order = query.whole(0.05), [], "any"
    names = [field.name for field in schema.fields if field.kind != "VECTOR"]
    if query.is_highlighted:
        # Redis misplaces the tags in arrays and behind escapes, and omits them in dialect 3.
        texts = [field.name for field in schema.of_kind("TEXT") if not field.is_multiple]
        options += ["HIGHLIGHT", *["FIELDS", 1, chance.choice(texts)] * (chance.random() < 0.4), *["TAGS", "[", "]"] * (chance.random() < 0.5)]
        options += ["RETURN", len(texts), *texts] * (schema.is_json or chance.random() < 0.5)
    elif chance.random() < 0.4:
        options += ["NOCONTENT"]
    elif chance.random() < 0.7:
        others = ["$.extra", "$.tags", "$..a", "$.absent"] if schema.is_json else ["extra", "absent"]
        words = [word for name in chance.sample(names + others + ["d"] * is_nearest, chance.randint(1, 4))
                 for word in [name, *["AS", "as_" + re.sub(r"\W", "", name) + "_%d" % len(name)] * (name != "d" and chance.random() < 0.2)]]
        options += ["RETURN", len(words), *words]
    if chance.random() < 0.35:
        # Redis sorts arrays inconsistently, and null before all values. It highlights sort keys.
        fields = [field.name for field in schema.fields
                  if field.kind != "VECTOR" and not (field.kind == "TEXT" and query.is_highlighted) and not field.is_multiple
                  and (field.has("SORTABLE") or field.is_total or not schema.has_nulls)]
        name = chance.choice(fields + ["id"] + ["d"] * 4 * is_nearest)
        options += ["SORTBY", name, *chance.choice([[], ["ASC"], ["DESC"]])]
        order = "exact" if name in ("id", "d") else "sort keys"
        options += ["WITHSORTKEYS"] * (order == "sort keys")
    if order == "exact":
        options += chance.choice([[], ["LIMIT", chance.randint(0, 5), chance.randint(1, 8)]])
    else:
        options += ["LIMIT", 0, chance.choice([100] * 9 + [0])]
    if not is_nearest:
        extras = [["INKEYS", 3, *["doc:%d" % chance.randrange(30) for _ in range(3)]], ["INFIELDS", 1, "title"]]
        if query.dialect == 1:
            extras += [["FILTER", "n", chance.choice(["0", "(1"]), 100], ["GEOFILTER", "place", *chance.choice(PLACES), 900, "km"]]
        options += chance.choice(extras) if chance.random() < 0.1 else []
    return Case(["FT.SEARCH", INDEX, text, *options, *query.options()], order)
