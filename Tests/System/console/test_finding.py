"""Finding things in the key browser. SKEIN_CONSOLE_KEYS=2000000 runs these tests with that many keys and elements."""

import os
import time

from ..harness import wait
from ..harness.marks import slow
from .support import gateway_cluster, open_browser
from .test_browsing import MARKUP

COUNT = int(os.environ.get("SKEIN_CONSOLE_KEYS", 30000))
NAMES, CELLS, WITHIN = ".keys .code", ".elements .cell", ".details input"


def finish_search(browser, place):
    """A search that takes long pauses, and says so."""
    def is_finished():
        return not browser.script("""const pane = document.querySelector(arguments[0]);
            const more = [...pane.querySelectorAll("button")].find(button => button.textContent == "Keep searching" && !button.disabled);
            more?.click();
            return Boolean(more) || pane.textContent.includes("Searching…")""", place)
    wait(is_finished, "the search has ended", seconds=120)


@slow
def test_keys(site):
    cluster = gateway_cluster(site, 1, "initial-groups 16")
    client = site.client(cluster.base)
    for first in range(0, COUNT, 10000):
        client("DEBUG", "POPULATE", 10000, "bulk:%d" % first)
    odd = ["", MARKUP + ":a", "App\\Jobs:1", "Kate", "\u212aate", "star*:1", b"\xff\xff:\xfe"]
    client.many([["HSET", "user:1:cart", "a", 1], ["HSET", "user:2:cart", "a", 1], ["SADD", "bulk:0:set", 1],
                 *[["SET", name, 1] for name in ["user:1:name", "user:", "users", *odd]],
                 "ACL SETUSER shop on >s ~user:* +@all -@dangerous -scan".split(), "CONFIG SET requirepass secret".split()])
    browser = open_browser(site, cluster.gateways[0].url + "#data")
    browser.log_in("", "secret")

    # The folders behind the large one are found without reading it, and its size is not claimed.
    browser.lists(["(empty name)", MARKUP + ":", "App\\Jobs:", "Kate", "bulk:", "star*:", "user:", "users", "\\xe2\\x84\\xaaate", "\\xff\\xff:"], NAMES)
    assert browser.script("return performance.getEntriesByType('resource').filter(entry => entry.name.includes('commands')).length < 10") is True
    browser.lists(["1 key", "1 key", "496+ keys", "1 key", "4 keys", "1 key"], ".folder small")
    browser.see("{:,}".format(client("DBSIZE")), ".listing .note")
    for folder in "user:", "1:", "bulk:", "0:":
        browser.click(folder, ".folder")
    browser.see("cart", ".keys a")
    browser.see("Show more", ".keys")
    browser.click("name", ".keys a:not([href$='/'])")
    browser.lists(["user:1:name"], ".details h2")
    assert browser.texts("main img") == []

    browser.click("List", ".segments button")
    begun = time.monotonic()
    for pattern, names in [
        ("*:cart", ["user:1:cart", "user:2:cart"]), ("user:*", ["user:", "user:1:cart", "user:1:name", "user:2:cart"]),
        ("user:[^2]:?a*", ["user:1:cart", "user:1:name"]), ("App\\Jobs", ["App\\Jobs:1"]), ("star\\*", ["star*:1"]), ("*\\xfe", ["\\xff\\xff:\\xfe"]),
    ]:
        browser.type("#search", pattern)
        browser.lists(names, NAMES)
        finish_search(browser, ".listing")
        browser.see("%d of " % len(names), ".listing .note")
    seconds = time.monotonic() - begun
    browser.type("#search", "bulk")
    browser.type("[aria-label=Type]", "Set")
    browser.lists(["bulk:0:set"], NAMES)
    browser.go("commands")
    client("SADD bulk:new 1")
    browser.go("data")
    browser.lists(["bulk:0:set", "bulk:new"], NAMES)

    # The user of the production checklist may not SCAN, so the index and the browser do its work.
    browser.log_in_again("shop", "s")
    browser.see("a prefix that you may read")
    browser.type("#search", "user:[0-1]*a?[et]")
    browser.lists(["user:1:cart", "user:1:name"], NAMES)
    browser.type("[aria-label=Type]", "Hash")
    browser.lists(["user:1:cart"], NAMES)
    assert browser.errors() == []
    print("six searches in %d keys took %.1f s" % (COUNT, seconds))


@slow
def test_elements(site):
    cluster = gateway_cluster(site, 1, "ordered-index no")
    client = site.client(cluster.base)
    for first in range(0, COUNT, 10000):
        names = ["item %d" % number for number in range(first, first + 10000)]
        pairs = [word for name in names for word in (1, name)]
        client.many([["HSET", "a:hash", *pairs[::-1]], ["SADD", "a:set", *names], ["ZADD", "a:zset", *pairs], ["RPUSH", "a:list", *names]])
    client.many([["HSET", "a:hash", "a needle", MARKUP], ["SADD", "a:set", "a needle"], ["ZADD", "a:zset", 2, "a needle"], ["RPUSH", "a:list", "a needle"],
                 *[["XADD", "a:stream", "%d-0" % number, "f", "a needle" if number == 110 else number] for number in range(1, 121)],
                 ["RPUSH", "large", *["x" * 300000] * 40], ["XGROUP", "CREATE", "a:stream", b"mail\xff", 0], ["XGROUP", "CREATE", "a:stream", MARKUP, "$"],
                 *[["XREADGROUP", "GROUP", b"mail\xff", name, "COUNT", count, "STREAMS", "a:stream", ">"] for name, count in (("ada", 60), ("bob", 2))]])
    browser = open_browser(site, cluster.gateways[0].url + "#data")
    browser.lists(["5 keys"], ".folder small")

    for key, cells in [("hash", ["a needle", MARKUP]), ("set", ["a needle"]), ("zset", ["2", "a needle"]), ("list", [str(COUNT), "a needle"]),
                       ("stream", ["110-0", "f: a needle"])]:
        browser.open_key(b"a:" + key.encode())
        browser.type(WITHIN, "eedl")
        # The needle may be on any page of a search that has paused.
        wait(lambda: browser.texts(CELLS) == cells or browser.script("""document.querySelector(".details .empty") &&
            document.querySelector(".details footer button:last-child").click()"""), "the needle is found in the " + key, seconds=120)
    browser.type(WITHIN, "no*where")
    browser.see("All 120 records were searched")

    browser.click("Consumer groups")
    browser.lists(["mail\\xff", "2", "62", "58", "62-0", MARKUP, "0", "0", "0", "120-0"], "[aria-label=Groups] td")
    browser.lists(["ada", "60", "bob", "2"], "[aria-label=Consumers] td:not(:last-child)")
    pending = "[aria-label='Pending entries'] td:first-child"
    browser.click("Next")
    browser.lists(["%d-0" % number for number in range(51, 63)], pending)
    browser.click("bob", ".choice")
    browser.lists(["61-0", "62-0"], pending)
    browser.click(MARKUP, ".choice")
    browser.lists([], pending)
    assert browser.texts("main img") == []

    browser.open_key(b"a:list")
    browser.click("Tail first")
    wait(lambda: browser.texts(CELLS)[:2] == ["-1", "a needle"], "the tail is shown")
    browser.click("Delete", ".elements button")
    browser.submit()
    assert [client("LLEN a:list"), client("LINDEX a:list -1")] == [COUNT, b"item %d" % (COUNT - 1)]
    # A page of the usual length would be more than the gateway relays.
    browser.open_key(b"large")
    browser.see("xxx…", CELLS)
    assert browser.errors() == []
