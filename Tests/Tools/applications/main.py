"""Runs applications that keep their tasks, caches and locks in Redis with a cluster of three nodes (docs/applications.md):
  scripts/test applications --                   all of them, in about a minute
  scripts/test applications celery huey          some of them
  scripts/test applications --faults             sends tasks for a minute while nodes are killed and hang
  scripts/test applications --faults --redis     the same with redis-server and a Sentinel, to compare
"""

import argparse
import contextlib
import os
import random
import signal
import subprocess
import sys
import tempfile
import threading
import time

from .. import SLOWDOWN, ROOT
from ..nodes import Redis, Skein, free_port, wait_until_answering

TOGETHER = 3  # that many programs run at a time
UNDER_FAULTS = ["celery", "dramatiq", "huey", "arq", "rq", "bullmq", "locks"]


class Nodes(Skein):
    """Nodes of which one fails every few seconds."""

    def __init__(self, options):
        super().__init__(options.nodes, "--initial-groups", str(options.groups), base=options.base_port)

    def fail(self):
        leader = self.leader() or self.count
        node = random.choice([leader, leader, leader % self.count + 1])
        name = "leader" if node == leader else "follower"
        if random.random() < 0.6:
            self.kill(node)
            time.sleep(random.uniform(0.2, 2))
            self.start_node(node)
            return "killed the " + name
        self.send_signal(node, signal.SIGSTOP)
        time.sleep(random.uniform(1, 5))
        self.send_signal(node, signal.SIGCONT)
        return "stopped the %s for some seconds" % name


class WatchedRedis(Redis):
    """A redis-server that syncs every write, and a Sentinel that watches it."""

    def __init__(self):
        super().__init__("--appendonly", "yes", "--appendfsync", "always")
        self.sentinel = free_port()
        path = os.path.join(self.dir, "sentinel.conf")
        with open(path, "w", encoding="utf-8") as file:
            file.write("port %d\nsentinel monitor mymaster 127.0.0.1 %d 1\n" % (self.sentinel, self.port) +
                       "sentinel down-after-milliseconds mymaster 60000\n")
        self.watcher = subprocess.Popen(["redis-server", path, "--sentinel"], stdout=subprocess.DEVNULL)
        wait_until_answering(self.sentinel)
        self.ports = [self.sentinel] * 3

    def fail(self):
        arguments = self.process.args
        self.process.kill()
        self.process.wait()
        time.sleep(random.uniform(0.2, 2))
        self.process = subprocess.Popen(arguments, stdout=subprocess.DEVNULL)
        wait_until_answering(self.port)
        return "killed redis-server"

    def stop(self):
        self.watcher.terminate()
        self.watcher.wait()
        super().stop()


def fail_often(nodes, done):
    counts = {}
    while not done.wait(random.uniform(2, 5)):
        what = nodes.fail()
        counts[what] = counts.get(what, 0) + 1
    print("measured: " + ", ".join("%s %d times" % each for each in sorted(counts.items())), flush=True)


def end_session(process):
    """Kills it and all that it has started: the applications' workers."""
    subprocess.run(["pkill", "-KILL", "-s", str(process.pid)], check=False)


def run(program, nodes, options, directory, failures):
    """Runs one program with a directory of its own, and prints what it says."""
    own = os.path.join(directory, program)
    os.mkdir(own)
    environment = dict(os.environ, TRIAL_DIRECTORY=own,
                       TRIAL_PORTS=",".join(map(str, nodes.ports)), TRIAL_FAULTS=str(int(options.faults)),
                       TRIAL_SECONDS=str(options.seconds), PYTHONPATH=ROOT)
    if program == "arq":  # it needs an older redis-py than the others
        environment["PYTHONPATH"] += os.pathsep + os.path.join(sys.prefix, "arq")
    begun = time.monotonic()
    # Its workers import the same module, and so call its tasks by the same names.
    process = subprocess.Popen([sys.executable, "-c", "import %s.with_%s as it; it.main()" % (__package__, program)],
                               env=environment, cwd=own, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                               start_new_session=True)
    with contextlib.ExitStack() as cleanup:
        cleanup.callback(end_session, process)
        try:
            output, _ = process.communicate(timeout=options.seconds + 120 * SLOWDOWN)
        except subprocess.TimeoutExpired:
            end_session(process)
            output = "%s%s does not end\n" % (process.communicate()[0], program)
    print("%s%s: %.0f s" % (output, program, time.monotonic() - begun), flush=True)
    if process.returncode != 0:
        failures.append(program)
        for name in os.listdir(own):
            if name.endswith(".log"):
                with open(os.path.join(own, name), encoding="utf-8") as file:
                    print("".join(file.readlines()[-40:]), flush=True)


def main():
    every = sorted(name[5:-3] for name in os.listdir(os.path.dirname(__file__)) if name.startswith("with_"))
    parser = argparse.ArgumentParser(prog="scripts/test applications", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("programs", nargs="*", metavar="PROGRAM", help=", ".join(every))
    parser.add_argument("--faults", action="store_true")
    parser.add_argument("--redis", action="store_true")
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--groups", type=int, default=1)
    parser.add_argument("--seconds", type=float, help="how long tasks are sent (1; with faults 60)")
    parser.add_argument("--base-port", type=int, help="first of the nodes' ports (any free ones)")
    options = parser.parse_args()
    options.seconds = options.seconds or (60 if options.faults else 1)
    if options.redis:
        every.remove("kombu")  # it uses no Sentinel
    programs = options.programs or (UNDER_FAULTS if options.faults else every)

    failures, done = [], threading.Event()
    with contextlib.ExitStack() as cleanup:
        directory = cleanup.enter_context(tempfile.TemporaryDirectory(prefix="skein-applications-"))
        nodes = WatchedRedis() if options.redis else Nodes(options)
        cleanup.callback(nodes.stop)
        if options.faults:
            trouble = threading.Thread(target=fail_often, args=(nodes, done))
            trouble.start()
            cleanup.callback(trouble.join)
            cleanup.callback(done.set)
        waiting = list(programs)

        def work():
            while waiting:
                run(waiting.pop(0), nodes, options, directory, failures)

        threads = [threading.Thread(target=work) for _ in range(TOGETHER)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
    if failures:
        raise SystemExit("FAILED: " + ", ".join(failures))
