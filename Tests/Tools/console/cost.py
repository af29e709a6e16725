"""Measures what an open console costs the node that serves it, with a million keys on three nodes and sixteen groups, and
how soon it shows a killed node."""

import contextlib
import tempfile
import time

from .. import nodes
from .support import Site, kill

SECONDS = 12


def main():
    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as cleanup:
        site = Site(directory, cleanup)
        cluster = site.cluster(3, "initial-groups 16")
        clients = [site.client(port) for port in cluster.ports]
        for part in range(10):
            clients[0]("DEBUG", "POPULATE", 100000, "key%d" % part, 50)
        # Snapshots, and the work that follows a bulk load for a minute, would be counted too.
        for client in clients:
            client("SAVE")
        browser = site.browser("about:blank")
        time.sleep(60)
        print("%-10s %-28s %s" % ("page", "% of a core, each node", "longest turn: ms of processor time"))
        for page in "closed", "overview", "topology", "load", "data", "settings":
            for client in clients:
                client("CONFIG RESETSTAT")
            before = [nodes.processor_seconds(pid) for pid in cluster.pids()]
            if page != "closed":
                browser.driver.get(cluster.gateways[0].url + "#" + page)
            time.sleep(SECONDS)
            shares = [100 * (nodes.processor_seconds(pid) - old) / SECONDS for pid, old in zip(cluster.pids(), before)]
            longest = max(int(client.info("stats")["eventloop_cpu_max"]) for client in clients) / 1000
            print("%-10s %-28s %.1f" % (page, "  ".join("%.1f" % share for share in shares), longest), flush=True)
        browser.go("topology")
        for name, stop in ("killed", lambda: kill(cluster, 2)), ("frozen", lambda: cluster.send_signal(2, 19)):
            cluster.start()
            browser.gone(".node.bad")
            time.sleep(2)
            begun = time.monotonic()
            stop()
            browser.see("n2", ".node.bad")
            print("a %s node was red after %.2f s" % (name, time.monotonic() - begun))
        kill(cluster, 2)
