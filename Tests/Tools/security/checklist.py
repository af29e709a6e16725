"""Follows the production checklist of docs/security.md: runs its commands, and starts nodes with its directives."""

import os
import re

from .. import ROOT
from .support import NOAUTH, TOOL, Client, run, same, trial
from .tls import is_refused


@trial
def production(site):
    with open(ROOT + "/docs/security.md", encoding="utf-8") as file:
        text = file.read().split("## Production checklist")[1].split("\n## ")[0]
    authority = site.authority()
    for source, name in zip((*authority.issue("node"), authority.file), ("node.crt", "node.key", "ca.crt")):
        site.file(name, run("cat", source))
    text = text.replace("/etc/skein", site.directory).replace("/var/log/skein/", "{dir}-")
    before, directives, after = re.findall(r"(?s)```\w*\n(.*?)```", text)
    shell, environment = ("sh", "-ec"), {"PATH": os.path.dirname(TOOL) + ":" + os.environ["PATH"]}
    run(*shell, before, env=environment)
    context = authority.context()
    directives = directives.replace("6379", "{tls}").replace("8081", "{http}").replace("10.0.0.1", "*").splitlines()
    members = site.cluster(3, *directives, tls=context)
    output = run(*shell, after.replace("10.0.0.1:6379", "localhost:%d" % members[0].tls), env=environment)
    assert "no differences" in output, output
    members.append(site.node("n4", *directives, "join 127.0.0.1:%d" % members[0].tls).start().ready(context))
    password = run("cat", site.path("shop.password")).strip()
    for node in members:
        assert is_refused(node.port, None) and is_refused(node.tls, None)
        same(Client(node.tls, tls=context)("GET", "shop:a"), NOAUTH)
        shop = Client(node.tls, "shop", password, tls=context)
        shop.ok("SET", "shop:a", "1")
        for words in ["GET", "other"], ["FLUSHALL"], ["FUNCTION", "FLUSH"], ["CONFIG", "GET", "*"], ["SKEIN.FORGET", "x"], ["SKEIN.SNAPSHOT", "SYNC", 0]:
            same(shop(*words)[:7], b"-NOPERM", words)
        node.serves_http(context)
        same([node.request("GET", "/get/shop:a", None, login, context)[0] for login in (None, ("shop", password))], [401, 200])
        assert '"user":"shop"' in run("cat", node.dir + "-audit.log")
        same([line for line in node.log().splitlines() if re.search("insecure|unencrypted|everybody", line)], [])
