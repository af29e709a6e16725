"""What has happened in a run, and the threads that report to it."""

import collections
import threading
import time
import traceback

from Tests.System.harness import GONE, SLOWDOWN

TIMEOUT = 300 * SLOWDOWN  # seconds. Anything shorter is an outage or a busy machine, and no failure.
SHOWN_MAX = 20  # failures of each kind


class Journal:
    def __init__(self):
        self.began, self.lock, self.ending = time.monotonic(), threading.RLock(), threading.Event()
        self.counts, self.failures = collections.Counter(), collections.Counter()

    def seconds(self):
        return time.monotonic() - self.began

    def say(self, text):
        with self.lock:
            print("%s %5.1f min  %s" % (time.strftime("%H:%M:%S"), self.seconds() / 60, text), flush=True)

    def count(self, name, amount=1):
        with self.lock:
            self.counts[name] += amount

    def fail(self, kind, text):
        """Records a failure. The run goes on, because what follows may explain it."""
        with self.lock:
            self.failures[kind] += 1
            if self.failures[kind] <= SHOWN_MAX:
                self.say("FAILED: %s: %s" % (kind, text))

    def attempt(self, function, *arguments):
        try:
            function(*arguments)
        except (Exception, SystemExit):
            self.fail("incomplete step", traceback.format_exc())

    def repeat(self, function, pause, until=None):
        """Starts a thread that calls the function, `pause` seconds apart, until the run ends or the event `until` is set."""
        def work():
            while not (until or self.ending).wait(pause):
                self.attempt(function)
        thread = threading.Thread(target=work, daemon=True)
        thread.start()
        return thread


def eventually(condition, what):
    """Like `harness.wait`, but it polls seldom, and tells the last error."""
    deadline, error = time.monotonic() + TIMEOUT, None
    while time.monotonic() < deadline:
        try:
            if value := condition():
                return value
        except GONE as caught:
            error = caught
        time.sleep(0.5)
    raise AssertionError("waited in vain until %s; the last error: %r" % (what, error))
