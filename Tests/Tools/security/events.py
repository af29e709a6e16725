"""Events on a cluster that is set up by the production checklist."""

import json

from ..trials import same, trial, wait
from .production import Production
from .support import TOOL, run


@trial
def encrypted_history(site):
    cluster = Production(site, 1)
    node, marker = cluster.members[0], "user-41c9e07a"
    cluster.client()("ACL", "SETUSER", marker, "on", ">p", "+@all", "-@admin")
    assert "NOPERM" in str(cluster.client(node, marker, "p")("SKEIN.ASK", "ALL", "SKEIN.EVENTS"))
    node.stop()
    with open(node.dir + "/history", "rb") as file:
        assert marker.encode() not in file.read()
    cluster.start()
    for login in "password", "certificate":
        report = json.loads(run(TOOL, "events", "-o", "json", "--kind", "users-changed", *cluster.options(login)))
        same([[event["fields"][name] for name in ("user", "arguments")] for event in report["events"]], [["admin", marker]])


@trial
def revoked_user(site):
    """Also on an open connection, and through the other nodes."""
    members = site.cluster(3)
    admin = members[0].client()
    wait(lambda: admin("ACL", "SETUSER", "viewer", "on", ">p", "+skein.events") == b"+OK", "the user exists")
    viewer = members[0].client("viewer", "p")
    requests = ["SKEIN.EVENTS"], ["SKEIN.ASK", "ALL", "SKEIN.EVENTS"]
    for request in requests:
        wait(lambda: "users-changed" in str(viewer(*request)), "the user sees events")
    admin.ok("ACL", "SETUSER", "viewer", "-skein.events")
    for request in requests:
        assert viewer(*request).startswith(b"-NOPERM")
