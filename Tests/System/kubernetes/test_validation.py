"""What the API server makes of a SkeinCluster before any operator sees it."""

import pathlib
import re

from ..harness import ROOT
from .api import APIError
from .operators import install, manifest

ARCHIVE, OTHER_ARCHIVE = {"url": "s3://backups/a"}, {"url": "file:///backups/b"}

# A spec, and part of the message that refuses it.
INVALID = [
    ({"image": None}, "spec.image"),
    ({"replica": 5}, "field not declared"),
    ({"replicas": 2}, "greater than or equal to 3"),
    ({"replicas": 65}, "less than or equal to 64"),
    ({"resources": {"limits": {"memory": "2gb"}}}, "spec.resources.limits.memory"),
    *(({"storage": {"size": size}}, "must be a size such as") for size in ("10GB", "10", "500m", "0Gi", "-1Gi")),
    ({"storage": {"whenDeleted": "Keep"}}, '"Retain", "Delete"'),
    ({"config": {"initial-cluster": ""}}, "initial-cluster is reserved"),
    ({"config": {"requirepass": "x"}}, "use spec.secrets"),
    ({"config": {"archive-url": "s3://a/b"}}, "use spec.backup"),
    *(({"config": {name: "no"}}, "only lowercase letters") for name in ("JOIN", "join ", "join\n")),
    ({"config": {"timeout": "0\njoin no"}}, "must be one line"),
    ({"secrets": {"passwordSecret": "../other"}}, "spec.secrets.passwordSecret"),
    ({"etcdTenants": [{"name": "a", "port": 2379}, {"name": "b", "port": 2379}]}, "its own port"),
    ({"etcdTenants": [{"name": "a", "port": 2379}, {"name": "a", "port": 2380}]}, "duplicate"),
    ({"etcdTenants": [{"name": "a", "port": 6379}]}, "are reserved"),
    ({"backup": {"url": "https://backups/a"}}, "must be s3://"),
    ({"restoreFrom": ARCHIVE | {"time": "2026-12-18T09:30:00"}}, "must be a time such as"),
    ({"restoreFrom": ARCHIVE, "backup": ARCHIVE}, "its own archive"),
    ({"restoreFrom": ARCHIVE, "standbyOf": ARCHIVE}, "exclude each other"),
    ({"standbyOf": ARCHIVE, "backup": OTHER_ARCHIVE}, "promote it"),
    # In a NetworkPolicy, an empty list admits everybody.
    ({"networkPolicy": {"enabled": True, "from": []}}, "at least 1"),
]

# A spec, a patch, and part of the message that refuses the patch, or None.
CHANGES = [
    ({}, {"storage": {"size": "10G"}}, "cannot shrink"),
    ({}, {"storage": {"size": "1.5Ti"}}, None),
    ({}, {"storage": {"size": "10240Mi"}}, None),
    ({"storage": {"size": "20Gi"}}, {"storage": None}, "cannot shrink"),
    ({}, {"storage": {"storageClassName": "fast"}}, "immutable"),
    ({"storage": {"storageClassName": "fast"}}, {"storage": {"storageClassName": "slow"}}, "immutable"),
    ({"storage": {"storageClassName": "fast"}}, {"storage": None}, "immutable"),
    ({}, {"secrets": {"tlsSecret": "a"}}, "TLS cannot be turned on or off"),
    ({"secrets": {"tlsSecret": "a"}}, {"secrets": {"tlsSecret": "b"}}, None),
    ({"secrets": {"encryptionKeySecret": "a"}}, {"secrets": None}, "encryption cannot be turned on or off"),
    ({}, {"restoreFrom": ARCHIVE}, "only at creation"),
    ({"restoreFrom": ARCHIVE}, {"restoreFrom": {"time": "flushall-1-812"}}, "immutable"),
    ({"restoreFrom": ARCHIVE | {"time": "flushall-1-812"}}, {"backup": OTHER_ARCHIVE}, None),
    ({}, {"standbyOf": ARCHIVE}, "cannot become a standby"),
    ({"standbyOf": ARCHIVE}, {"standbyOf": OTHER_ARCHIVE}, "immutable"),
    ({"standbyOf": ARCHIVE}, {"standbyOf": None, "backup": OTHER_ARCHIVE}, None),
]


def create(site, name, spec):
    return site.apply({"apiVersion": "skein.dev/v1alpha1", "kind": "SkeinCluster", "metadata": {"name": name},
                       "spec": {"image": "skein:1", "paused": True} | spec})


def expect(refusal, request, *arguments):
    try:
        request(*arguments)
    except APIError as error:
        assert refusal and refusal in error.message, "%s: %s" % (arguments, error.message)
    else:
        assert not refusal, "accepted: %s" % (arguments,)


def test_invalid_specs(site):
    install(site)
    for spec, refusal in INVALID:
        expect(refusal, create, site, "db", spec)
    for name, refusal in ("a" * 50, None), ("a" * 51, "at most 50"), ("a.b", "no dots"), ("1a", "a letter"), ("a-headless", "reserved"):
        expect(refusal, create, site, name, {})


def test_invalid_changes(site):
    install(site)
    for number, (spec, patch, refusal) in enumerate(CHANGES):
        create(site, "db%d" % number, spec)
        expect(refusal, site.patch, "skeinclusters", "db%d" % number, {"spec": patch})
    expect("greater than or equal to 3", site.patch, "skeinclusters", "db0/scale", {"spec": {"replicas": 1}})


def test_documented_fields(site):
    install(site)
    spec = create(site, "db", {})["spec"]
    assert [spec["replicas"], spec["storage"], spec["secrets"]] == [3, {"size": "10Gi", "whenDeleted": "Retain"}, {"passwordGraceSeconds": 300}]
    table = pathlib.Path(ROOT, "docs/operating/kubernetes-reference.md").read_text().split("\n## Fields\n")[1].split("\n## ")[0]
    documented = {name for cell in re.findall(r"(?m)^\| ([^|]*)", table) for name in re.findall("`(.*?)`", cell)}
    schema = manifest()["CustomResourceDefinition"]["spec"]["versions"][0]["schema"]["openAPIV3Schema"]
    fields = set()
    for name, field in schema["properties"]["spec"]["properties"].items():
        fields |= {name} if name in documented or "properties" not in field else {name + "." + part for part in field["properties"]}
    assert documented ^ fields == set(), "fields that only the document or only the schema has"
