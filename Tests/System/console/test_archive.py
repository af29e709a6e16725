"""The archive's card in the overview and on the Backups page."""

from .support import gateway_cluster, open_browser


def test_card(site):
    cluster = gateway_cluster(site, 1)
    client, browser = site.client(cluster.base), open_browser(site, cluster.gateways[0].url)
    browser.see("nodes up", "#verdict")
    assert browser.texts(".archive") == []
    client("CONFIG SET archive-url file:///dev/null/archive")
    browser.see("the archive is failing", "#verdict")
    client("CONFIG SET archive-url file://" + site.path("archive"))
    browser.lists(["ok", "none"], ".archive td:nth-child(2), .archive td:nth-child(3)")
    browser.go("backups")
    browser.see("No full backups", "main")
    browser.see("ok", ".archive")
    assert browser.errors() == []
