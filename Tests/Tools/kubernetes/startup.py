"""What a pod does by itself: conf/docker/skein-pod."""

import pathlib

from ..security.support import Authority
from .clusters import Cluster, put_secret, secret
from .features import request
from .operators import Operator
from .recovery import SECRETS, archived_cluster, await_archive
from .support import same, trial


@trial
def secured_without_the_operator(site):
    def settings():
        return [cluster.call("CONFIG", "GET", name, pod="db-1")[1] for name in ("zone", "host", *directives)]

    authority = Authority(site.directory, "ca")
    files = *authority.issue("db", names="DNS:db.{0}.svc,DNS:*.db-headless.{0}.svc".format(site.namespace)), authority.file
    put_secret(site, "tls", {key: pathlib.Path(file).read_text() for key, file in zip(["tls.crt", "tls.key", "ca.crt"], files)})
    put_secret(site, "key", {"encryption.key": "5e" * 32})
    directives = {"masteruser": "\"é' \\n $(NAME)", "maxmemory-evict-prefixes": "a: b\":", "http-allowed-hosts": "a.org b.org"}
    cluster = Cluster(Operator(site), tls=authority.context(), config=directives,
                      secrets={"tlsSecret": "tls", "encryptionKeySecret": "key"}).settle()
    same(cluster.call("SET", "card", "confidential"), "OK")
    site.exec("db-1", "grep", "-rq", "confidential", "/data", code=1)
    site.exec("db-1", "skein-pod", "cli", "status", "--wait", "--timeout", "30")
    # As the PodMonitor asks.
    same(request(cluster, 8081, "/metrics", Authorization="Bearer " + secret(site, "db-credentials", "password"))[0], 200)
    redirects = {cluster.call("SET", "a", "1", pod=pod, port=6380) for pod in cluster.pods()} - {"OK"}
    assert redirects and all(reply.endswith(".db-headless.%s.svc:6380" % site.namespace) for reply in redirects), redirects

    cluster.operator.scale(0)
    zone, host, *_ = settings()
    taken = {pod["spec"]["nodeName"] for pod in cluster.objects("pods").values()}
    free = next(node["metadata"]["name"] for node in site.list("nodes") if node["metadata"]["name"] not in taken)
    for node, label in (host, host), (free, ""):
        site.patch("statefulsets", "db", {"spec": {"template": {"spec": {"nodeName": node}}}})
        cluster.restart("db-1")
        same(settings(), [zone, label, *directives.values()], "on " + node)
    same(cluster.call("GET", "card", pod="db-1"), "confidential")


@trial
def repeated_restore(site):
    """The init container finds the remains of an interrupted restore, and then runs again after a complete one."""
    script = """
        if [ $NAME = copy-0 ]; then touch /data/unfinished-restore /data/wal-0000000000000001.log; fi
        skein-pod restore "$@" && skein-pod restore --archive=file:///missing"""
    source, archive, _ = archived_cluster(site)
    same(source.call("SET", "key", "value"), "OK")
    await_archive(source)
    source.delete()
    template = {"spec": {"initContainers": [{"name": "restore", "command": ["sh", "-c", script, "-"]}]}}
    copy = Cluster(source.operator, "copy", secrets=SECRETS, restoreFrom=archive, podTemplate=template).settle()
    same(copy.call("GET", "key"), "value")
