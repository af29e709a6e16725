"""The linters that apply only to files added after version 0.2: swift-format's default rules, shellcheck and mypy.

Older files keep the rules under which they were written, also when they are moved. Checks the repository that contains the
current directory. An optional argument names another commit to compare with.
"""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

from Tests.System.harness import ROOT
from .check import GENERATED

BASELINE = "d6e43677"  # version 0.2
TESTS = "Tests/System/"  # Python tests need no type annotations
SHELL = re.compile(rb"#! ?\S*/(?:env +)?(?:ba|da)?sh\b")
TOOLS = Path(sys.executable).parent  # of the virtual environment that `need_linters` makes


def output(*command: str) -> str:
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout


def new_files(baseline: str) -> list[str]:
    """The files that were added after this commit, whether they are committed or not."""
    if subprocess.run(["git", "cat-file", "-e", baseline + "^{commit}"], stderr=subprocess.DEVNULL).returncode:
        raise SystemExit("lint: cannot tell new files from old ones, because this clone lacks commit %s. "
                         "If it is a shallow clone, run `git fetch --unshallow`." % baseline)
    added = output("git", "diff", "-z", "--name-only", "--find-renames", "--diff-filter=A", baseline, "--")
    untracked = output("git", "ls-files", "-z", "--others", "--exclude-standard")
    return sorted(path for path in (added + untracked).split("\0") if Path(path).is_file())


def is_shell_script(path: str) -> bool:
    with open(path, "rb") as file:
        return path.endswith(".sh") or SHELL.match(file.readline(100)) is not None


def swift_configuration() -> str:
    """`.swift-format` plus the default rules. A configuration that lists any rules turns off all the others."""
    configuration = json.loads(Path(ROOT, ".swift-format").read_text())
    defaults = json.loads(output("swift", "format", "dump-configuration"))["rules"]
    configuration["rules"] |= {rule: True for rule, is_on in defaults.items() if is_on}
    return json.dumps(configuration)


def main() -> int:
    os.chdir(output("git", "rev-parse", "--show-toplevel").strip())
    paths = new_files(sys.argv[1] if len(sys.argv) > 1 else BASELINE)
    linters: list[tuple[list[str], list[str]]] = [
        (["swift", "format", "lint", "--strict", "--parallel", "--configuration", swift_configuration()],
         [path for path in paths if path.endswith(".swift") and not path.endswith(GENERATED)]),
        ([str(TOOLS / "shellcheck"), "--external-sources", "--source-path=SCRIPTDIR", "--format=gcc"],
         [path for path in paths if is_shell_script(path)]),
        ([str(TOOLS / "mypy"), "--config-file", ROOT + "/Tests/pyproject.toml"],
         [path for path in paths if path.endswith(".py") and not path.startswith(TESTS)]),
    ]
    failures = [subprocess.run(command + files).returncode != 0 for command, files in linters if files]
    return int(any(failures))
