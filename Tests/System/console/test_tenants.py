"""The page of the etcd tenants."""

from ..harness.marks import slow
from .support import gateway_cluster, open_browser
from .test_browsing import MARKUP
from .test_finding import NAMES


@slow
def test_keys(site):
    cluster = gateway_cluster(site, 1)
    client, browser = site.client(cluster.base), open_browser(site, cluster.gateways[0].url)
    browser.see("nodes up", "#verdict")
    assert "etcd" not in browser.texts("nav span")

    def put(tenant, key, value="", lease=0):
        return "SKEIN.ETCD", "WRITE", tenant, 0, 1, 0, "PUT", key, value, lease, ""
    pods, lease = ["/pods/%03d" % number for number in range(130)], 2**62 + 1
    client.many([("SKEIN.ETCD", "GRANT", "k8s", lease, 600), *[put("k8s", name) for name in pods], put("k8s", "/secrets/a", MARKUP),
                 put("k8s", "/secrets/ab"), put("k8s", b"\xff\xfe", b"k8s\0\xff", lease), put("patroni", "leader")])
    browser.click("etcd", "nav a")
    # The tenant moves to a group of its own after a second.
    browser.lists(["k8s", "2", "134", "133", "1", "0"], ".tenants tr:first-child td:nth-child(-n+6)")
    browser.lists(pods[:100], NAMES)
    browser.click("Next")
    browser.lists([*pods[100:], "/secrets/a", "/secrets/ab", r"\xff\xfe"], NAMES)
    browser.click("/secrets/a", ".keys a")
    browser.lists([MARKUP], ".value")
    browser.type("#search", "/pods/12")
    browser.lists(pods[120:], NAMES)
    browser.type("#search", r"\xff")
    browser.click(r"\xff\xfe", ".keys a")
    browser.lists([r"k8s\x00\xff"], ".value")
    browser.see("lease %x" % lease, ".facts")
    browser.click("patroni", ".tenants a")
    browser.lists(["leader"], NAMES)

    client("ACL SETUSER viewer on >s +skein.etcd -@admin %R~etcd:k8s:/pods/00* %R~etcd:k8s:/secrets/a")
    client("CONFIG SET requirepass secret")
    browser.log_in_again("viewer", "s")
    browser.lists(["k8s"], ".tenants a")
    browser.click("k8s", ".tenants a")
    browser.lists([*pods[:10], "/secrets/a"], NAMES)
    browser.script("location.hash = 'etcd/k8s/%2Fsecrets%2Fab'")
    browser.see("Not permitted", ".details")
    assert browser.errors() == []
