"""Regions and read replicas in the topology page, the command line and the metrics."""

import re

from ..harness import TOOL, run, wait
from ..harness.marks import slow
from .support import gateway_cluster, kill, open_browser


@slow
def test_outage(site):
    cluster = gateway_cluster(site, 4, "survive region", "leader-region a", "read-regions d", regions="abcd")
    gateway = cluster.gateways[0]
    wait(lambda: gateway("status")["verdict"] == "healthy", "the policy is met", seconds=60)
    for words, pattern in [("status", r"\nd +1/1 +0 +a .*s, b .*s, c .*s +yes"), ("node list", r" n4 .* 0/0 .* d +1\b"), ("group list", r"n1,n2,n3 .* n4\b")]:
        text = run(TOOL, *words.split(), "-p", str(cluster.base))
        assert re.search(pattern, text), text

    browser = open_browser(site, gateway.url + "#topology")
    browser.lists(list("abcd"), ".region .name")
    browser.lists(["yes"] * 4, ".regions .badge")
    browser.lists(["group 1 on n4: reader"], ".chip.reader title")
    assert [bool(re.fullmatch(r"[\d.]+ [µm]s", text)) for text in browser.texts(".round-trip")] == [True] * 6

    kill(cluster, 3)
    browser.lists(["no", "no", "yes", "yes"], ".regions .badge")
    browser.see("would keep 1 of 3 voters: n3 down", ".regions td")
    browser.lists(["no link"] * 3, ".round-trip[data-between~=c]")
    with gateway.open("GET", "/metrics") as response:
        metrics = response.read().decode()
    for line in ('skein_regions_at_risk 2', 'skein_region_survivable{name="c"} 1', 'skein_peer_remote{To="n2"} 1',
                 'skein_region_sent_bytes_total{local="a",remote="d"}'):
        assert line in metrics, line
    assert browser.errors() == []
