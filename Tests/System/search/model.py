"""Random queries, evaluated by brute force as docs/using/search-queries.md describes.

A clause is its text and its matches: a map from keys to the numbers whose sum is the BM25STD score."""

import functools
import math
import re

from .writes import TAGS, WORDS

STOPWORDS = {"the", "of", "and"}
TERMS = [word for word in WORDS if word not in STOPWORDS] + ["absent", "connections"]
WEIGHTS = {"title": 2, "body": 1}
SCHEMA = {
    "title": "TEXT WEIGHT 2 SORTABLE", "body": "TEXT", "tags": "TAG", "code": "TAG CASESENSITIVE INDEXMISSING", "n": "NUMERIC SORTABLE",
    "price": "NUMERIC", "place": "GEO", "grid": "VECTOR FLAT 6 TYPE FLOAT32 DIM 3 DISTANCE_METRIC L2",
    "direction": "VECTOR HNSW 6 TYPE FLOAT32 DIM 5 DISTANCE_METRIC COSINE",
}


@functools.cache
def stem(word):
    import snowballstemmer
    return snowballstemmer.stemmer("english").stemWord(word)


@functools.cache
def words_of(text):
    return [word for word in re.findall(r"\w+", text.lower()) if word not in STOPWORDS]


def kilometers(one, other):
    (x, y), (other_x, other_y) = map(math.radians, one), map(math.radians, other)
    return 2 * 6372.797560856 * math.asin(math.sqrt(math.sin((y - other_y) / 2)**2 + math.cos(y) * math.cos(other_y) * math.sin((x - other_x) / 2)**2))


def distance(field, one, other):
    if field == "grid":
        return sum((a - b)**2 for a, b in zip(one, other))
    return 1 - sum(a * b for a, b in zip(one, other)) / math.hypot(*one) / math.hypot(*other)


def union(*parts):
    return {key: sum((part.get(key, ()) for part in parts), ()) for key in set().union(*parts)}


def intersection(*parts):
    return {key: scores for key, scores in union(*parts).items() if all(key in part for part in parts)}


