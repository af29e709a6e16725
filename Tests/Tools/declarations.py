"""Finds the types, extensions and stored properties in Swift source. It matches brackets instead of parsing, which is
enough for code that swift-format has formatted."""

import collections
import re

Declaration = collections.namedtuple("Declaration", "name is_extension stored_properties")

COMMENT_OR_STRING = re.compile(r'//[^\n]*|/\*.*?\*/|(#+)".*?"\1|""".*?"""'
                               r'|"(?:\\\((?:[^()\n]|\([^()\n]*\))*\)|\\.|[^"\\\n])*"', re.S)
TYPE = re.compile(r"\b(struct|class|actor|enum|extension) (?!func |var |let |subscript\b)([\w.]+)[^{]*\{(\d+)\}")
# Up to the end of the line, and through the continuation lines of a list or an initial value.
PROPERTY = re.compile(r"^([^\n{=]*?)\b(?:var|let) ((?:[,=:]\s*\n|\n\s*(?=\{)|[^\n])*)", re.M)


def outline(code):
    """Returns the code without the contents of its brackets, and those contents. `{3}` stands for the fourth."""
    text, bodies, depth, start = "", [], 0, 0
    for bracket in re.finditer(r"[][(){}]", code):
        opens = bracket[0] in "([{"
        depth += 1 if opens else -1
        if opens and depth == 1:
            text, start = text + code[start:bracket.end()], bracket.end()
        elif not opens and depth == 0:
            text += str(len(bodies))
            bodies.append(code[start:bracket.start()])
            start = bracket.start()
    return text + code[start:], bodies


def count_stored_properties(body):
    text, bodies = outline(body)
    count = 0
    for modifiers, bindings in PROPERTY.findall(text):
        accessors = re.match(r"[^={]*\{(\d+)\}", bindings)
        is_computed = accessors and not re.match(r"\s*(willSet|didSet)\b", bodies[int(accessors[1])])
        if not is_computed and not re.search(r"\b(static|class)\b", modifiers):
            # `var a, b: Int` declares two, but the commas between generic arguments declare nothing.
            count += 1 + re.sub(r"(?<=\w)<[^=]*>", "", bindings).count(",")
    return count


def declarations(source, prefix=""):
    """Yields each type and extension. A nested type has its qualified name; types inside functions are left out."""
    text, bodies = outline(COMMENT_OR_STRING.sub(lambda found: "" if found[0][0] == "/" else "literal", source))
    for keyword, name, index in TYPE.findall(text):
        body = bodies[int(index)]
        yield Declaration(prefix + name, keyword == "extension", count_stored_properties(body))
        yield from declarations(body, prefix + name + ".")
