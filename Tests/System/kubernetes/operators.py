"""The operator of one test: conf/kubernetes/operator.yaml, moved to the test's namespace and limited to it."""

import fcntl
import os
import re

import yaml

from ..harness import ROOT, same
from .support import wait

NAME = "skein-operator"
MANIFEST = os.path.join(ROOT, "conf/kubernetes/operator.yaml")
ACTION = re.compile(r" action cluster=\S+ name=(\w+)")

# The operator pauses after it has logged an action, so the signal arrives before the next one.
KILL_AFTER_EACH_ACTION = """
while echo starting; do
    sh -c 'echo ${$}; exec skein-operator "$@"' - "$@" | {
        read -r pid
        while read -r line; do
            case $line in *" action cluster="*) kill -KILL $pid ;; esac
            printf '%s\\n' "$line"
        done
    }
done
"""


def manifest(namespace="skein-system"):
    """The objects that install the operator, by kind."""
    with open(MANIFEST, encoding="utf-8") as file:
        return {item["kind"]: item for item in yaml.safe_load_all(file.read().replace("skein-system", namespace)) if item}


def define(site, definition):
    """Discovery lists a resource only after its definition is established."""
    site.apply(definition)
    plural = definition["spec"]["names"]["plural"]
    wait(lambda: site.api.discover() or plural in site.api.resources, "the API server has " + plural, 120)


def install(site):
    """Installs what belongs to no namespace, once for all tests."""
    objects = manifest()
    with open(site.environment.path("installed"), "a") as mark:
        fcntl.flock(mark, fcntl.LOCK_EX)
        if os.path.getsize(mark.name) == 0:
            site.apply(objects["ClusterRole"])
            define(site, objects["CustomResourceDefinition"])
            mark.write("yes")
    site.api.discover()


class Operator:
    def __init__(self, site, is_killed=False, replicas=1, lease_seconds=60, image=None):
        """`is_killed`: with SIGKILL, after every action."""
        install(site)
        self.site = site
        objects = manifest(site.namespace)
        objects["ClusterRoleBinding"]["metadata"]["name"] = site.namespace
        self.deployment = objects["Deployment"]
        self.deployment["spec"]["replicas"] = replicas
        pod = self.deployment["spec"]["template"]["spec"]
        self.container = pod["containers"][0]
        self.container.update(image=image or site.operator_image, args=[
            "--namespace", site.namespace, "--poll-interval-ms", "500", "--lease-seconds", str(lease_seconds)])
        if is_killed:
            self.container["command"] = ["sh", "-c", KILL_AFTER_EACH_ACTION, "-"]
            pod["terminationGracePeriodSeconds"] = 1
        for kind in "ServiceAccount", "ClusterRoleBinding", "Role", "RoleBinding", "Deployment":
            site.apply(objects[kind])

    def pods(self):
        return [pod["metadata"]["name"] for pod in self.site.list("pods", labelSelector="app.kubernetes.io/name=" + NAME)]

    def leader(self):
        lease = self.site.get("leases", NAME)
        return next((pod for pod in self.pods() if lease and lease["spec"].get("holderIdentity", "").startswith(pod)), None)

    def upgrade(self):
        """Replaces the operator of another image by the one under test."""
        former = self.pods()
        self.container["image"] = self.site.operator_image
        self.site.apply(self.deployment)
        wait(lambda: not set(former) & set(self.pods()) and self.leader(), "the new operator leads", 240)

    def scale(self, replicas):
        self.deployment["spec"]["replicas"] = replicas
        self.site.apply(self.deployment)
        wait(lambda: len(self.pods()) == replicas, "the operator has %d pods" % replicas)

    def log(self):
        return "".join(map(self.site.logs, self.pods()))

    def actions_by_run(self):
        return [ACTION.findall(run) for run in self.log().split("starting\n")]

    def requests(self, since=0):
        """Its entries in the API server's audit log."""
        user = "system:serviceaccount:%s:%s" % (self.site.namespace, NAME)
        return [entry for entry in self.site.audit() if entry["user"]["username"] == user and entry["time"] >= since and "objectRef" in entry]

    def writes(self, since):
        return [(entry["verb"], resource(entry)) for entry in self.requests(since) if entry["verb"] not in ("get", "list")]

    def await_passes(self, count=3):
        """Gives it the chance to do what it must not do. Each pass lists the pods."""
        def passes():
            return sum((entry["verb"], resource(entry)) == ("list", "pods") for entry in self.requests())

        target = passes() + count
        wait(lambda: passes() > target, "the operator has made %d passes" % count, 240)

    def check_deletions(self):
        unconditional = []
        for entry in self.requests():
            if entry["verb"] == "delete" or resource(entry) == "pods/eviction":
                body = entry.get("requestObject", {})
                if not body.get("deleteOptions", body).get("preconditions", {}).get("uid"):
                    unconditional.append(entry["objectRef"])
        same(unconditional, [], "deletions without a UID precondition")


def resource(entry):
    """The resource of an audit entry, as a role names it."""
    return "/".join(filter(None, map(entry["objectRef"].get, ["resource", "subresource"])))
