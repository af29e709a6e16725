"""Follows the production checklist of docs/security.md: runs its commands, and starts nodes with its directives."""

import re

from .production import Production
from .support import NOAUTH, Client, run, same, trial
from .tls import is_refused


@trial
def production(site):
    cluster = Production(site, gateway=True)
    output = cluster.shell(cluster.check, cluster.members[0])
    assert "no differences" in output, output
    cluster.join("n4")
    context, password = cluster.context, run("cat", site.path("shop.password")).strip()
    for node in cluster.members:
        assert is_refused(node.port, None) and is_refused(node.tls, None)
        same(Client(node.tls, tls=context)("GET", "shop:a"), NOAUTH)
        same(Client(node.tls, tls=cluster.certified)("ACL", "WHOAMI"), b"$admin")
        shop = cluster.client(node, "shop", password)
        shop.ok("SET", "shop:a", "1")
        for words in ["GET", "other"], ["FLUSHALL"], ["FUNCTION", "FLUSH"], ["CONFIG", "GET", "*"], ["SKEIN.FORGET", "x"], ["SKEIN.SNAPSHOT", "SYNC", 0]:
            same(shop(*words)[:7], b"-NOPERM", words)
        logins = None, ("shop", password), cluster.token("shop")
        same([node.request("GET", "/get/shop:a", None, login, context)[0] for login in logins], [401, 200, 200])
        assert '"user":"shop"' in run("cat", node.audit_log)
        same([line for line in node.log().splitlines() if re.search("insecure|unencrypted|everybody", line)], [])
