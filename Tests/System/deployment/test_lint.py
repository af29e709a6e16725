"""Checks the files under conf for systemd, Docker, Kubernetes and Helm, with tools that need neither a
Docker daemon nor a cluster. requirements.txt lists them."""

import base64
import os
import re
import sys
import tempfile

import compose_spec
import helm_python
import kubernetes_validate
import pytest
import yaml

from ..harness import ROOT, SERVER, run

CHART, MANIFESTS = "conf/helm/skein", "conf/kubernetes/skein.yaml"
OPERATOR_CHART, OPERATOR_MANIFESTS = "conf/helm/skein-operator", "conf/kubernetes/operator.yaml"
COMPOSE = ["conf/docker/compose.yaml", "conf/docker/compose.5.yaml", "conf/docker/node.yaml"]
SECRET = "/secret/cluster.secret"  # in the containers
TOOLS = os.path.dirname(sys.executable)
YAML_RULES = """{extends: default, rules: {document-start: disable, comments-indentation: disable,
    line-length: {max: 120, allow-non-breakable-words: true}, indentation: {indent-sequences: whatever}}}"""

# Sets what the chart's defaults leave out, so that every line of it is rendered.
EVERYTHING = {
    "image": {"registry": "registry.example.com", "tag": "1"}, "imagePullSecrets": [{"name": "registry"}],
    "fullnameOverride": "store", "replicaCount": 5, "skeinConfig": "maxmemory 1gb\nloglevel verbose\n",
    "service": {"type": "LoadBalancer", "annotations": {"a": "b"}}, "dataStorage": {"className": "local"},
    "resources": {"requests": {"memory": "1Gi"}, "limits": {"memory": "1Gi"}}, "affinity": {"nodeAffinity": {}},
    "nodeSelector": {"disk": "nvme"}, "tolerations": [{"key": "store", "operator": "Exists"}],
    "priorityClassName": "high", "serviceAccount": {"name": "archiver"}, "podAnnotations": {"a": "b"}, "podLabels": {"a": "b"},
    "clusterSecret": {"existingSecret": "ours"}, "extraEnv": [{"name": "SKEIN_USER", "value": "operator"}],
    "extraVolumes": [{"name": "tls", "secret": {"secretName": "tls"}}],
    "extraVolumeMounts": [{"name": "tls", "mountPath": "/tls"}],
    "founded": True, "securityContext": {"readOnlyRootFilesystem": False}, "podSecurityContext": {"fsGroup": 7},
    "etcdPorts": {"default": 2379, "staging": 2391},
    "metrics": {"podMonitor": {"enabled": True, "extraLabels": {"release": "prometheus"}}},
}
OPERATOR_EVERYTHING = {"extraArgs": ["--lease-seconds=30"]} | {name: EVERYTHING[name] for name in (
    "image", "imagePullSecrets", "resources", "affinity", "nodeSelector", "tolerations", "priorityClassName")}
NO_SCHEMA = ["PodMonitor"]  # of the Prometheus Operator


@pytest.fixture(autouse=True)
def in_repository(monkeypatch):
    monkeypatch.chdir(ROOT)


def render(values, folder=CHART, namespace="default"):
    """The chart's manifests as text, without its notes."""
    with helm_python.Chart.load(folder) as chart:
        files = chart.render(values, name=os.path.basename(folder), namespace=namespace)
    texts = [text.strip() for path, text in sorted(files.items()) if path.endswith(".yaml")]
    return "\n---\n".join(text for text in texts if text) + "\n"


def check_schemas(manifests):
    for manifest in manifests:
        if manifest["kind"] not in NO_SCHEMA:
            kubernetes_validate.validate(manifest, "1.37", strict=True)


@pytest.mark.parametrize("values", [{}, {"httpPort": 0}, EVERYTHING], ids=["defaults", "no-http", "everything"])
def test_manifests(values):
    manifests = list(yaml.safe_load_all(render(values)))
    check_schemas(manifests)
    of_kind = {manifest["kind"]: manifest for manifest in manifests if not manifest["metadata"]["name"].endswith("-founding")}
    for port in values.get("etcdPorts", {}).values():
        naming = {manifest["kind"] for manifest in manifests if re.search(r"\b%d\b" % port, str(manifest))}
        assert {"ConfigMap", "NetworkPolicy", "Service", "StatefulSet"} <= naming, port
    arguments = of_kind["StatefulSet"]["spec"]["template"]["spec"]["containers"][0]["args"]
    assert ("--initial-cluster" in str(of_kind["StatefulSet"])) != values.get("founded", False), "it is there until founded is set"
    name = of_kind["StatefulSet"]["metadata"]["name"]
    configuration = of_kind["ConfigMap"]["data"]["skein.conf"]
    check_node(configuration.replace("include /run/skein/pod.conf", "bind *\nnode-name %s-0" % name), [
        argument.replace("$(NAMESPACE)", "default") for argument in arguments],
        *(base64.b64decode(manifest["data"]["cluster.secret"]).decode() for manifest in manifests if manifest["kind"] == "Secret"))


