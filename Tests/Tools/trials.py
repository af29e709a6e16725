"""Named trials on real processes, and their runner: for `scripts/test security` and `scripts/test migration`."""

import argparse
import concurrent.futures
import contextlib
import fnmatch
import os
import shutil
import subprocess
import threading
import time
import traceback

from . import SLOWDOWN, SERVER, nodes, slow_tests
from .resp import ConnectionLost

TOOL = os.path.join(os.path.dirname(SERVER), "skein")
TRIALS = {}
GONE = (OSError, ConnectionLost)


def trial(function):
    """Registers a function that takes a `Site`, and may return a note for the report."""
    TRIALS["%s.%s" % (function.__module__.rsplit(".", 1)[1], function.__name__)] = function
    return function


def same(got, expected, about=""):
    assert got == expected, "%s: expected %.600r, got %.600r" % (about, expected, got)


def wait(condition, what, seconds=20):
    """Returns the condition's first true value. A connection that fails counts as false."""
    deadline = time.monotonic() + seconds * SLOWDOWN
    while True:
        try:
            if value := condition():
                return value
        except GONE:
            pass
        assert time.monotonic() < deadline, "waited in vain until " + what
        time.sleep(0.03)


def run(*command, code=0, env=None, stdin=""):
    """Returns the command's output, after checking its exit code."""
    done = subprocess.run([*map(str, command)], input=stdin, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          errors="replace", timeout=600 * SLOWDOWN, env={**os.environ, **(env or {})})
    assert code is None or done.returncode == code, "%s ended with %d:\n%s" % (command, done.returncode, done.stdout)
    return done.stdout


def current():
    """The name of the trial that this thread runs."""
    return threading.current_thread().name


class NotApplicable(Exception):
    """Skips a trial that this machine cannot run."""


def report_skip(name, reason):
    """Prints the line by which scripts/test counts a skipped test."""
    print('➜ Test %s skipped: "not applicable: %s"\n' % (name, reason), end="", flush=True)


def run_trial(name, site):
    threading.current_thread().name = name
    started, directory = time.monotonic(), nodes.new_directory("skein-trial-", None)
    try:
        with contextlib.ExitStack() as cleanup:
            note = TRIALS[name](site(directory, cleanup))
    except NotApplicable as reason:
        shutil.rmtree(directory)
        report_skip(name, reason)
        return True
    except (Exception, SystemExit) as error:
        # The summary of scripts/test repeats only the first line, and that may be all that a CI service keeps.
        places = ["%s:%d" % (os.path.basename(frame.filename), frame.lineno)
                  for frame in traceback.extract_tb(error.__traceback__) if frame.filename != __file__]
        print("FAILED: %s at %s: %.300r; the logs are in %s\n%s" % (
            name, ", ".join(places[:3]), error, directory, traceback.format_exc()), flush=True)
        return False
    shutil.rmtree(directory)
    # With its newline in one write: scripts/test counts these lines, and other trials print at the same time.
    print("✔ Test %s passed after %.1f s%s\n" % (name, time.monotonic() - started, ": " + note if note else ""), end="", flush=True)
    return True


def main(tool, description, site, jobs, parents=(), default=("*",), alone=()):
    """Runs the trials that the command line selects. `site` makes a trial's argument from a directory and an `ExitStack`.
    `parents` are parsers of the tool's own options. `default` has the patterns for a command line without any; trials start in the
    order of their patterns. Those named in `alone` run at the end, one at a time."""
    parser = argparse.ArgumentParser(prog="scripts/test " + tool, description=description, parents=parents)
    parser.add_argument("patterns", nargs="*", metavar="PATTERN", help="only these trials, such as '%s.*'" % min(TRIALS, default="module").split(".")[0])
    parser.add_argument("--jobs", type=int, default=jobs, metavar="N", help="trials at a time (%d)" % jobs)
    parser.add_argument("--list", action="store_true", help="print the trials' names")
    options = parser.parse_args()
    names = list(dict.fromkeys(name for pattern in options.patterns or default for name in fnmatch.filter(TRIALS, pattern)))
    if os.environ.get("SKEIN_SHORT") == "1" and not options.patterns:
        for pattern in slow_tests().get(tool, ()):
            assert fnmatch.filter(TRIALS, pattern), "Tests/slow.txt: no trial matches " + pattern
            names = [name for name in names if not fnmatch.fnmatch(name, pattern)]
    if options.list or not names:
        print("\n".join(names or TRIALS))
        return 0 if names else 2
    with concurrent.futures.ThreadPoolExecutor(options.jobs) as pool:
        results = list(pool.map(lambda name: run_trial(name, site), [name for name in names if name not in alone]))
    results += [run_trial(name, site) for name in names if name in alone]
    return 0 if all(results) else 1
