"""An unmodified kube-apiserver, controller manager and scheduler, stored in a Skein node, and our kubelet."""

import contextlib
import json
import os
import sys
import time

from ..harness import ROOT, nodes, wait
from . import network
from .api import API, API_PORT, TOKEN, APIError
from .kubelet import ZONES
from .network import HOST

PROGRAMS = os.path.join(ROOT, ".build/kubernetes-1.34/bin")
# The command after it is the first process of a namespace. When that ends, so do all its descendants.
PID_NAMESPACE = "unshare", "--pid", "--kill-child", "--mount-proc"
CONTROLLERS = ("clusterrole-aggregation,deployment,disruption,endpointslice,garbagecollector,job,namespace,nodelifecycle,persistentvolume-binder,"
               "pv-protection,pvc-protection,replicaset,root-ca-cert-publisher,serviceaccount,statefulset")
# Only pods use service accounts here.
AUDIT_POLICY = {"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "omitStages": ["RequestReceived"], "rules": [
    {"userGroups": ["system:serviceaccounts"], **rule} for rule in (
        {"level": "Request", "verbs": ["delete", "deletecollection"]},
        {"level": "Request", "resources": [{"resources": ["pods/eviction"]}]},
        {"level": "Metadata"})]}


def kubeconfig(directory, namespace):
    cluster = {"server": "https://%s:%d" % (HOST, API_PORT), "certificate-authority": os.path.join(directory, "ca.crt")}
    return json.dumps({"apiVersion": "v1", "kind": "Config", "current-context": "test",
                       "clusters": [{"name": "test", "cluster": cluster}], "users": [{"name": "admin", "user": {"token": TOKEN}}],
                       "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin", "namespace": namespace}}]})


def kubectl_variables(directory):
    return {"PATH": PROGRAMS + os.pathsep + os.environ["PATH"], "KUBECONFIG": os.path.join(directory, "kubeconfig"),
            "KUBECACHEDIR": os.path.join(directory, "cache")}


class ControlPlane:
    """Its files and logs are in the site's directory."""

    def __init__(self, site):
        self.site, self.processes = site, {}
        network.set_up(site)
        # The control plane inherits this priority. Its controllers work serially, so every test stalls if the pods starve them.
        priority = os.getpriority(os.PRIO_PROCESS, 0)
        with contextlib.suppress(PermissionError):
            os.setpriority(os.PRIO_PROCESS, 0, priority - 5)
        # One node without fsync leaves the machine to the clusters under test. `scripts/test etcd` tests failovers of this store.
        site.node("store", "etcd-port 2379", "appendfsync no", "allow-write-loss yes", "request-timeout 30000", "queue-wait-limit 0").start().ready()
        self.start_api_server()
        api = API(site.dir)
        self.wait(lambda: api.send("GET", "/readyz"), "kube-apiserver is ready")
        common = "--kubeconfig=" + site.file("kubeconfig", kubeconfig(site.dir, "default")), "--leader-elect=false", "--secure-port=0"
        self.start("kube-controller-manager", *common, "--controllers=" + CONTROLLERS, "--root-ca-file=" + site.path("ca.crt"),
                   "--kube-api-qps=200", "--kube-api-burst=200", "--node-monitor-grace-period=5m", "--pvclaimbinder-sync-period=3s")
        self.start("kube-scheduler", *common)
        os.setpriority(os.PRIO_PROCESS, 0, priority)
        self.spawn("kubelet", *PID_NAMESPACE, sys.executable, "-B", "-m", __package__ + ".kubelet", site.dir)
        self.wait(lambda: api.get("serviceaccounts", "default", "default") and api.get("leases", "kube-node-lease", max(ZONES)),
                  "the controllers and the kubelet run")

    def start_api_server(self):
        site = self.site
        certificate, key = site.path("server.crt"), site.path("server.key")
        issued = site.authority().issue("server", names="DNS:kubernetes.default.svc,IP:%s,IP:%s" % (HOST, network.API_SERVICE))
        for source, target in zip(issued, (certificate, key)):
            os.rename(source, target)
        self.start(
            "kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--bind-address=" + HOST, "--advertise-address=" + HOST,
            "--secure-port=%d" % API_PORT, "--tls-cert-file=" + certificate, "--tls-private-key-file=" + key,
            "--service-cluster-ip-range=" + network.SERVICE_RANGE, "--service-account-issuer=https://kubernetes.default.svc",
            "--service-account-key-file=" + certificate, "--service-account-signing-key-file=" + key,
            "--authorization-mode=RBAC", "--token-auth-file=" + site.file("tokens", TOKEN + ",admin,1,system:masters\n"),
            "--audit-policy-file=" + site.file("audit-policy", json.dumps(AUDIT_POLICY)), "--audit-log-path=" + site.path("audit"),
            "--audit-log-maxsize=10000", "--enable-priority-and-fairness=false", "--disable-admission-plugins=TaintNodesByCondition",
            # Our kubelet speaks WebSocket, and not SPDY.
            "--feature-gates=TranslateStreamCloseWebsocketRequests=false")

    def start(self, program, *options):
        # Fewer garbage collections save processor time.
        self.spawn(program, "env", "GOGC=300", os.path.join(PROGRAMS, program), *options)

    def spawn(self, name, *command):
        with open(self.site.path(name + ".log"), "w") as log:
            self.processes[log.name] = nodes.spawn(self.site.cleanup, *command, stdout=log, stderr=log)

    def check(self):
        for log, process in self.processes.items():
            assert process.poll() is None, "a process has ended; see " + log

    def wait(self, condition, what):
        def holds():
            time.sleep(0.2)
            self.check()
            with contextlib.suppress(APIError):
                return condition()
        wait(holds, what, 180)
