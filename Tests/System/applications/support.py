"""Shared by the programs of this folder. The test has started the nodes and says in the environment where they are."""

import contextlib
import os
import signal
import subprocess
import sys
import threading
import time

from ..harness import SLOWDOWN
from ..harness.recipes import examples, section

PORTS = [int(port) for port in os.environ["TEST_PORTS"].split(",")]
DIRECTORY = os.environ["TEST_DIRECTORY"]
SECONDS = float(os.environ["TEST_SECONDS"])  # how long tasks are sent
FAULTS = os.environ["TEST_FAULTS"] == "1"


def settings(application):
    """Runs the example of docs/using/applications.md for the application with these nodes, and returns its names."""
    names = {"__name__": application}
    for title in ("redis-py", application):
        [example] = examples(section("docs/using/applications.md", title, PORTS), "python")
        exec(compile(example, "docs/using/applications.md, " + title, "exec"), names)
    return names


def expect(condition, text):
    if not condition:
        print("FAILED: " + text, flush=True)
        raise SystemExit(1)


def wait_until(condition, seconds, text):
    end = time.monotonic() + seconds * SLOWDOWN
    while not condition():
        expect(time.monotonic() < end, "%s within %g s" % (text, seconds))
        time.sleep(0.05)


class Worker:
    """A process of the application, such as `python -m celery ... worker`. As under a service manager, it is started
    again when it ends."""

    def __init__(self, *command):
        self.command, self.starts, self.stopping = [sys.executable, "-m", *command], 0, False
        self.log = open(os.path.join(DIRECTORY, command[0] + ".log"), "a")
        self.start()
        self.keeper = threading.Thread(target=self.keep, daemon=True)
        self.keeper.start()

    def start(self):
        self.starts += 1
        self.process = subprocess.Popen(self.command, stdout=self.log, stderr=self.log, process_group=0)

    def keep(self):
        while not self.stopping:
            self.process.wait()
            if not self.stopping:
                time.sleep(0.5)
                self.start()

    def kill(self):
        """Ends it and its children at once, as the kernel does when memory runs out."""
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stopping = True
        self.kill()
        self.process.wait()


def executed(number):
    """Tasks call this, so that executions are counted without the help of the nodes."""
    with open(os.path.join(DIRECTORY, "executed"), "a") as file:
        file.write("%d\n" % number)


def executions():
    with contextlib.suppress(FileNotFoundError), open(os.path.join(DIRECTORY, "executed")) as file:
        return [int(line) for line in file]
    return []


def forget_executions():
    with contextlib.suppress(FileNotFoundError):
        os.remove(os.path.join(DIRECTORY, "executed"))


def send_and_collect(name, send, collect, may_lose=False):
    """Sends numbered tasks while the faults go on. `send(number)` returns something by which `collect(it, seconds)`
    gets the task's result, which must be the number's square, or None. Under faults an application may lose a few tasks
    if it takes them from the queue before it notes them elsewhere."""
    sent, begun, longest = [], time.monotonic(), 0.0
    while time.monotonic() - begun < SECONDS:
        before = time.monotonic()
        sent.append(send(len(sent)))
        longest = max(longest, time.monotonic() - before)
        time.sleep(0.02)
    end, lost = time.monotonic() + 60 * SLOWDOWN, []
    for number, task in enumerate(sent):
        result = collect(task, max(0.1, end - time.monotonic()))
        if result is None:
            lost.append(number)
            end = min(end, time.monotonic() + 5)  # those behind it had time enough
        else:
            expect(result == number * number, "%s: task %d returned %r" % (name, number, result))
    every = executions()
    print("measured: %s: %d tasks, %d lost, %d executed again, longest call %.1f s" %
          (name, len(sent), len(lost), len(every) - len(set(every)), longest), flush=True)
    expect(len(sent) > SECONDS, "%s: only %d tasks were sent" % (name, len(sent)))
    expect(not lost or may_lose and FAULTS and len(lost) <= len(sent) / 100, "%s lost the tasks %s" % (name, lost))
    expect(FAULTS or len(every) == len(sent), "%s executed %d tasks, not %d" % (name, len(every), len(sent)))
