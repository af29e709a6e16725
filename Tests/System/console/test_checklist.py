"""Every page of the console on a cluster that is set up by the production checklist, with each kind of login."""


from ..harness import wait
from ..harness.marks import slow
from ..security.production import Production
from .support import open_browser

# The gateway tells the console of failures with the status 200, so the browser's log does not have them.
RECORD_REQUESTS = """const fetch = window.fetch;
Object.assign(window, {failures: [], fetch: async (url, options) => {
  const response = await fetch(url, options), reply = await response.clone().json();
  if (reply.error) failures.push([url, reply.error]);
  return response;
}});"""


def use_topology(browser, *_):
    browser.lists(["n1", "n2", "n3"], ".node.good .name")


def use_data(browser, client, login):
    client("HSET", "shop:cart", login, "old")
    browser.open_key(b"shop:cart")
    browser.click("Reload", ".listing button")
    browser.see("shop:", ".folder")
    browser.click("Edit", ".elements button")
    browser.submit(login, "new")
    assert [client("HGET", "shop:cart", login), client("DEL", "shop:cart")] == [b"$new", b":1"]


def use_commands(browser, *_):
    browser.type("#search", "ACL WHOAMI\n")
    browser.lists(["ACL WHOAMI", "admin"], ".output pre")


def use_backups(browser, client, _):
    browser.click("Back up now")
    browser.submit()
    # Each backup has one key more than the last.
    browser.see("· %d key" % int(client("DBSIZE")[1:]), ".operation", seconds=60)
    browser.see("/backups/", "td")


def use_settings(browser, client, login):
    browser.type("#search", "slowlog-max-len")
    browser.lists(["slowlog-max-len"], ".directives strong")
    browser.click("Change", "td button")
    browser.submit(str(len(login)))
    assert client("CONFIG", "GET", "slowlog-max-len")[1][1] == b"$%d" % len(login)


USES = {"overview": lambda browser, *_: browser.see("Healthy", "#verdict"), "topology": use_topology,
        "load": lambda browser, *_: browser.see("logged in by", ".ranking"), "data": use_data, "commands": use_commands,
        "backups": use_backups, "settings": use_settings, "events": lambda browser, *_: browser.see("n1 has started", "td")}


@slow
def test_pages(site):
    cluster = Production(site, gateway=True)
    url, client = "https://localhost:%d/" % cluster.members[0].http, cluster.client(cluster.members[2])
    for login in "password", "token", "certificate":
        client.ok("SET", "logged in by " + login, 1)
        if login == "password":
            browser = open_browser(site, url, cluster.authority.file)
            browser.log_in("admin", cluster.password)
        elif login == "token":
            browser.click("admin", "header button")
            browser.click("Use a token")
            browser.type("[name=jwt]", cluster.token(exp=1) + "\n")
            browser.see("The token is refused")
            browser.type("[name=jwt]", cluster.token() + "\n")
        else:
            browser.driver.get("about:blank")
            browser = open_browser(site, url, cluster.authority.file, cluster.certificate)
        browser.see("admin", "header button")
        browser.script(RECORD_REQUESTS)
        names = browser.script("return [...document.querySelectorAll('nav a')].map(link => link.hash.slice(1))")
        assert set(USES) <= set(names), names
        for name in names:
            browser.click("", "nav a[href='#%s']" % name)
            browser.see(name.capitalize(), "h1")
            wait(lambda: browser.texts("main .card") and not browser.texts("main .loading"), name + " is loaded")
            if name in USES:
                USES[name](browser, client, login)
            assert [browser.script("return failures"), browser.texts(".lost, main .problem"), browser.errors()] == [[], [], []], "%s by %s" % (name, login)
    print("%d pages" % len(names))
