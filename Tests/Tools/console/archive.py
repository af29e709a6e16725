"""The archive's card in the overview."""

from ..trials import same, trial


@trial
def card(site):
    cluster = site.cluster(1)
    client, browser = site.client(cluster.base), site.browser(cluster.gateways[0].url)
    browser.see("nodes up", "#verdict")
    same(browser.texts(".archive"), [])
    client("CONFIG SET archive-url file:///dev/null/archive")
    browser.see("the archiver fails", "#verdict")
    client("CONFIG SET archive-url file://" + site.path("archive"))
    browser.lists(["ok", "none"], ".archive td:nth-child(2), .archive td:nth-child(3)")
    same(browser.errors(), [])
