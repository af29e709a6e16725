"""A cluster in which every node can be killed, restarted and removed, whether it has founded it or joined later."""

import os
import random
import time

from .. import nodes
from ..bench.options import as_arguments
from ..resp import call, table
from ..trials import TOOL, run, wait


class Node:
    def __init__(self, cleanup, parent, name, *directives, environment=None):
        self.environment = environment
        self.cleanup, self.parent, self.name, self.directives = cleanup, parent, name, list(directives)
        self.dir, self.port, self.process, self.kills = os.path.join(parent, name), nodes.free_port(), None, 0

    def start(self):
        # As scripts/cluster does: Linux shares a busy processor among sessions, and all nodes together would get one share.
        self.process = nodes.spawn_node(self.cleanup, self.parent, self.name, self.port, *as_arguments(self.directives),
                                        start_new_session=True, env=self.environment)
        return self

    def wait_until_serving(self):
        wait(lambda: self.check() or call(self.port, "DBSIZE")[:1] == b":", self.name + " serves", 60)
        return self

    def check(self):
        assert self.process.poll() is None, "%s has ended by itself" % self.name

    def kill(self):
        self.check()
        self.kills += 1
        self.process.kill()
        self.process.wait()


class Cluster:
    """Begins with `count` nodes. `serving` has those that a load balancer would offer, each with its `kills` so far."""

    def __init__(self, cleanup, parent, *directives, count=3, environment=None):
        self.cleanup, self.dir, self.directives = cleanup, nodes.new_directory("cluster-", parent), directives
        self.nodes, self.serving, self.environment = [], {}, environment
        founders = [self.new_node() for _ in range(count)]
        self.start(founders, "initial-cluster " + ",".join("%s=127.0.0.1:%d" % (node.name, node.port + 10000) for node in founders))

    def new_node(self):
        self.nodes.append(Node(self.cleanup, self.dir, "n%d" % (len(self.nodes) + 1), *self.directives, environment=self.environment))
        return self.nodes[-1]

    def start(self, some, *directives):
        for node in some:
            node.directives += directives
            node.start()
        for node in some:
            self.serving[node.wait_until_serving()] = node.kills

    def add(self, count):
        self.start([self.new_node() for _ in range(count)], "join 127.0.0.1:%d" % self.port)

    def crash(self, node):
        """Kills a node, and brings it back."""
        del self.serving[node]
        node.kill()
        time.sleep(random.uniform(0.1, 1))
        self.start([node])

    @property
    def port(self):
        return next(iter(self.serving)).port

    def tool(self, *words):
        return run(TOOL, *words, "-p", self.port)

    def groups(self):
        return table(self.port, "SKEIN.GROUPS")

    def is_settled(self):
        """Whether the serving nodes are the members, and no replica is to move, split or merge."""
        return ([node["state"] for node in table(self.port, "SKEIN.NODES")] == ["member"] * len(self.serving)
                and all(group["state"] == "settled" and group["health"] == "ok" for group in self.groups())
                and all(step["what"] in ("leader", "notice") for step in table(self.port, "SKEIN.BALANCE")))
