"""Applications that keep their tasks, caches and locks in Redis (docs/using/applications.md). Each with_NAME.py is a program that uses one."""

import os
import random
import signal
import subprocess
import sys
import time

import pytest

from ..harness import ROOT, SLOWDOWN, repeating
from ..harness.marks import long, slow
from ..harness.nodes import Redis, free_port, wait_until_answering

PROGRAMS = sorted(name[5:-3] for name in os.listdir(os.path.dirname(__file__)) if name.startswith("with_"))
UNDER_FAULTS = ["celery", "dramatiq", "huey", "arq", "rq", "bullmq", "locks"]


def fail_a_node(nodes):
    leader = nodes.leader() or nodes.count
    node = random.choice([leader, leader, leader % nodes.count + 1])
    name = "leader" if node == leader else "follower"
    if random.random() < 0.6:
        nodes.kill(node)
        time.sleep(random.uniform(0.2, 2))
        nodes.start_node(node)
        return "killed the " + name
    nodes.send_signal(node, signal.SIGSTOP)
    time.sleep(random.uniform(1, 5))
    nodes.send_signal(node, signal.SIGCONT)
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


def run_program(site, program, ports, has_faults=False):
    seconds = 60 if has_faults else 1
    environment = dict(os.environ, TEST_DIRECTORY=site.dir, TEST_PORTS=",".join(map(str, ports)), TEST_FAULTS=str(int(has_faults)),
                       TEST_SECONDS=str(seconds), PYTHONPATH=ROOT)
    if program == "arq":  # it needs an older redis-py than the others
        environment["PYTHONPATH"] += os.pathsep + os.path.join(sys.prefix, "arq")
    # Its workers import the same module, and so call its tasks by the same names. They end with its session.
    process = subprocess.Popen([sys.executable, "-c", "import %s.with_%s as it; it.main()" % (__package__, program)],
                               env=environment, cwd=site.dir, start_new_session=True)
    site.cleanup.callback(subprocess.run, ["pkill", "-KILL", "-s", str(process.pid)])
    assert process.wait(seconds + 120 * SLOWDOWN) == 0


@pytest.mark.parametrize("program", PROGRAMS)
@pytest.mark.parametrize("count, groups", [(3, 1), pytest.param(5, 16, marks=slow)])
def test_features(site, program, count, groups):
    run_program(site, program, site.skein(count, "initial-groups %d" % groups).ports)


@long
@pytest.mark.parametrize("program", UNDER_FAULTS)
def test_tasks_while_nodes_die_and_hang(site, pytestconfig, program):
    is_redis = pytestconfig.option.self_test
    nodes = WatchedRedis() if is_redis else site.skein(3)
    if is_redis:
        site.cleanup.callback(nodes.stop)
    with repeating(lambda: print(nodes.fail() if is_redis else fail_a_node(nodes)), pause=3.5):
        run_program(site, program, nodes.ports, has_faults=True)
