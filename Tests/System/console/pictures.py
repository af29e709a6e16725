"""Takes screenshots of the console on a busy cluster. By default it renews docs/topology.png. With a folder it takes every
page, in both themes and widths, on 3 nodes and on 9 nodes with 64 groups."""

import argparse
import base64
import contextlib
import os
import random
import threading
import time

from ..harness import ROOT, wait
from ..harness.resp import Client
from ..harness.site import temporary_site
from .support import GONE, gateway_cluster, kill, open_browser
from .test_browsing import PAGES


def keep_busy(site, port):
    """A small shop: a few hot keys, a queue, and transfers between groups."""
    client, stop = Client(port), threading.Event()
    client.many([["HSET", "user:%d" % number, "name", "Ada Lovelace", "email", "ada@example.com", "plan", "team", "visits", number] for number in range(3000)])
    client.many([["ZADD", "leaderboard", *[word for number in range(900) for word in (number * 7 % 1000, "user:%d" % number)]],
                 ["SET", "config:flags", '{"checkout": true, "search": false}', "EX", 86400], ["SADD", "beta:users", *range(400)]])

    def load():
        with contextlib.suppress(*GONE):
            while not stop.wait(0.05):
                client.many([["HGET", "user:%d" % (random.paretovariate(0.6) % 3000), "name"] for _ in range(random.randint(30, 90))]
                            + [["SET", "session:%d" % random.randrange(9000), "x" * 200, "EX", 900] for _ in range(random.randint(5, 20))]
                            + [["LPUSH", "jobs:mail", "job"], ["MSET", "balance:ada", 1, "balance:grace", 2]])
    threading.Thread(target=load, daemon=True).start()
    site.cleanup.callback(stop.set)


def save(browser, path, width, height, is_whole=True):
    """By default the whole page, however high it is."""
    browser.resize(width, height)
    time.sleep(0.3)
    browser.resize(width, max(height, is_whole * browser.script("return document.documentElement.scrollHeight")))
    time.sleep(0.3)
    assert browser.script("return document.documentElement.scrollWidth") <= width, path + " scrolls sideways"
    with open(path, "wb") as file:
        file.write(base64.b64decode(browser.driver.execute_cdp_cmd("Page.captureScreenshot", {})["data"]))


@contextlib.contextmanager
def busy_console(count, groups):
    with temporary_site() as site:
        cluster = gateway_cluster(site, count, "initial-groups %d" % groups, has_zones=count > 3)
        keep_busy(site, cluster.base)
        browser = open_browser(site, cluster.gateways[0].url + "#topology")
        wait(lambda: not cluster.gateways[0]("balance")["steps"], "the groups are balanced", seconds=300)
        yield cluster, browser
        assert not (errors := browser.errors()), errors


def main():
    parser = argparse.ArgumentParser(prog="scripts/test pictures", description=__doc__)
    parser.add_argument("folder", nargs="?")
    folder = parser.parse_args().folder
    if not folder:
        with busy_console(6, 16) as (cluster, browser):
            cluster.gateways[0].change("POST groups/3/split")
            kill(cluster, 5)
            browser.see("n5", ".node.bad")
            wait(lambda: len(browser.texts("[data-leads]")) == 18, "all groups have leaders")
            browser.go("topology/node/5")
            browser.set_theme("light")
            time.sleep(1.5)
            return save(browser, os.path.join(ROOT, "docs/topology.png"), 1440, 740, is_whole=False)
    os.makedirs(folder, exist_ok=True)
    for count, groups in (3, 4), (9, 64):
        with busy_console(count, groups) as (cluster, browser):
            cluster.gateways[0].change("POST backups")
            for page in reversed(PAGES):
                if page == "topology" and count > 3:
                    kill(cluster, 5)
                browser.go({"data": "data/0/user%3A1", "topology": "topology/group/2"}.get(page, page))
                if page == "commands":
                    for line in "HGETALL user:7", "ZRANGE leaderboard 0 2", "INCR jobs:mail":
                        browser.type("#search", line + "\n")
                time.sleep(5 if page == "load" else 2)
                for theme in "light", "dark":
                    browser.set_theme(theme)
                    for width, height in (390, 800), (1360, 860):
                        save(browser, os.path.join(folder, "%d-%s-%s-%d.png" % (count, page, theme, width)), width, height)
