"""The kubelet itself, on which the other tests rely, and the manifest that needs no operator."""

import os
import secrets

from ..harness import ROOT, run
from ..harness.marks import slow
from .support import wait


def is_ready(site, name):
    pod = site.get("pods", name)
    return pod and any(each["ready"] for each in pod["status"].get("containerStatuses", ()))


def create_pod(site, name, script, volumes=(), **container):
    security = {"runAsNonRoot": True, "allowPrivilegeEscalation": False, "readOnlyRootFilesystem": True,
                "capabilities": {"drop": ["ALL"]}, "seccompProfile": {"type": "RuntimeDefault"}}
    container = {"name": "main", "image": "skein:1", "args": ["sh", "-c", script], "securityContext": security} | container
    site.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name},
                "spec": {"containers": [container], "volumes": volumes, "terminationGracePeriodSeconds": 2}})


@slow
def test_containers(site):
    def events(pod):
        return [event.what for event in site.history() if event.pod == pod]

    create_pod(site, "missing", "true", image="skein:missing")
    create_pod(site, "crashing", "skein-server", image="skein:crashing")
    create_pod(site, "hung", "sleep 600", livenessProbe={"exec": {"command": ["sleep", "600"]}, "periodSeconds": 1, "failureThreshold": 1})
    create_pod(site, "shell", "echo $(NAME); sleep 600", [{"name": "settings", "configMap": {"name": "settings"}}],
               volumeMounts=[{"name": "settings", "mountPath": "/settings"}],
               env=[{"name": "NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}])
    for name, reason in ("missing", "ImagePullBackOff"), ("crashing", "CrashLoopBackOff"), ("shell", '"settings" not found'):
        wait(lambda: reason in str(site.get("pods", name)["status"]), "%s reports %s" % (name, reason))
    for value in "one", "two":
        site.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "settings"}, "data": {"key": value}})
        wait(lambda: is_ready(site, "shell") and site.exec("shell", "cat", "/settings/key") == value, "the volume has " + value)
    assert site.kubectl("logs", "shell") == "shell\n"
    assert "1000\ninput\n" in site.kubectl("exec", "-i", "shell", "--", "sh", "-c", "id -u; cat; exit 3", stdin="input\n", code=3)
    assert site.exec("shell", "touch", "/tmp/a", "/settings/a", "/usr/a", code=1).count("Read-only") == 3

    site.exec("shell", "sh", "-c", 'cd /var/run/secrets/kubernetes.io/serviceaccount && curl --cacert ca.crt -H "Authorization: Bearer $(cat token)" '
                                   "https://kubernetes.default.svc/api/v1/secrets")
    assert wait(lambda: [event["responseStatus"]["code"] for event in site.audit() if site.namespace in event["user"]["username"]],
              "the request is audited") == [403]

    site.kill("shell")
    wait(lambda: events("shell").count("ready") == 2 and events("hung").count("start") > 1, "the containers have restarted")
    site.delete("pods", "shell")
    wait(lambda: not site.get("pods", "shell"), "the grace period has ended")
    assert events("shell") == "start ready unready stop start ready terminate unready stop".split()


@slow
def test_plain_manifest(site):
    def redis_cli(host, *words):
        return run("redis-cli", "-h", "%s.%s.svc" % (host, site.namespace), *words, code=None).strip()

    site.apply({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "skein"}, "stringData": {"cluster.secret": secrets.token_hex(32)}})
    site.kubectl("apply", "-f", os.path.join(ROOT, "conf/kubernetes/skein.yaml"))
    wait(lambda: all(is_ready(site, "skein-%d" % number) for number in range(3)), "the pods are ready")
    wait(lambda: redis_cli("skein", "SET", "key", "value") == "OK", "the Service has endpoints")
    for _ in range(3):
        assert site.exec("skein-0", "redis-cli", "-h", "skein", "GET", "key") == "value\n"

    address = site.get("pods", "skein-1")["status"]["podIP"]
    site.delete("pods", "skein-1")
    wait(lambda: (site.get("pods", "skein-1") or {}).get("status", {}).get("podIP", address) != address, "the pod has a new address")
    wait(lambda: redis_cli("skein-1.skein-headless", "GET", "key") == "value", "the new pod serves")
