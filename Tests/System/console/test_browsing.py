"""The console, as a user clicks through it. Each test ends by reading the browser's log."""

import http.server
import threading
import time

from ..harness import wait
from ..harness.marks import slow
from .support import gateway_cluster, kill, open_browser, spare_node

MARKUP = "<img src=x onerror=alert(1)>"
PAGES = "overview topology load data commands backups settings events".split()


def test_keys(site):
    cluster = gateway_cluster(site, 1, "initial-groups 4")
    client = site.client(cluster.base)
    client.many([["SET", MARKUP, MARKUP], ["HSET", "a hash", MARKUP, MARKUP], ["SET", b"bin\xff", b"\0\r\n\xfe"], ["RPUSH", "long", *range(120)],
                 *[["SET", "many:%03d" % number, 1] for number in range(120)], ["ACL", "SETUSER", "reader", "on", ">r", "~many:00*", "+@read"],
                 ["CONFIG", "SET", "slowlog-log-slower-than", 0], ["GET", MARKUP]])
    client("CONFIG SET slowlog-log-slower-than 10000000 requirepass secret")
    browser = open_browser(site, cluster.gateways[0].url)
    browser.log_in("", "wrong")
    browser.see("password is wrong")
    browser.log_in("", "secret")
    browser.see("Healthy", "#verdict")
    assert "secret" not in browser.script("return JSON.stringify([sessionStorage, localStorage, document.cookie])")

    browser.go("data")
    for kind, first, edited, read, expected in [
        ("String", ["é1"], ["é2"], "GET", "é2".encode()), ("Hash", ["f", "1"], ["g", "2"], "HGETALL", [b"g", b"2"]),
        ("List", ["a"], ["b"], "LRANGE 0 -1", [b"b"]), ("Set", ["a"], ["b"], "SMEMBERS", [b"b"]),
        ("Sorted set", ["1", "a"], ["2.5", "b"], "ZRANGE 0 -1 WITHSCORES", [b"b", b"2.5"]), ("Stream", ["f", "1"], None, "XLEN", 2),
    ]:
        key, command = "new " + kind, read.split()
        browser.click("New key")
        browser.submit(key, kind, closes=False)
        wait(lambda: browser.texts("dialog h2") == ["Create " + key], "the second dialog is open")
        browser.submit(*first)
        browser.see(key, ".details h2")
        browser.click("Edit" if edited else "Add")
        browser.submit(*edited or ["f", "2"])
        assert client(command[0], key, *command[1:]) == expected, kind
        browser.click("Expiry")
        browser.submit("600")
        browser.see("expires in 9 min")
        if kind != "String":
            browser.click("Delete", ".elements button")
            browser.submit()
            assert (client("XLEN", key) - 1 if kind == "Stream" else client("EXISTS", key)) == 0, kind
        if kind in ("String", "Stream"):
            browser.click("Delete key")
            browser.submit()
        browser.see("No such key")

    browser.click("long", ".keys a")
    for page in 2, 3:
        browser.click("Next")
        browser.see("Page %d" % page)
    browser.see("119", ".elements")
    # The list moves after it was read.
    client("LPOP long")
    browser.click("Delete", ".elements button")
    browser.submit(closes=False)
    browser.see("The list has changed", "dialog")
    browser.click("Cancel")
    assert client("LLEN long") == 119

    browser.click("bin\\xff", ".keys a")
    browser.see("\\x00\\x0d\\x0a\\xfe", ".value")
    browser.click("Edit")
    browser.submit()
    assert client("GET", b"bin\xff") == b"\0\r\n\xfe"
    browser.click("Edit")
    client("SET", b"bin\xff", "newer")
    browser.submit(closes=False)
    browser.see("changed this meanwhile", "dialog")
    browser.click("Cancel")
    assert client("GET", b"bin\xff") == b"newer"

    for name, place in (MARKUP, ".value"), ("a hash", ".elements"):
        browser.click(name, ".keys a")
        browser.see(MARKUP, place)
        assert browser.texts("main img") == []
    browser.type("#search", "many:")
    browser.lists(["many:%03d" % number for number in range(100)], ".keys .code")
    browser.click("Show more")
    browser.see("many:119", ".keys a")

    browser.go("commands")
    for line, reply in ('GET "%s"' % MARKUP, MARKUP), ("SELECT 3", "db 3"), ("RPUSH l a 'b c'", "(integer) 2"), ("LRANGE l 0 -1", "2) b c"), ("GET l", "WRONGTYPE"):
        browser.type("#search", line + "\n")
        browser.see(reply, ".terminal")
    assert browser.texts("main img") == []
    browser.go("load")
    browser.see("GET " + MARKUP, "td")
    browser.see("long", ".ranking")
    assert browser.texts("main img") == []

    browser.click("default", "header button")
    browser.log_in("reader", "r")
    browser.see("Not permitted")
    browser.go("data")
    browser.click("many:", ".folder")
    browser.lists(["many:"] + ["%03d" % number for number in range(10)], ".keys .code")
    for page in PAGES:
        browser.go(page)
        time.sleep(0.5)
        assert not any(secret in browser.texts("body")[0] for secret in ("many:010", "onerror", "requirepass")), page
    client("ACL DELUSER reader")
    browser.script("location.hash = 'data'")
    browser.see("Log in as a user")
    assert browser.errors() == []


