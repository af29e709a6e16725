"""Tests/Tools/lint.py, on repositories of a few files."""

import sys

import pytest

from ..harness import run

# Files that pass the rules for older files but not those for new ones, each with the linter's complaint and a corrected text.
VIOLATIONS = {
    "Sources/A.swift": ("let a = 1, b = 2\n", "OneVariableDeclarationPerLine", "let a = 1\n"),
    "Tests/Unit/ATests.swift": ("let a: Array<Int> = []\n", "UseShorthandTypeNames", "@Test func `GET reads a_key`() {}\n"),
    "scripts/tool": ("#!/bin/sh\nls $1\n", "SC2086", '#!/bin/sh\nls "$1"\n'),
    "scripts/part.sh": ("# shellcheck shell=sh\ncd a\n", "SC2164", "# shellcheck shell=sh\ncd a || exit\n"),
    "Tests/Tools/untyped.py": ("def one():\n    return 1\n", "no-untyped-def", "def one() -> int:\n    return 1\n"),
    "Tests/Benchmarks/mistyped.py": ("one: str = 1\n", "[assignment]", "one: int = 1\n"),
}


def commit(repository, files):
    for path, text in files.items():
        (repository / path).parent.mkdir(parents=True, exist_ok=True)
        (repository / path).write_text(text)
    run("git", "-C", repository, "add", "--all")
    run("git", "-C", repository, "-c", "user.name=test", "-c", "user.email=test@example.com", "commit", "--allow-empty", "--message", "test")
    return run("git", "-C", repository, "rev-parse", "HEAD").strip()


def lint(repository, baseline, code):
    return run("env", "--chdir", repository, sys.executable, "-m", "Tests.Tools", "lint", baseline, code=code)


@pytest.fixture
def repository(tmp_path):
    run("git", "init", tmp_path / "repository")
    (tmp_path / "repository/.gitignore").write_text(".build\n")
    return tmp_path / "repository"


@pytest.mark.parametrize("path", VIOLATIONS)
def test_lint_refuses_only_new_files(repository, path):
    faulty, complaint, corrected = VIOLATIONS[path]
    before, after = commit(repository, {}), commit(repository, {path: faulty})
    assert complaint in lint(repository, before, code=1)
    lint(repository, after, code=0)
    commit(repository, {path: corrected})
    lint(repository, before, code=0)


def test_lint_of_moved_and_uncommitted_files(repository):
    faulty, complaint, _ = VIOLATIONS["Sources/A.swift"]
    baseline = commit(repository, {"A.swift": faulty})
    run("git", "-C", repository, "mv", "A.swift", "Moved.swift")
    commit(repository, {"Tests/System/test_new.py": "def test_new():\n    pass\n"})
    lint(repository, baseline, code=0)
    (repository / "New.swift").write_text(faulty)
    assert complaint in lint(repository, baseline, code=1)


def test_lint_in_a_shallow_clone(repository, tmp_path):
    baseline = commit(repository, {})
    commit(repository, {})
    run("git", "clone", "--depth", 1, repository.as_uri(), tmp_path / "shallow")
    assert "git fetch --unshallow" in lint(tmp_path / "shallow", baseline, code=1)
