"""Nodes with configuration files of their own, and a cluster in which each can be killed, restarted and removed."""

import base64
import http.client
import os
import random
import time

from . import SERVER, TOOL, nodes, run, wait
from .resp import call, log_in, table


class Node:
    """In `lines`, the node's configuration, {tls}, {redirect}, {tls_redirect} and {http} stand for free ports."""

    def __init__(self, site, name, *lines, defaults=(), environment=None):
        self.site, self.name, self.lines, self.defaults, self.environment = site, name, list(lines), defaults, environment
        self.server, self.process, self.kills, port = SERVER, None, 0, nodes.free_base_port(10)
        self.port, self.tls, self.redirect, self.tls_redirect, self.http, self.peer_port = range(port, port + 6)
        self.dir = site.path("%s-%d" % (name, port))
        self.file = self.dir + ".conf"

    def write(self):
        lines = ["node-name {name}", "port {port}", "cluster-port {peer_port}", "dir {dir}", *self.defaults, *self.lines]
        if threads := os.environ.get("SKEIN_IO_THREADS"):
            lines.insert(0, "io-threads " + threads)
        with open(self.file, "w", encoding="utf-8") as file:
            file.write("".join(line.format(**vars(self)) + "\n" for line in lines))

    def start(self, *arguments, keep_file=False):
        """Starts the node with a new log, without waiting for it."""
        if not keep_file:
            self.write()
        if os.path.exists(self.dir + ".log"):
            os.rename(self.dir + ".log", "%s.%d.log" % (self.dir, time.monotonic_ns()))
        with open(self.dir + ".log", "w") as log:
            # As scripts/cluster does: Linux shares a busy CPU among sessions, and all nodes together would get one share.
            self.process = nodes.spawn(self.site.cleanup, self.server, self.file, *arguments, stdout=log, stderr=log, env=self.environment, start_new_session=True)
        return self

    def refusal(self):
        """What the node prints if it does not start."""
        self.write()
        return run(self.server, self.file, code=1)

    def stop(self):
        self.process.terminate()
        self.process.wait()

    def check(self):
        assert self.process.poll() is None, "%s has ended by itself:\n%s" % (self.name, self.log()[-2000:])

    def kill(self):
        self.check()
        self.kills += 1
        self.process.kill()
        self.process.wait()

    def log(self):
        with open(self.dir + ".log", errors="replace") as file:
            return file.read()

    def logs(self, *texts):
        """Waits for a line with all these texts."""
        wait(lambda: any(all(text in line for text in texts) for line in self.log().splitlines()), "%s logs %s" % (self.name, texts))

    def client(self, *login):
        return log_in(self.port, *login)

    def ready(self, tls=None):
        wait(lambda: log_in(self.tls if tls else self.port, tls=tls)("SKEIN.READY") == b"+OK", self.name + " is ready", 40)
        return self

    def wait_until_serving(self):
        wait(lambda: self.check() or call(self.port, "DBSIZE")[:1] == b":", self.name + " serves", 60)
        return self

    def request(self, method, path, body=None, login=None, tls=None, source="127.0.0.1", **headers):
        """Returns the status and the body of an HTTP request. `login` is a bearer token, or a user and a password. Without
        TLS it comes from the address `source`."""
        if login:
            headers["Authorization"] = "Bearer " + login if isinstance(login, str) else (
                "Basic " + base64.b64encode(":".join(login).encode()).decode())
        connection = (http.client.HTTPSConnection("localhost", self.http, timeout=20, context=tls) if tls
                      else http.client.HTTPConnection("127.0.0.1", self.http, timeout=20, source_address=(source, 0)))
        try:
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            return response.status, response.read()
        finally:
            connection.close()

    def serves_http(self, tls=None):
        wait(lambda: self.request("GET", "/readyz", tls=tls)[0] == 200, self.name + " serves HTTP", 40)


class Cluster:
    """Begins with `count` nodes. `serving` has those that a load balancer would offer, each with its `kills` so far."""

    def __init__(self, site, *directives, count=3, environment=None):
        self.site, self.cleanup, self.directives = site, site.cleanup, directives
        self.nodes, self.serving, self.environment = [], {}, environment
        founders = [self.new_node() for _ in range(count)]
        self.start(founders, "initial-cluster " + ",".join("%s=127.0.0.1:%d" % (node.name, node.peer_port) for node in founders))

    def new_node(self):
        node = Node(self.site, "n%d" % (len(self.nodes) + 1), *self.directives, environment=self.environment)
        # The default, which the documents' commands assume.
        node.peer_port = node.port + 10000
        self.nodes.append(node)
        return node

    def start(self, some, *directives):
        for node in some:
            node.lines += directives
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