def test_settings(site):
    cluster = gateway_cluster(site, 1, "maxclients 900", "masterauth hunter2")
    client = site.client(cluster.base)
    browser = open_browser(site, cluster.gateways[0].url + "#settings")
    browser.see("How many clients may be connected at once. Further ones get an error", ".description")
    rows = cluster.gateways[0]("settings?describe=1")["settings"]
    assert sorted(browser.texts(".directives strong")) == sorted(name.decode() for name in client("CONFIG GET *")[::2])
    assert [row["name"] for row in rows if not (row.get("section") and len(row["description"]) > 20)] == []
    assert "hunter2" not in browser.driver.page_source + str(rows)
    cluster.gateways[0]("/console/skein.conf", status=404)

    # Every other directive has its default, in whatever notation the node reports it.
    browser.click("Changed")
    browser.gone(".directives tr:not(.changed) strong")
    given = {"node-name", "initial-cluster", "port", "cluster-port", "dir", "logfile", "cluster-secret-file", "http-port", "backup-dir",
             "redirect-port", "io-threads", "wal-max-size", "enable-debug-command"}
    assert set(browser.texts(".directives strong")) - given == {"maxclients", "masterauth"}
    browser.type("#search", "connected at once")
    browser.lists(["maxclients", "900", "10000"], ".directives .cell")
    browser.click("Change", "td button")
    browser.see("The default is 10000", "dialog")
    browser.submit("10000")
    browser.see("No such directive")

    # The field of a secret is empty at first. Confirming that must not remove the password.
    client("CONFIG SET requirepass hunter3")
    browser.log_in_again("default", "hunter3")
    browser.type("#search", "requirepass")
    browser.lists(["requirepass", "(hidden)", "–"], ".directives .cell")
    browser.click("Change", "td button")
    browser.submit(closes=False)
    assert [len(browser.texts("dialog input:invalid")), client("CONFIG GET requirepass")[1]] == [1, b"hunter3"]
    assert browser.errors() == []


