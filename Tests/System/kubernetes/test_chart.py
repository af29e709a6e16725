"""The chart without an operator, as rendered in conf/kubernetes/skein.yaml."""

import pathlib
import secrets
import time

from ..harness import ROOT, run
from ..harness.marks import slow
from ..security.production import printed
from .clusters import CLAIMS, LIMIT_SECONDS, PodConnection, SkeinCluster, put_secret
from .support import wait
from .writer import Writer

PODS = ["skein-%d" % ordinal for ordinal in range(3)]


class Release:
    """The installed chart, with what a `Writer` needs of a cluster."""

    def __init__(self, site):
        self.site = site
        put_secret(site, "skein", {"cluster.secret": secrets.token_hex(32)})
        site.apply(pathlib.Path(ROOT, "conf/kubernetes/skein.yaml").read_text())
        self.await_rollout()

    def await_rollout(self):
        self.site.kubectl("rollout", "status", "--timeout=%ds" % LIMIT_SECONDS, "statefulset/skein")

    def follow(self, text):
        """Runs the block of docs/operating/deployment.md that contains the text, with kubectl in place of Helm."""
        step, = (block for block in printed("operating/deployment.md", "Kubernetes") if text in block)
        step = step.replace("helm upgrade skein conf/helm/skein --reuse-values --set replicaCount", "kubectl scale statefulset skein --replicas")
        run("sh", "-ec", step.replace("NAMESPACE", self.site.namespace), env=self.site.env)
        self.await_rollout()

    def connect(self):
        return PodConnection("skein.%s.svc" % self.site.namespace, 6379)

    call, measured = SkeinCluster.call, SkeinCluster.measured


@slow
def test_scaling(site):
    """No new connection may reach a node that has not joined yet, or was removed."""
    release = Release(site)
    release.follow("kubectl patch statefulset")
    writer = Writer(release, writes_per_connection=1)
    for count in 5, 3:
        release.follow("replicaCount=%d" % count)
        assert [len(release.call("SKEIN.NODES")), len(site.list(CLAIMS))] == [count, count], "members and claims"
    writer.finish()


@slow
def test_losing_all_volumes(site):
    """The record in the ConfigMap outlives the volumes and the pods."""
    def replies(*command):
        return [site.exec(pod, "redis-cli", *command, code=None).strip() for pod in PODS]

    def wipe(pods):
        since = time.time()
        site.wipe(*("data-" + pod for pod in pods))
        await_restart(pods, since)

    def await_restart(pods, since):
        wait(lambda: {event.pod for event in site.history() if event.time > since and event.what == "start"} >= set(pods), "they restart")
        wait(lambda: replies("PING") == ["PONG"] * 3, "the nodes run")

    release = Release(site)
    assert replies("SET", "kept", "value") == ["OK"] * 3
    wipe(PODS[:1])
    wait(lambda: replies("GET", "kept") == ["value"] * 3, "the emptied node has joined again")
    wipe(PODS)
    since = time.time()
    site.kubectl("delete", "pod", "--grace-period=1", *PODS)
    await_restart(PODS, since)
    time.sleep(10)  # far longer than founding takes
    refusals = replies("SET", "key", "value")
    assert all(reply.startswith("CLUSTERDOWN") and "has been a member" in reply for reply in refusals), refusals

    release.follow("skein-founding")
    assert [replies("EXISTS", "kept"), replies("SET", "key", "value")] == [["0"] * 3, ["OK"] * 3], "the cluster has started afresh"
