"""Skein's test tools. `__main__` lists them; `nodes` starts servers for all of them, and `resp` is their client."""

import os
import signal

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
SERVER = os.environ.get("SKEIN_SERVER") or os.path.join(ROOT, ".build/release/skein-server")
SLOWDOWN = float(os.environ.get("SKEIN_SLOWDOWN") or 1)  # multiplies the time limits, for a busy machine


def slow_tests():
    """What the short form leaves out of each part."""
    tests = {}
    with open(os.path.join(ROOT, "Tests/slow.txt")) as file:
        for part, _, name in (line.strip().partition(" ") for line in file if not line.startswith("#")):
            if name:
                tests.setdefault(part, []).append(name)
    return tests


def execute(*command):
    """Replaces this process with the command, which must not inherit the signals that Python ignores."""
    for number in signal.SIGPIPE, signal.SIGXFSZ:
        signal.signal(number, signal.SIG_DFL)
    os.execvp(command[0], command)
