"""Finds comments in Swift source that have fallen behind the code: they describe a parameter that the declaration lacks, or
name something that no longer exists. Also finds docstrings that cannot be read on their own."""

import re

COMMENT_OR_STRING = re.compile(r'//[^\n]*|/\*.*?\*/|(#+)".*?"\1|""".*?"""'
                               r'|"(?:\\\((?:[^()\n]|\((?:[^()\n]|\([^()\n]*\))*\))*\)|\\.|[^"\\\n])*"', re.S)

# A docstring, and the declaration after it: up to its body, an empty line or the next comment.
DOCUMENTED = re.compile(r"((?:^ *///.*\n)+)(?=((?:(?! *//).+\n)*))", re.M)
PARAMETER = re.compile(r"^ */// - Parameter (\w+):|^ */// - Parameters:\n((?: *///  .*\n)+)", re.M)
# `name`, `Type.name` or `name(label:)`. Other text in backticks may be a command, a directive or a formula.
QUOTED_NAME = re.compile(r"`(\.?[A-Za-z]\w*(?:\.[A-Za-z]\w*)*(?:\((?:\w+:)*\))?)`")
# A docstring, and the text of its first line.
DOCSTRING = re.compile(r"^ */// *(.*)\n(?: *///.*\n)*", re.M)
# Words that make a docstring depend on the declaration above it.
VAGUE_OPENING = re.compile(r"(?:That|Those|The same)\b")


def comments(source):
    """Yields the offset and the text of each comment."""
    return ((found.start(), found[0]) for found in COMMENT_OR_STRING.finditer(source) if found[0][0] == "/")


def words_of_code(source):
    """The words outside of comments."""
    return set(re.findall(r"\w+", COMMENT_OR_STRING.sub(lambda found: "" if found[0][0] == "/" else found[0], source)))


def parameter_names(declaration):
    """The labels and names in the first parameter list."""
    declaration = re.sub(r"@\w+\([^()]*\)|\(set\)", "", COMMENT_OR_STRING.sub("", declaration))
    depth = 0
    for bracket in re.finditer(r"[()]", declaration):
        depth += 1 if bracket[0] == "(" else -1
        if depth == 0:
            return {name for names in re.findall(r"[(,]\s*([\w`]+(?: [\w`]+)?):", declaration[:bracket.end()])
                    for name in names.replace("`", "").split()}
    return set()


def unknown_parameters(source):
    """Yields the offset and the name of each documented parameter that its declaration does not have."""
    for found in DOCUMENTED.finditer(source):
        for single, several in PARAMETER.findall(found[1]):
            for name in [single] if single else re.findall(r"^ *///   - (\w+):", several, re.M):
                if name not in parameter_names(found[2]):
                    yield found.start(), name


def vague_openings(source):
    """Yields the offset and the first words of each docstring that refers to its neighbour instead of naming its subject."""
    for found in DOCSTRING.finditer(source):
        if opening := VAGUE_OPENING.match(found[1]):
            yield found.start(), opening[0]


def unknown_names(text, known):
    """The names in backticks that are not among the `known` words. Only camel case is surely a name from the code."""
    return [word for name in QUOTED_NAME.findall(text) for word in re.findall(r"\w+", name)
            if re.search(r"[a-z][A-Z]", word) and word not in known]