@slow
def test_failures(site):
    cluster = gateway_cluster(site, 3, "initial-groups 4")
    client, admin = site.client(cluster.base), cluster.gateways[0]
    client("SET k v")
    browser = open_browser(site, admin.url + "#topology")
    browser.click("Add node")
    browser.submit(spare_node(site, cluster, "n4"))
    browser.see("n4", ".node")
    browser.see("done", ".operation", seconds=60)
    browser.click("n4", ".node .name")
    browser.click("Drain")
    browser.submit()
    browser.see("is drained", ".operation", seconds=60)
    browser.click("Remove")
    browser.submit("n4")
    browser.see("no longer a member", ".operation", seconds=60)

    browser.click("", ".ribbon g")
    browser.click("Split")
    browser.submit()
    browser.see("has the slots 2048 to 4095", ".operation", seconds=60)
    browser.click("Transfer leader")
    browser.submit()
    browser.see("leads group 1", ".operation")
    browser.click("Merge")
    browser.submit()
    browser.see("group 6 has the slots 0 to 4095", ".operation", seconds=60)
    browser.see("n1 n2 n3", ".copysets td")
    browser.see("write throughput grows with 3 more nodes", ".copysets")
    browser.go("backups")
    browser.click("Back up now")
    browser.submit()
    browser.see("backups/20", "td", seconds=60)

    browser.go("topology")
    admin.change("POST groups/2/transfer", {"node": "n2"})
    wait(lambda: browser.texts("[data-leads=n2]"), "n2 is drawn as a leader")
    killed = kill(cluster, 2)
    browser.see("n2", ".node.bad")
    delay = time.monotonic() - killed

    def leaderships_have_moved():
        leaders = browser.script('return [...document.querySelectorAll("[data-leads]")].map(chip => chip.dataset.leads)')
        elections = [event.split(" leads ") for event in browser.texts(".event span") if " leads " in event]
        latest = {group: node for node, group in reversed(elections) if group not in ("group 1", "group 5")}
        return len(leaders) == 5 and latest and "n2" not in [*leaders, *latest.values()]
    wait(leaderships_have_moved, "the picture and the events show the new leaders")

    kill(cluster, 3)
    browser.go("overview")
    browser.see("Unavailable: 4 of 4 groups unavailable", "#verdict")
    browser.see("no majority", "td")
    browser.go("data/0/k")
    browser.see("may be stale")
    browser.see("v", ".value")
    browser.see("Keys cannot be listed")
    for page in PAGES:
        browser.go(page)
    browser.go("settings")
    browser.see("maxmemory", "td")
    cluster.start()
    browser.see("healthy", "header .badge", seconds=60)
    assert browser.errors() == []

    kill(cluster, 1)
    browser.see("n2", ".lost a")
    # Beside other tests it only has to be of that order.
    assert delay < 5, delay
    print("a killed node was red after %.1f s" % delay)


def test_relaxed_syncs(site):
    cluster = gateway_cluster(site, 1, "appendfsync everysec", "allow-write-loss yes")
    assert cluster.gateways[0]("status")["relaxed_syncs"] == "everysec"
    browser = open_browser(site, cluster.gateways[0].url)
    browser.see("can lose writes (appendfsync everysec)", "#verdict")
    browser.go("settings")
    browser.see("relaxed syncs", "header .badge")
    assert browser.errors() == []


def test_other_sites(site):
    """A page of another origin can neither act through the gateway, nor frame the console."""
    cluster = gateway_cluster(site, 1)
    url = cluster.gateways[0].url

    class Page(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(200)
            self.send_header("Content-Type", "text/html")
            self.end_headers()
            self.wfile.write(b'<iframe src="%s"></iframe>' % url.encode())

        def log_message(self, *_):
            pass

    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Page)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    site.cleanup.callback(server.shutdown)
    browser = open_browser(site, "http://127.0.0.1:%d/" % server.server_port)
    attack = """return Promise.allSettled([{mode: "no-cors"}, {headers: {"Skein-Console": "1"}}].map(options => fetch(
        arguments[0] + "api/commands", {method: "POST", body: '{"commands":[["SET","a","1"]]}', ...options})))"""
    browser.script(attack, url)
    assert site.client(cluster.base)("EXISTS a") == 0
    assert any("frame-ancestors" in line for line in browser.errors())
    # The same requests work from the console's own origin.
    browser.driver.get(url)
    browser.script(attack, url)
    assert site.client(cluster.base)("EXISTS a") == 1
