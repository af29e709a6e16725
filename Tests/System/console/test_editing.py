"""An edit in the key browser changes what the user asked for and nothing else, whatever other clients do meanwhile."""

import json

from ..harness.marks import slow
from .support import gateway_cluster, open_browser

HASH, SET, ZSET = "HSET k f 1 g 2", "SADD k a b", "ZADD k 1 a 2 b"
# What the key is made with; the button, and what is typed; what another client does before the dialog is confirmed; the refusal.
CONFLICTS = [
    (HASH, "Edit", ["f", "mine"], "HSET k f theirs", "changed this meanwhile"),
    (HASH, "Edit", ["g", "1"], "PING", "field exists already"),
    (HASH, "Add", ["g", "mine"], "PING", "field exists already"),
    (HASH, "Add", ["h", "3"], "DEL k", "deleted or replaced"),
    (HASH, "Delete", [], "HSET k f theirs", "changed this meanwhile"),
    (SET, "Edit", ["c"], "DEL k", "changed this meanwhile"),
    (ZSET, "Edit", ["5", "a"], "ZINCRBY k 0.5 a", "changed this meanwhile"),
    (ZSET, "Edit", ["1", "b"], "PING", "member exists already"),
    ("RPUSH k a", "Add", ["b"], "DEL k", "deleted or replaced"),
    ("XADD k * f 1", "Add", ["f", "2"], "DEL k", "deleted or replaced"),
    ("SETRANGE k 40000 a", "Replace", ["mine"], "SETRANGE k 40000 b", "changed this meanwhile"),
    ("SET k a", "Expiry", ["60"], "DEL k", "deleted or replaced"),
    ("SET k a", "Rename", ["taken"], "SET taken theirs", "exists already"),
]


def start(site):
    cluster = gateway_cluster(site, 1, "initial-groups 16")
    client = site.client(cluster.base)
    client("ACL SETUSER plain on >p ~* +@read +@write")
    client("CONFIG SET requirepass secret")
    browser = open_browser(site, cluster.gateways[0].url + "#data")
    browser.log_in_again("default", "secret")
    return client, browser


def press(browser, label):
    browser.click(label, ".elements button" if label in ("Edit", "Delete") else ".details .start button")


def keeps_field_expiry(client, browser):
    client.many([["DEL", "k"], ["HSET", "k", "f", 1], ["HEXPIRE", "k", 5039, "FIELDS", 1, "f"], ["EXPIRE", "k", 9000]])
    times = client("PEXPIRETIME k"), client("HPEXPIRETIME k FIELDS 1 f")
    browser.open_key(b"k")
    for field, value in ("f", "2"), ("g", "3"):
        press(browser, "Edit")
        browser.submit(field, value)
        assert [client("HGETALL k"), (client("PEXPIRETIME k"), client("HPEXPIRETIME k FIELDS 1 " + field))] == [[field.encode(), value.encode()], times]
    return times


def refuses(client, browser, cases):
    for make, label, values, meanwhile, message in cases:
        client.many([["DEL", "k"], make.split()])
        browser.open_key(b"k")
        press(browser, label)
        browser.see("Cancel", "dialog")
        client(meanwhile)
        before = client("DEBUG DIGEST")
        browser.submit(*values, closes=False)
        browser.see(message, "dialog .problem")
        browser.click("Cancel")
        assert client("DEBUG DIGEST") == before, (make, label, meanwhile)