class Model:
    """For one query. `vectors` are its parameters, and `needs_dialect_2` tells whether a clause does."""

    def __init__(self, chance, documents, writes, is_json):
        self.chance, self.documents, self.writes, self.is_json = chance, documents, writes, is_json
        self.is_verbatim, self.vectors, self.needs_dialect_2 = chance.random() < 0.15, {}, False
        self.words = {key: {name: words_of(fields.get(name, "")) for name in WEIGHTS} for key, fields in documents.items()}
        self.lengths = {key: sum(map(len, fields.values())) for key, fields in self.words.items()}

    def where(self, field, condition):
        return {key: () for key, fields in self.documents.items() if field in fields and condition(fields[field])}

    def term(self, names, is_match):
        matching = set(filter(is_match, TERMS))
        counts = {key: sum(WEIGHTS[name] for name in names for word in fields[name] if word in matching) for key, fields in self.words.items()}
        counts, total = {key: count for key, count in counts.items() if count}, len(self.documents)
        rarity, average = math.log(1 + (total - len(counts) + 0.5) / (len(counts) + 0.5)), sum(self.lengths.values()) / total
        return {key: (rarity * 2.2 * f / (f + 1.2 * (0.25 + 0.75 * self.lengths[key] / average)),) for key, f in counts.items()}

    def word(self, names):
        word = self.chance.choice(TERMS)
        parts = [self.term(names, word.__eq__)]
        if not self.is_verbatim:
            parts.append(self.term(names, lambda each: len(each.encode()) >= 4 and each != stem(each) == stem(word)))
            parts.append(self.term(names, lambda each: each == stem(word) != word))
        return self.chance.choice(["%s", "%s", "the %s"]) % self.chance.choice([word, word.title()]), union(*parts)

    def phrase(self, names):
        source = self.words[self.chance.choice(list(self.words))]["body"]
        first, count = self.chance.randrange(len(source) + 1), self.chance.randint(1, 3)
        phrase = source[first:first + count] or self.chance.sample(TERMS, 2)
        parts = intersection(*[self.term(names, word.__eq__) for word in phrase])
        text = " %s " % " ".join(phrase)
        return '"%s"' % text.strip(), {key: parts[key] for key in parts if any(text in " %s " % " ".join(self.words[key][name]) for name in names)}

    def pattern(self, word):
        """Returns the part of the word, the pattern's form, and its test."""
        size = self.chance.randint(1, 4)
        part, form = self.chance.choice([(word[:size], "%s*"), (word[:size], "%s*"), (word[-size:], "*%s"), (word[1:size + 1], "*%s*")])
        return part, form, re.compile(form.replace("*", ".*") % re.escape(part) if len(part.encode()) > 1 else "(?!)").fullmatch

    def text_pattern(self, names):
        part, form, is_match = self.pattern(self.chance.choice(TERMS))
        return form % part, self.term(names, is_match)

    def text(self):
        names = self.chance.choice([["title"], ["body"], list(WEIGHTS), list(WEIGHTS)])
        text, matches = self.chance.choice([self.word, self.word, self.phrase, self.text_pattern])(names)
        return text if len(names) == 2 and self.chance.random() < 0.7 else "@%s:(%s)" % ("|".join(names), text), matches

    def tag(self):
        field, texts, tests = self.chance.choice(["tags", "code"]), [], []
        for tag in self.chance.sample(TAGS, self.chance.randint(1, 3)):
            tag = tag.lower() if field == "tags" else tag
            part, form, is_match = self.pattern(tag) if tag.isalnum() and self.chance.random() < 0.3 else (tag, "%s", tag.__eq__)
            texts.append(form % re.sub(r"\W", r"\\\g<0>", part.upper() if field == "tags" and self.chance.random() < 0.3 else part))
            tests.append(is_match)
        tags_of = (lambda value: [tag.lower() for tag in value]) if field == "tags" else (lambda value: [value])
        return "@%s:{%s}" % (field, " | ".join(texts)), self.where(field, lambda value: any(test(tag) for test in tests for tag in tags_of(value)))

    def number(self):
        field = self.chance.choice(["n", "price"])
        low, high = sorted(self.writes.fields(1)[field] for _ in range(2))
        low, high = self.chance.choice([(low, high), (low, high), (low, low), (-math.inf, high), (low, math.inf)])
        is_low_open, is_high_open = self.chance.random() < 0.3, self.chance.random() < 0.3
        return "@%s:[%s%s %s%s]" % (field, "(" * is_low_open, low, "(" * is_high_open, high), self.where(
            field, lambda value: low <= value <= high and not (is_low_open and value == low or is_high_open and value == high))

    def distances(self, field, origin):
        measure = kilometers if field == "place" else functools.partial(distance, field)
        return {key: measure(origin, fields[field]) for key, fields in self.documents.items() if field in fields}

    def within(self, distances, most, margin):
        """Draws a radius that is farther from every distance than rounding reaches."""
        while True:
            radius = round(self.chance.uniform(0, most), 3)
            if all(abs(radius - each) > margin for each in distances.values()):
                return radius, {key: () for key, each in distances.items() if each < radius}

    def place(self):
        center = self.writes.fields(1)["place"]
        radius, matches = self.within(self.distances("place", center), 300, 0.002)
        unit, size = self.chance.choice([("km", 1), ("m", 0.001), ("mi", 1.60934), ("ft", 0.0003048)])
        return "@place:[%r %r %.6f %s]" % (*center, radius / size, unit), matches

    def vector(self):
        """Adds a parameter. Returns a field, the parameter's name, and the distances."""
        field, name, self.needs_dialect_2 = self.chance.choice(["grid", "direction"]), "v%d" % len(self.vectors), True
        self.vectors[name] = self.writes.fields(1)[field]
        return field, name, self.distances(field, self.vectors[name])

    def vector_range(self):
        field, name, distances = self.vector()
        radius, matches = self.within(distances, 30 if field == "grid" else 1.5, 1e-5)
        return "@%s:[VECTOR_RANGE %r $%s]" % (field, radius, name), matches

    def missing(self):
        self.needs_dialect_2 = True
        return "ismissing(@code)", {key: () for key, fields in self.documents.items() if "code" not in fields}

    def clause(self, depth):
        if depth == 0 or self.chance.random() < 0.2:
            return self.chance.choice([self.text] * 5 + [self.tag, self.number] * 2 + [self.place, self.vector_range, self.missing])()
        form = self.chance.choice(["and", "and", "or", "or", "not", "optional", "weight"])
        texts, parts = zip(*[self.clause(depth - 1) for _ in range({"not": 1, "weight": 1, "or": self.chance.randint(2, 3)}.get(form, 2))])
        texts = ["(%s)" % text for text in texts]
        match form:
            case "and":
                return " ".join(texts), intersection(*parts)
            case "or":
                return " | ".join(texts), union(*parts)
            case "not":
                return "-" + texts[0], {key: () for key in self.documents if key not in parts[0]}
            case "optional":
                return " ~".join(texts), {key: scores + parts[1].get(key, ()) for key, scores in parts[0].items()}
        return texts[0] + "=>{$weight: 0.5}", {key: tuple(score / 2 for score in scores) for key, scores in parts[0].items()}

    def query(self):
        return ("*", dict.fromkeys(self.documents, (1,))) if self.chance.random() < 0.07 else self.clause(self.chance.randint(0, 3))
