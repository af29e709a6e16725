"""The page of the secondary indexes, and their metrics."""

import urllib.request

from .support import gateway_cluster, open_browser
from .test_browsing import MARKUP

KEYS = ".query td:first-child"


def test_listing_and_queries(site):
    cluster = gateway_cluster(site, 1)
    client, browser = site.client(cluster.base), open_browser(site, cluster.gateways[0].url)
    browser.see("nodes up", "#verdict")
    assert "Indexes" not in browser.texts("nav span")
    keys = ["book:%02d" % n for n in range(30)]
    client.many([*[("HSET", key, "title", MARKUP, "year", n) for n, key in enumerate(keys)], ("HSET", "book:bad", "year", "never"),
                 "FT.CREATE books PREFIX 1 book: SCHEMA title TEXT year NUMERIC SORTABLE".split(), "FT.ALIASADD shelf books".split(),
                 "FT.CREATE users ON JSON PREFIX 1 user: SCHEMA $.name AS name TAG".split()])
    browser.click("Indexes", "nav a")
    browser.lists(["books", "HASH", "book:", "shelf", "30", "1"], ".indexes tr:first-child td:nth-child(-n+6)")
    browser.see("Not indexed: book:bad", ".schema")
    browser.lists(keys[:20], KEYS)
    browser.click("Next")
    browser.lists(keys[20:], KEYS)
    browser.type("#search", "@year:[7 7]\n")
    browser.lists(["book:07", MARKUP, "7"], ".query td")
    browser.type("#search", "@month:[7 7]\n")
    browser.see("Unknown field", ".query")
    browser.click("users", ".indexes a")
    browser.lists(["name", "TAG", "$.name"], ".schema td:nth-child(-n+3)")
    browser.see("No matches", ".query")
    with urllib.request.urlopen(cluster.gateways[0].url + "/metrics") as reply:
        assert b"\nredis_search_number_of_indexes 2\n" in reply.read()

    client("ACL SETUSER viewer on >s +@search -@write ~user:*")
    client("CONFIG SET requirepass secret")
    browser.log_in_again("viewer", "s")
    browser.lists(["users"], ".indexes a")
    assert browser.errors() == []
