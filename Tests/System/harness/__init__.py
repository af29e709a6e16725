"""What all suites, tools and benchmarks share. `site` has a test's directory and processes, `cluster` and `nodes` start servers, and `resp`
is their client."""

import concurrent.futures
import contextlib
import os
import signal
import subprocess
import threading
import time

ROOT = os.path.abspath(os.path.join(__file__, "../../../.."))
SERVER = os.environ.get("SKEIN_SERVER") or os.path.join(ROOT, ".build/release/skein-server")
SIMULATOR = os.environ.get("SKEIN_SIM") or os.path.join(ROOT, ".build/release/skein-sim")
TOOL = os.path.join(os.path.dirname(SERVER), "skein")
PREVIOUS = os.path.join(ROOT, ".build/previous-release/.build/release")  # the programs that `need_previous_release` builds
SLOWDOWN = float(os.environ.get("SKEIN_SLOWDOWN") or 1)  # multiplies the time limits, for a busy machine


class ConnectionLost(Exception):
    """The server closed the connection, or did not answer in time."""


GONE = (OSError, ConnectionLost)


def execute(*command):
    """Replaces this process with the command, which must not inherit the signals that Python ignores."""
    for number in signal.SIGPIPE, signal.SIGXFSZ:
        signal.signal(number, signal.SIG_DFL)
    os.execvp(command[0], command)


def same(got, expected, about=""):
    """For helpers and lambdas. pytest explains a plain `assert` only in test modules."""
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


def run(*command, code=0, env=None, stdin="", seconds=600):
    """Returns the command's output, after checking its exit code."""
    done = subprocess.run([*map(str, command)], input=stdin, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          errors="replace", timeout=seconds * SLOWDOWN, env={**os.environ, **(env or {})})
    assert code is None or done.returncode == code, "%s ended with %d:\n%s" % (command, done.returncode, done.stdout)
    return done.stdout


def background(function, *arguments, **fields):
    """Returns a future. Unlike an executor's thread, this one cannot keep a failed test from ending."""
    future = concurrent.futures.Future()

    def work():
        try:
            future.set_result(function(*arguments, **fields))
        except BaseException as error:
            future.set_exception(error)
    threading.Thread(target=work, daemon=True).start()
    return future


def parallel(function, items, threads=16):
    with concurrent.futures.ThreadPoolExecutor(threads) as pool:
        return list(pool.map(function, items))


@contextlib.contextmanager
def repeating(function, pause=0.01):
    """Calls the function in the background, `pause` seconds apart, while the context is open. Its exception fails the test."""
    done = threading.Event()

    def work():
        while not done.wait(pause):
            function()
    future = background(work)
    try:
        yield
    finally:
        done.set()
        future.result(120 * SLOWDOWN)