def test_expiries_and_bytes(site):
    client, browser = start(site)
    times = keeps_field_expiry(client, browser)
    browser.see("83 min", ".elements")
    press(browser, "Expiry")
    browser.submit()
    # The new name is in another group.
    press(browser, "Rename")
    browser.submit("other")
    browser.lists(["other"], ".keys .code")
    assert [client("EXISTS k"), (client("PEXPIRETIME other"), client("HPEXPIRETIME other FIELDS 1 g"))] == [0, times]
    browser.click("Expiry", ".elements button")
    browser.submit("")
    assert [client("HTTL other FIELDS 1 g"), client("PEXPIRETIME other")] == [[-1], times[0]]

    # Each is the key's name, its only element, and that element's value. Saving it unchanged must change nothing.
    for odd, command in (b"\xff\\x41\r\n", "HSET"), ("\ufeffe\u0301\u212a\n".encode(), "HSET"), (b"\na\\n ", "SADD"), (b"a\rb", "RPUSH"), (b"\0", "ZADD"):
        client.many([[command, odd, *{"HSET": [odd], "ZADD": ["-inf"]}.get(command, []), odd], ["EXPIRE", odd, 9000]])
        before = client("DEBUG DIGEST"), client("PEXPIRETIME", odd)
        browser.open_key(odd)
        for label in "Edit", "Rename":
            press(browser, label)
            browser.submit()
        assert (client("DEBUG DIGEST"), client("PEXPIRETIME", odd)) == before, odd

    # Deleting is how one gets out of a full memory.
    client("CONFIG SET maxmemory 1")
    browser.open_key(b"other")
    press(browser, "Delete")
    browser.submit()
    assert client("EXISTS other") == 0
    assert browser.errors() == []


@slow
def test_conflicts(site):
    client, browser = start(site)
    refuses(client, browser, CONFLICTS)

    # The browser's Back button works behind a dialog. The edit still belongs to the key that it was opened for.
    client.many([["SELECT", 1], ["SET", "k", "a"], ["SELECT", 0]])
    press(browser, "Delete key")
    browser.go("data/1/k")
    browser.see("1", "option:checked")
    browser.submit()
    assert client.many([["EXISTS", "k"], ["SELECT", 1], ["EXISTS", "k"], ["SELECT", 0]])[::2] == [0, 1]

    browser.log_in_again("plain", "p")
    keeps_field_expiry(client, browser)
    refuses(client, browser, [CONFLICTS[0], CONFLICTS[3], CONFLICTS[6], ("RPUSH k a", "Edit", ["b"], "PING", "'eval'")])
    assert browser.errors() == []


@slow
def test_documents_and_filters(site):
    client, browser = start(site)

    def edit(*text, **options):
        browser.click("Edit", ".details .start button")
        browser.submit(*text, **options)

    # JavaScript would reorder these members and change these numbers.
    exact = '{"b":18446744073709551615,"1":[1.0,{}],"a":"é\\n  x"}'.encode()
    client.many([["JSON.SET", "k", "$", exact], ["EXPIRE", "k", 9000]])
    browser.open_key(b"k")
    browser.see('"b": 18446744073709551615', "pre.value")
    edit()
    assert [client("JSON.GET k"), client("TTL k") > 0] == [exact, True]
    client("JSON.SET k $.b 2")
    for text, message in ("{}", "changed this meanwhile"), ("{", "ERR"):
        edit(text, closes=False)
        browser.see(message, "dialog .problem")
        browser.click("Cancel")

    # A change elsewhere in the document is no conflict.
    name = 'é"\\'
    client("JSON.SET", "k", "$", json.dumps({name: ["first"] + ["x" * 100] * 2000, "n": 1}))
    browser.open_key(b"k")
    browser.click("Open", ".elements button")
    browser.see("[49]", ".elements")
    browser.click("Open", ".elements button")
    browser.see('"first"', "pre.value")
    client("JSON.NUMINCRBY k $.n 1")
    edit("[true]")
    document = json.loads(client("JSON.GET k"))
    assert [document[name][0], document["n"]] == [[True], 2]
    browser.type(".details .search input", "n\n")
    browser.see("2", "pre.value")
    press(browser, "Delete part")
    browser.submit()
    browser.see("No match")
    assert client("JSON.OBJLEN k") == 1

    client("BF.RESERVE f 0.01 4321")
    browser.open_key(b"f")
    browser.see("4321", ".details table")
    press(browser, "Add item")
    browser.submit("a")
    assert client("BF.EXISTS f a") == 1
    assert browser.errors() == []
