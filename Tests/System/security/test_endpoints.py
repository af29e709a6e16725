"""Every endpoint of the admin API, on a cluster that is set up by the production checklist."""

import json
import os
import re
import types

from ..harness import ROOT, TOOL, run, wait
from .production import Production

# The operation as docs/using/openapi.yaml names it, the request's body, and what must hold for the reply, or for the message of a
# change once it is done. They run in this order, for each kind of login. `{name}` is replaced as `every_endpoint` says.
ENDPOINTS = [
    ("GET status", None, lambda reply: len(reply["nodes"]) == 3),
    ("GET nodes", None, lambda reply: [node["name"] for node in reply["nodes"]] == ["n1", "n2", "n3"]),
    ("GET groups", None, lambda reply: reply["groups"][0]["nodes"] == ["n1", "n2", "n3"]),
    ("GET balance", None, lambda reply: reply),
    ("PATCH settings", {"settings": {"maxclients": "900"}}, lambda reply: [each["error"] for each in reply["results"]] == [None] * 3),
    ("GET settings", None, lambda reply: [each["value"] for each in reply["settings"] if each["name"] == "maxclients"] == ["900"]),
    ("GET events", None, lambda reply: reply["missing"] == [] and "setting-changed" in [each["kind"] for each in reply["events"]]),
    ("GET slowlog", None, lambda reply: reply["missing"] == []),
    ("GET metrics", None, lambda reply: reply["missing"] == []),
    ("GET hot-keys", None, lambda reply: reply["missing"] == []),
    ("GET largest-keys", None, lambda reply: reply["keys"][0]["key"].startswith("key:")),
    ("POST backups", {"keep": 1}, lambda message: message.startswith("20 keys in ")),
    ("GET backups", None, lambda reply: [backup["keys"] for backup in reply["backups"]] == [20]),
    ("POST groups/{group}/transfer", {"node": "{leader}"}, lambda message: message),
    ("POST groups/{group}/split", None, lambda message: "has the slots" in message),
    ("POST nodes", {"address": "{address}", "cluster_port": "{cluster_port}"}, lambda message: "member" in message),
    ("POST nodes/{node}/drain", None, lambda message: message),
    ("DELETE nodes/{node}/drain", None, lambda message: message),
    ("DELETE nodes/{node}", None, lambda message: "no longer a member" in message),
    ("POST groups/{group}/merge", {"with": "{half}"}, lambda message: "has the slots" in message),
    ("GET operations", None, lambda reply: {each["state"] for each in reply["operations"]} == {"done"}),
    ("GET operations/{id}", None, lambda reply: reply["state"] == "done"),
]


def documented():
    with open(os.path.join(ROOT, "docs/using/openapi.yaml")) as file:
        paths = re.findall(r"(?m)^  /api/admin/(\S+):\n((?:   .*\n)*)", file.read())
    return {"%s %s" % (method.upper(), path) for path, text in paths for method in re.findall(r"(?m)^    (get|post|put|patch|delete):", text)}


def call(node, line, body, login, tls):
    """Returns the status and the reply; for a change, its message once it is done, and its id."""
    method, path = line.split(" ")
    status, text = node.request(method, "/api/admin/" + path, body and json.dumps(body), login, tls)
    reply = json.loads(text)
    if status != 202:
        return types.SimpleNamespace(status=status, reply=reply, id=None)
    state = lambda: call(node, "GET operations/" + reply["id"], None, login, tls).reply
    wait(lambda: state()["state"] != "running", line + " has ended", 60)
    assert state()["state"] == "done", "%s: %s" % (line, state()["message"])
    return types.SimpleNamespace(status=200, reply=state()["message"], id=reply["id"])


def test_every_endpoint(site):
    assert {line for line, _, _ in ENDPOINTS} == documented(), "the endpoints"
    cluster = Production(site, 3, "initial-groups 3", "auto-merge no", gateway=True)
    client, node = cluster.client(), cluster.members[0]
    for number in range(20):
        client.ok("SET", "key:%d" % number, number)
    client.ok("ACL", "SETUSER", "shop", "on", ">shop", "~shop:*", "+@all", "-@dangerous")
    foreign = cluster.authority.context(*cluster.authority.issue("nobody"))
    logins = {"password": (("admin", cluster.password), cluster.context), "token": (cluster.token(), cluster.context),
              "certificate": (None, cluster.certified)}
    wrong = {"password": (("admin", "guess"), cluster.context), "token": (cluster.token(aud="other"), cluster.context), "certificate": (None, foreign)}
    shop = {"password": (("shop", "shop"), cluster.context), "token": (cluster.token("shop"), cluster.context),
            "certificate": (None, cluster.authority.context(*cluster.authority.issue("shop")))}
    client.ok("CONFIG", "SET", "auth-delay", 0)
    for number, (kind, login) in enumerate(logins.items(), 1):
        spare = cluster.node("spare%d" % number, "join yes").start()
        values = dict(group=number, half=2 + 2 * number, leader="n%d" % (number % 3 + 1), node=spare.name, address="127.0.0.1:%d" % spare.tls,
                      cluster_port=spare.peer_port, id="0")
        for line, body, holds in ENDPOINTS:
            line = line.format(**values)
            body = body and {name: values.get(value[1:-1], value) if isinstance(value, str) else value for name, value in body.items()}
            assert call(node, line, body, *wrong[kind]).status == 401, "%s with a wrong %s" % (line, kind)
            if not line.startswith("GET"):
                assert call(node, line, body, *shop[kind]).status == 403, "%s with an application's %s" % (line, kind)
                wait(lambda: call(node, "GET status", None, *login).reply["safe_to_stop_a_node"], "the cluster has settled", 60)
            result = call(node, line, body, *login)
            assert result.status == 200 and holds(result.reply), "%s with a %s: %r" % (line, kind, result)
            values["id"] = result.id or values["id"]
        spare.kill()
    run(TOOL, "backup", "verify", node.backup_dir, "--encryption-key-file", cluster.key_file)


def test_backup_of_groups_on_other_nodes(site):
    """The gateway's node holds only some groups, and its certificate does not name the address at which the gateway reaches it."""
    cluster = Production(site, 2, "initial-groups 2", "replication-factor 1", "tls-auth-clients yes", gateway=True, start=False)
    first, second = cluster.members
    certificate, key = cluster.authority.issue("node", names="DNS:localhost")
    first.lines += ["tls-cert-file " + certificate, "tls-key-file " + key]
    cluster.context = cluster.certified
    cluster.start()
    client, login = cluster.client(), (cluster.token(), cluster.certified)
    for number in range(20):
        client.ok("SET", "key:%d" % number, number)
    wait(lambda: ["n2"] in [group["nodes"] for group in call(first, "GET groups", None, *login).reply["groups"]], "only n2 holds a group")
    assert call(first, "POST backups", None, *login).reply.startswith("20 keys in ")
    wait(lambda: re.search(r'"user":"admin","addr":"127.0.0.1:0".*"method":"gateway"', run("cat", second.audit_log)), "n2 has audited the caller")


def test_backups_go_to_a_local_directory(site):
    assert "backup-dir must be a local path" in site.node("n1", "http-port {http}", "backup-dir s3://bucket/skein").refusal()
