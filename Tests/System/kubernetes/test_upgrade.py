"""Upgrades the operator and a cluster of the previous release, as docs/operating/kubernetes.md describes."""

from ..harness import PREVIOUS
from ..harness.marks import slow
from .clusters import LIMIT_SECONDS, SkeinCluster
from .operators import Operator
from .support import wait
from .writer import Writer


@slow
def test_from_the_previous_release(site):
    def versions():
        return {line for pod in cluster.pods() for line in cluster.call("INFO", "raft", pod=pod).split() if "cluster_version" in line}

    operator = Operator(site, image="local%s/skein-operator" % PREVIOUS)
    cluster = SkeinCluster(operator, image="skein:previous").settle()
    writer = Writer(cluster)
    with cluster.step("upgrade of the operator"):
        operator.upgrade()
        operator.await_passes()
    for image in "skein:2", "skein:previous", "skein:2":
        with cluster.step("to %s, with the version held" % image, restarts=3):
            cluster.change(image=image, holdVersion=True)
        assert (cluster.images(), versions()) == ([image] * 3, {"raft_cluster_version:7"})
    with cluster.step("release of the hold"):
        cluster.change(holdVersion=False)
        wait(lambda: versions() == {"raft_cluster_version:8"}, "the cluster version has risen", LIMIT_SECONDS)
    writer.finish()
