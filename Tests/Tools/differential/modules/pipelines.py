"""Random FT.AGGREGATE commands, from the grammar. Every SORTBY ends with a unique key, so that the result has no ties."""

import collections
import re

from .cases import Case
from .queries import Query
from .schemas import INDEX, PLACES

# `kind` is "number", "text", "place", "list" or "other". A total column has a value in every row. Sorting or grouping by an
# inexact one would depend on rounding.
Column = collections.namedtuple("Column", "kind is_total is_exact", defaults=[True, True])
DATES = "minute hour day month year dayofweek dayofmonth dayofyear monthofyear".split()


class Pipeline:
    def __init__(self, schema, dialect):
        self.schema, self.chance, self.dialect = schema, schema.chance, dialect
        self.words, self.columns, self.unique, self.count = [], {}, ["id"], 0
        self.is_grouped = self.is_sorted = self.is_ordered = False
        for field in schema.fields:
            # Redis 7.4 requires LOAD for the others. It shows a copy of an array as JSON, and groups arrays by their first elements.
            if field.has("SORTABLE") and not field.is_multiple:
                self.columns[field.name] = self.column(field, is_loaded=False)

    def column(self, field, is_loaded):
        kind = {"NUMERIC": "number", "GEO": "place"}.get(field.kind, "text")
        if field.is_boolean and is_loaded and not (self.dialect == 3 and field.has("SORTABLE")):
            kind = "number"
        # Which of `[null]` and a missing value stands for their group is a tie.
        return Column("other" if field.is_multiple or self.dialect == 3 and self.schema.has_nulls and not field.is_total else kind, field.is_total)

    def name(self, prefix="x"):
        self.count += 1
        return "%s%d" % (prefix, self.count)

    def load(self):
        chance = self.chance
        fields = [field for field in self.schema.fields if field.kind != "VECTOR" and chance.random() < (0.7 if field.is_total else 0.35)]
        words = ["@__key"] * (chance.random() < 0.2)
        for field in fields:
            alias = self.name() if field.name != "id" and chance.random() < 0.15 else field.name
            words += ["@" + field.name, *["AS", alias] * (alias != field.name)]
            self.columns[alias] = self.column(field, is_loaded=True)
        words += ["$.extra" if self.schema.is_json else "@extra"] * (chance.random() < 0.2)
        self.words += ["LOAD", len(words), *words] if words else []

    # Expressions. Operators whose precedence has changed in Redis 8.0 get parentheses.

    def property(self, kind, literals):
        names = ["@" + name for name, column in self.columns.items() if column == Column(kind)]
        return self.chance.choice(names if names and self.chance.random() < 0.75 else literals)

    def date(self):
        return "(%s + 86400 * 400)" % self.chance.choice(["@n" if "n" in self.columns else "1700000000", "1709251200"])

    def number(self, depth):
        chance = self.chance
        if depth == 0 or chance.random() < 0.25:
            return self.property("number", ["0", "1", "2", "-3", "0.5", "1e3"])
        number, text = (lambda: self.number(depth - 1)), (lambda: self.text(depth - 1))
        return chance.choice([
            lambda: "%s %s %s" % (number(), chance.choice("+-*"), number()), lambda: "(%s) / %s" % (number(), chance.choice([2, -4, 0.5])),
            lambda: "(floor(%s) %% %s)" % (self.number(0), chance.choice([2, 3, -5])), lambda: "((%s) ^ 2)" % self.number(0),
            lambda: "%s(%s)" % (chance.choice(["abs", "ceil", "floor"]), number()), lambda: "strlen(%s)" % text(),
            lambda: "contains(%s, '%s')" % (text(), chance.choice(["o", "a", "al", "n", ""])), lambda: "(%s)" % self.condition(depth - 1),
            lambda: "%s(%s)" % (chance.choice(DATES), self.date()), lambda: "to_number('%s')" % chance.choice(["12", "-1.5"]),
            lambda: "parsetime(timefmt({0}, '{1}'), '{1}')".format(self.date(), chance.choice(["%FT%TZ", "%d.%m.%Y", "%b %e %Y %H:%M"])),
        ])()

    def text(self, depth):
        chance = self.chance
        if depth == 0 or chance.random() < 0.3:
            return self.property("text", ["'banana'", '"Oslo"', "''", r"'it\'s'"])
        text = lambda: self.text(depth - 1)
        return chance.choice([
            lambda: "%s(%s)" % (chance.choice(["lower", "upper"]), text()), lambda: "substr(%s, %d, %d)" % (text(), chance.randint(-3, 4), chance.randint(-2, 5)),
            lambda: "format('%%s-%%s%%%%', %s, %s)" % (text(), self.number(0)), lambda: "to_str(%s)" % self.number(0),
            lambda: "timefmt(%s%s)" % (self.date(), chance.choice(["", ", '%Y/%j %a'", ", '%H:%M on %A, %d %B'"])),
        ])()

    def compared(self, text):
        """In dialect 3, Redis finds a string of a JSON document unequal to the same string of an expression."""
        return "lower(%s)" % text if self.dialect == 3 else text

    def condition(self, depth):
        chance, sign = self.chance, self.chance.choice(["==", "!=", "<", "<=", ">", ">="])
        forms = [lambda: "%s %s %s" % (self.number(depth), sign, self.number(0)),
                 lambda: "%s %s %s" % (self.compared(self.text(depth)), sign, self.compared(self.text(0))),
                 lambda: "startswith(%s, '%s')" % (self.text(depth), chance.choice(["o", "O", "new", ""])),
                 # In dialect 3, Redis takes every JSON value for false.
                 lambda: self.property("number", ["1"]) + " + 0" * (self.dialect == 3),
                 lambda: chance.choice(["%s == 15", "format('%%s.', %s) == NULL"]) % self.text(0)]
        for name, column in self.columns.items():
            if not column.is_total and column.kind in ("number", "text"):
                test = "@%s %s 2" % (name, sign) if column.kind == "number" else "%s %s 'c'" % (self.compared("@" + name), sign)
                forms.append(lambda name=name, test=test: chance.choice(["(exists(@{0}) && {1})", "(!exists(@{0}))"]).format(name, test))
        if depth > 0:
            forms += [lambda: "(%s %s %s)" % (self.condition(depth - 1), chance.choice(["&&", "||"]), self.condition(depth - 1)),
                      lambda: "(!%s)" % self.condition(depth - 1)] * 2
        return chance.choice(forms)()

    # Steps.

    def apply(self):
        chance = self.chance
        expression, column = chance.choice([lambda: (self.number(2), Column("number")), lambda: (self.text(2), Column("text"))] * 3 + [
            lambda: ("split(%s%s)" % (self.text(0), chance.choice(["", ", ' '", ", ',;', 'a '"])), Column("list")),
            lambda: ("%s(%s)" % (chance.choice(["sqrt", "log", "log2", "exp", "abs"]), chance.choice([self.number(0), "'a'"])), Column("number", is_exact=False)),
            lambda: ("geodistance('%s,%s', %s, %s)" % (*chance.choice(PLACES), *chance.choice(PLACES)), Column("number", is_exact=False)),
            lambda: (chance.choice(["NULL", "lower(1)", "day(-1)", "parsetime('x', '%Y')"]), Column("other")),
        ])()
        name = self.name()
        self.words += ["APPLY", expression, "AS", name]
        # Redis cannot sort by a mere copy of a property.
        self.columns[name] = Column("other") if re.fullmatch(r"@\w+", expression) else column

    def filter(self):
        self.words += ["FILTER", self.condition(2)]

    def keys(self, kinds):
        """The columns, and the attributes that a step loads by naming them."""
        known = dict(self.columns)
        if not self.is_grouped:
            known = {field.name: self.column(field, is_loaded=True) for field in self.schema.fields if field.kind != "VECTOR"} | known
        return {name: column for name, column in known.items() if column.kind in kinds and column.is_exact}

    def reducer(self):
        """Redis 8.0 has changed what the numeric reducers make of missing values."""
        chance, values = self.chance, self.keys(["number", "text"])
        numbers = [name for name, column in values.items() if column == Column("number")]
        forms = [(["COUNT", 0], Column("number"))]
        if values:
            value = "@" + chance.choice(list(values))
            forms += [(["COUNT_DISTINCT", 1, value], Column("number")), (["TOLIST", 1, value], Column("other"))]
            if not self.is_grouped:
                forms.append((["FIRST_VALUE", 4, value, "BY", "@id", chance.choice(["ASC", "DESC"])], Column("other")))
        if numbers:
            number = "@" + chance.choice(numbers)
            forms += [([chance.choice(["MIN", "MAX"]), 1, number], Column("number")), (["QUANTILE", 2, number, chance.choice([0, 0.5, 0.9, 1])], Column("number"))]
            forms += [([chance.choice(["SUM", "AVG", "STDDEV"]), 1, number], Column("number", is_exact=False))] * 2
        return chance.choice(forms)

    def group(self):
        chance, known = self.chance, self.keys(["number", "text", "place", "list"])
        keys = chance.sample(list(known), min(len(known), chance.choice([0, 1, 1, 1, 2])))
        self.words += ["GROUPBY", len(keys), *["@" + key for key in keys]]
        columns = {key: known[key] if known[key].is_total and known[key].kind != "list" else Column("other") for key in keys}
        for _ in range(chance.randint(0 if keys else 1, 3)):
            words, column = self.reducer()
            name = self.name("unordered" if words[0] == "TOLIST" else "x")
            self.words += ["REDUCE", *words, "AS", name]
            columns[name] = column
        self.columns, self.unique, self.is_grouped, self.is_sorted, self.is_ordered = columns, keys, True, False, False

    def sort(self):
        chance, known = self.chance, self.keys(["number", "text", "place"])
        keys = list(dict.fromkeys(chance.sample(list(known), min(len(known), chance.randint(0, 2))) + self.unique))
        if self.is_sorted or not keys:
            return self.limit()
        words = [word for key in keys for word in ["@" + key, *chance.choice([[], ["ASC"], ["DESC"]])]]
        self.words += ["SORTBY", len(words), *words, *["MAX", chance.randint(1, 30)] * (chance.random() < 0.4)]
        self.is_sorted = self.is_ordered = True

    def limit(self):
        self.words += ["LIMIT", self.chance.randint(0, 3), self.chance.randint(1, 30)] * self.is_sorted


def aggregation(schema):
    chance, query = schema.chance, Query(schema)
    (text, _), pipeline = query.whole(0.5), Pipeline(schema, query.dialect)
    if chance.random() < 0.05:
        return Case(["FT.AGGREGATE", INDEX, text, *query.options(), "LOAD", "*"], "any")
    if chance.random() < 0.8:
        pipeline.load()
    for _ in range(chance.randint(0, 5)):
        chance.choice([pipeline.apply] * 3 + [pipeline.filter, pipeline.group, pipeline.group, pipeline.sort, pipeline.sort, pipeline.limit])()
    order, rest = "exact" if pipeline.is_ordered else "any", []
    if not pipeline.is_sorted and "FILTER" not in pipeline.words and chance.random() < 0.15:
        order, rest = "count", ["LIMIT", chance.randint(0, 3), chance.randint(1, 9)]
    rest += ["WITHCURSOR", "COUNT", chance.randint(1, 12)] * (chance.random() < 0.1)
    return Case(["FT.AGGREGATE", INDEX, text, *query.options(), *pipeline.words, *rest], order)
