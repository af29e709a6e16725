"""PHP's web server with the two session handlers of phpredis, configured as in docs/using/applications.md."""

import contextlib
import http.client
import os

import pytest

from ..deployment.test_haproxy import Proxy
from ..harness import SLOWDOWN, repeating, wait
from ..harness.marks import slow
from ..harness.nodes import free_base_port, free_port
from ..harness.recipes import await_progress, examples, fail_each_node, section
from ..harness.site import Background


class Visitor:
    """A browser with a session cookie. The session must count every successful visit, and may count those that failed."""

    def __init__(self, port):
        self.port, self.session, self.count, self.uncertain, self.successes, self.errors = port, "", 0, 0, 0, []

    def visit(self):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=120 * SLOWDOWN)) as connection:
            connection.request("GET", "/", headers={"Cookie": "PHPSESSID=" + self.session} if self.session else {})
            response = connection.getresponse()
            text = response.read().decode()
        if response.status != 200:
            self.uncertain += 1
            self.errors.append(text)
            return False
        session, count = text.split()
        assert self.session in ("", session) and 1 <= int(count) - self.count <= 1 + self.uncertain, (text, vars(self))
        self.session, self.count, self.uncertain = session, int(count), 0
        self.successes += 1
        return True


# The page warns that rediscluster keeps waiting for a frozen node.
@pytest.mark.parametrize("handler, fault", [("redis", "kill"), ("rediscluster", "kill"), pytest.param("redis", "freeze", marks=slow)])
def test_php_sessions_through_failovers(site, handler, fault):
    redirect, port = free_base_port(3), free_port()
    nodes = site.skein(3, "redirect-port %d" % redirect)
    text = section("docs/using/applications.md", "PHP sessions", redirect_ports=range(redirect, redirect + 3))
    [settings] = [example for example in examples(text, "ini") if "save_handler = %s\n" % handler in example]
    if handler == "redis":
        proxy = Proxy(site.dir, nodes.ports, [free_port()] * 3, site.cleanup)
        settings = settings.replace(":6379", ":%d" % proxy.resp)
    Background(site, ["php", "-c", site.file("php.ini", settings), "-S", "127.0.0.1:%d" % port, os.path.join(os.path.dirname(__file__), "visit.php")])
    idle, busy = Visitor(port), Visitor(port)
    wait(idle.visit, "PHP stores a session")
    with repeating(busy.visit, pause=0.005):
        await_progress(lambda: busy.successes, "sessions are written")
        for _ in fail_each_node(nodes, fault):
            await_progress(lambda: busy.successes, "sessions are written without the node")
    wait(idle.visit, "PHP reads the first session")
    print("measured: PHP with the handler %s: %d requests succeeded, %d failed" % (handler, busy.successes, len(busy.errors)))