def test_operator():
    of_kind = {manifest["kind"]: manifest for manifest in yaml.safe_load_all(render(OPERATOR_EVERYTHING, OPERATOR_CHART))}
    check_schemas(of_kind.values())
    assert of_kind["CustomResourceDefinition"]["metadata"].get("annotations", {}).get("helm.sh/resource-policy") == "keep", "helm uninstall would delete every SkeinCluster"


def check_node(configuration, arguments, secret="0" * 64):
    """Asks the server whether a node would start with this, if SECRET had the given contents."""
    with tempfile.TemporaryDirectory() as directory:
        def moved(text):
            return text.replace(SECRET, directory + "/secret")
        for name, text in ("skein.conf", moved(configuration)), ("secret", secret):
            with open(os.path.join(directory, name), "w", encoding="utf-8") as file:
                file.write(text)
        run(SERVER, directory + "/skein.conf", *map(moved, arguments), "--check-config")


def test_compose():
    for path in COMPOSE:
        with open(path, encoding="utf-8") as file:
            text = file.read()
        compose_spec.PyCompose.from_yaml(text)
        for service in yaml.safe_load(text)["services"].values():
            if "command" in service:
                check_node("include conf/docker/skein.conf", service["command"])


def test_unit():
    """The unit with a program that exists here. With an exposure of more than 1.4 (of 10), a protection is gone."""
    with open("conf/systemd/skein-server.service", encoding="utf-8") as file:
        text = re.sub("(?m)^ExecStart=[^ ]*", "ExecStart=/bin/true", file.read())
    with tempfile.TemporaryDirectory() as directory:
        unit = os.path.join(directory, "skein-server.service")
        with open(unit, "w", encoding="utf-8") as file:
            file.write(text)
        # It ends with 0 even if settings are misspelt, and also reports what is wrong with other units.
        assert "skein-server" not in run("systemd-analyze", "verify", "--man=no", unit, code=None)
        run("systemd-analyze", "security", "--offline=true", "--no-pager", "--threshold=14", unit)


def default_manifests():
    # A secret in a published file would be none.
    return """# Rendered from the Helm chart in conf/helm/skein: scripts/test render
# Make the nodes' secret first:
#   kubectl create secret generic skein --from-literal=cluster.secret="$(openssl rand -hex 32)"
""" + render({"clusterSecret": {"existingSecret": "skein"}})


def operator_manifests():
    return """# Rendered from the Helm chart in conf/helm/skein-operator: scripts/test render
# Deleting the CustomResourceDefinition deletes every SkeinCluster. To remove only the operator:
#   kubectl delete -f operator.yaml -l app.kubernetes.io/name=skein-operator
apiVersion: v1
kind: Namespace
metadata:
  name: skein-system
  labels:
    pod-security.kubernetes.io/enforce: restricted
---
""" + render({}, OPERATOR_CHART, "skein-system")


def rendered_files():
    return {MANIFESTS: default_manifests(), OPERATOR_MANIFESTS: operator_manifests()}


def main():
    """`scripts/test render` writes conf/kubernetes from the Helm charts."""
    os.chdir(ROOT)
    for path, manifests in rendered_files().items():
        with open(path, "w", encoding="utf-8") as file:
            file.write(manifests)


def test_manifests_match_the_charts():
    for path, manifests in rendered_files().items():
        with open(path, encoding="utf-8") as file:
            assert file.read() == manifests, "%s differs from the chart: run scripts/test render" % path


def test_linters():
    # Pinned versions of Debian's packages are gone as soon as there is a fixed one.
    run(os.path.join(TOOLS, "hadolint"), "--ignore", "DL3008", "conf/docker/Dockerfile")
    run(os.path.join(TOOLS, "shellcheck"), "conf/docker/entrypoint", "conf/docker/serves", "conf/docker/skein-pod")
    run(os.path.join(TOOLS, "yamllint"), "--strict", "-d", YAML_RULES, *COMPOSE, MANIFESTS, OPERATOR_MANIFESTS,
        *(chart + file for chart in (CHART, OPERATOR_CHART) for file in ("/Chart.yaml", "/values.yaml")))
    for chart in CHART, OPERATOR_CHART:
        assert not [message["error"] for message in helm_python.lint(chart)["messages"] if message["severity"] > 1]
