"""What a pod does by itself: conf/docker/skein-pod."""

import pathlib

from ..harness.marks import slow
from ..harness.site import Authority
from .clusters import SkeinCluster, put_secret, secret
from .operators import Operator
from .test_features import request
from .test_recovery import SECRETS, archived_cluster, await_archive


@slow
def test_secured_without_the_operator(site):
    def settings():
        return [cluster.call("CONFIG", "GET", name, pod="db-1")[1] for name in ("zone", "host", *directives)]

    authority = Authority(site.dir, "ca")
    files = *authority.issue("db", names="DNS:db.{0}.svc,DNS:*.db-headless.{0}.svc".format(site.namespace)), authority.file
    put_secret(site, "tls", {key: pathlib.Path(file).read_text() for key, file in zip(["tls.crt", "tls.key", "ca.crt"], files)})
    put_secret(site, "key", {"encryption.key": "5e" * 32})
    directives = {"masteruser": "\"é' \\n $(NAME)", "maxmemory-evict-prefixes": "a: b\":", "http-allowed-hosts": "a.org b.org"}
    cluster = SkeinCluster(Operator(site), tls=authority.context(), config=directives,
                      secrets={"tlsSecret": "tls", "encryptionKeySecret": "key"}).settle()
    assert cluster.call("SET", "card", "confidential") == "OK"
    site.exec("db-1", "grep", "-rq", "confidential", "/data", code=1)
    site.exec("db-1", "skein-pod", "cli", "status", "--wait", "--timeout", "30")
    # As the PodMonitor asks.
    assert request(cluster, 8081, "/metrics", Authorization="Bearer " + secret(site, "db-credentials", "password"))[0] == 200
    redirects = {cluster.call("SET", "a", "1", pod=pod, port=6380) for pod in cluster.pods()} - {"OK"}
    assert redirects and all(reply.endswith(".db-headless.%s.svc:6380" % site.namespace) for reply in redirects), redirects

    cluster.operator.scale(0)
    zone, host, *_ = settings()
    taken = {pod["spec"]["nodeName"] for pod in cluster.objects("pods").values()}
    free = next(node["metadata"]["name"] for node in site.list("nodes") if node["metadata"]["name"] not in taken)
    for node, label in (host, host), (free, ""):
        site.patch("statefulsets", "db", {"spec": {"template": {"spec": {"nodeName": node}}}})
        cluster.restart("db-1")
        assert settings() == [zone, label, *directives.values()], "on " + node
    assert cluster.call("GET", "card", pod="db-1") == "confidential"


@slow
def test_repeated_restore(site):
    """The init container finds the remains of an interrupted restore, and then runs again after a complete one."""
    script = """
        if [ $NAME = copy-0 ]; then touch /data/unfinished-restore /data/wal-0000000000000001.log; fi
        skein-pod restore "$@" && skein-pod restore --archive=file:///missing"""
    source, archive, _ = archived_cluster(site)
    assert source.call("SET", "key", "value") == "OK"
    await_archive(source)
    source.delete()
    template = {"spec": {"initContainers": [{"name": "restore", "command": ["sh", "-c", script, "-"]}]}}
    copy = SkeinCluster(source.operator, "copy", secrets=SECRETS, restoreFrom=archive, podTemplate=template).settle()
    assert copy.call("GET", "key") == "value"
