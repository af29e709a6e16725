"""Clusters that begin with three nodes, and grow."""

import argparse
import contextlib
import time

from Tests.System.harness.nodes import Skein, as_arguments, free_base_port, free_port, spawn_node
from Tests.System.harness.resp import call, table
from ..loading import wait
from ..timed import TimedContender

PLANNING_SECONDS = 2


class GrowingCluster(TimedContender):
    """It has default settings, apart from `directives` and those of the options. With `redirects` it also serves clients in cluster mode."""

    def __init__(self, cleanup: contextlib.ExitStack, options: argparse.Namespace, *directives: str, redirects: bool = False) -> None:
        self.cleanup, self.redirect_port = cleanup, free_base_port(3) if redirects else None
        own = ["redirect-port %d" % self.redirect_port, "redirect-to replicas"] if self.redirect_port else []
        nodes = Skein(3, *as_arguments([*directives, *own, *options.directive]), parent=options.dir)
        cleanup.callback(nodes.stop)
        super().__init__("3 nodes", nodes, list(nodes.ports), nodes.pids())

    def grow(self, size: int) -> None:
        """Returns when all nodes have had the time to plan with the new ones. These need not hold anything."""
        for number in range(len(self.ports) + 1, size + 1):
            self.ports.append(free_port())
            redirect = ["--redirect-port", str(free_port())] if self.redirect_port else []
            self.pids.append(spawn_node(self.cleanup, self.server.dir, "n%d" % number, self.ports[-1], "--join", "127.0.0.1:%d" % self.port,
                                        *self.server.directives, *redirect, start_new_session=True).pid)
        self.name = "%d nodes" % size
        wait(lambda: len(table(self.port, "SKEIN.NODES")) == size and all(map(is_serving, self.ports)), "the new nodes do not join", 60)
        wait(lambda: all(map(hears_all, self.ports)), "the nodes do not connect to each other", 60)
        time.sleep(PLANNING_SECONDS)

    def layout(self) -> list[tuple[str, str]]:
        """The nodes and the state of each group."""
        return [(group["nodes"], group["state"]) for group in table(self.port, "SKEIN.GROUPS")]


def is_serving(port: int) -> bool:
    try:
        return call(port, "DBSIZE").startswith(b":")
    except OSError:
        return False


def hears_all(port: int) -> bool:
    return all(line["heard"] == "1" for line in table(port, "SKEIN.STATUS") if line["kind"] == "member")


def machine_ticks() -> tuple[int, int]:
    """How long all processors together have been idle, and have existed."""
    with open("/proc/stat") as file:
        ticks = [int(word) for word in file.readline().split()[1:9]]
    return ticks[3] + ticks[4], sum(ticks)


def busy_share(since: tuple[int, int]) -> float:
    """The share of all processors that has been in use since these `machine_ticks`."""
    idle, total = (now - then for now, then in zip(machine_ticks(), since))
    return 1 - idle / total
