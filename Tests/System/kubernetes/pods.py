"""The life of a pod: init containers, probes, restarts, termination, and the status that reports them.

Three delays are shorter than a real kubelet's: the back-off after a crash, the update of volumes, and the period of a probe
that has not succeeded yet.
"""

import math
import shutil
import signal
import threading
import time

from ..harness import SLOWDOWN
from .api import CONNECTION_ERRORS, APIError, in_background, key, timestamp
from .containers import Process
from .network import HOST, Sandbox
from .volumes import Volume, Waiting

BACK_OFF_SECONDS_MAX, VOLUME_UPDATE_SECONDS, RETRY_SECONDS = 4, 1, 0.5
# While a running pod has this annotation, its volumes are not updated. A real kubelet lags by a minute or more.
FROZEN = "test.skein.dev/frozen-volumes"


class Pod:
    """`run` owns the pod. Each container has a thread of its own, and sets `changed`."""

    def __init__(self, kubelet, item):
        self.kubelet, self.api, self.item, self.spec = kubelet, kubelet.api, item, item["spec"]
        (self.namespace, self.name), self.uid = key(item), item["metadata"]["uid"]
        self.hostname, self.directory = self.spec.get("hostname", self.name[:63]), kubelet.path("pods", self.uid)
        self.volumes = {spec["name"]: Volume(self, spec) for spec in self.spec.get("volumes", ())}
        self.init_containers = [Container(self, spec, is_init=True) for spec in self.spec.get("initContainers", ())]
        self.containers = [Container(self, spec, is_init=False) for spec in self.spec["containers"]]
        self.changed, self.deleted, self.deadline = threading.Event(), threading.Event(), math.inf
        self.start_time, self.conditions, self.reported, self.sandbox, self.addresses = timestamp(), {}, None, None, {}

    def container(self, name=None):
        return next(each for each in self.containers + self.init_containers if name in (None, each.spec["name"]))

    def log(self, container):
        return self.kubelet.path("logs", "%s_%s_%s.log" % (self.namespace, self.name, container))

    def hosts(self):
        domain = "%s.%s.%s.svc.cluster.local " % (self.hostname, self.spec["subdomain"], self.namespace) if "subdomain" in self.spec else ""
        return "127.0.0.1 localhost\n%s %s%s\n" % (self.sandbox.address, domain, self.hostname)

    def request_token(self, projection):
        spec = {"expirationSeconds": projection["expirationSeconds"], "audiences": [projection["audience"]] if "audience" in projection else [],
                "boundObjectRef": {"apiVersion": "v1", "kind": "Pod", "name": self.name, "uid": self.uid}}
        try:
            path = self.api.path("serviceaccounts", self.namespace, self.spec["serviceAccountName"] + "/token")
            return self.api.request("POST", path, {"spec": spec})["status"]["token"]
        except (APIError, *CONNECTION_ERRORS) as error:
            raise Waiting("ContainerCreating", "no token: %s" % error) from error

    def update(self, item):
        """Takes the newest version of the pod, or None if it is gone."""
        self.item = item or self.item
        grace = item["metadata"].get("deletionGracePeriodSeconds") if item else 0
        if grace is not None:
            self.deadline = min(self.deadline, time.monotonic() + grace)
            self.deleted.set()

    def update_volumes(self):
        """Returns the errors."""
        errors = []
        for volume in self.volumes.values():
            try:
                volume.update()
            except Waiting as error:
                errors.append(error)
        return errors

    def run(self, number):
        self.sandbox = Sandbox(number, self.hostname)
        self.addresses = {"hostIP": HOST, "podIP": self.sandbox.address}
        finished = threading.Event()
        in_background(self.run_containers, finished)
        while not finished.is_set():
            if self.changed.wait(VOLUME_UPDATE_SECONDS):
                time.sleep(0.05)  # Changes come in bursts.
                self.changed.clear()
            if FROZEN not in self.item["metadata"].get("annotations", ()):
                with self.kubelet.starting:
                    self.update_volumes()
            self.report()
        self.sandbox.close()
        shutil.rmtree(self.directory, ignore_errors=True)
        self.report("Succeeded" if all(each.has_succeeded() for each in self.containers) else "Failed")
        self.deleted.wait()
        self.write(self.api.delete, self.name, gracePeriodSeconds=0, preconditions={"uid": self.uid})

    def run_containers(self, finished):
        if all(each.run() for each in self.init_containers):
            for thread in [in_background(each.run) for each in self.containers]:
                thread.join()
        finished.set()
        self.changed.set()

    def report(self, phase=None):
        is_ready = all(each.is_ready for each in self.containers)
        for name, holds in ("Initialized", all(each.has_succeeded() for each in self.init_containers)), ("ContainersReady", is_ready), ("Ready", is_ready):
            if self.conditions.get(name, {}).get("status") != str(holds):
                self.conditions[name] = {"type": name, "status": str(holds), "lastTransitionTime": timestamp()}
        status = {"phase": phase or ("Running" if all(each.starts for each in self.containers) else "Pending"), **self.addresses,
                  "startTime": self.start_time, "conditions": list(self.conditions.values()),
                  "initContainerStatuses": [each.status() for each in self.init_containers],
                  "containerStatuses": [each.status() for each in self.containers]}
        if status != self.reported:
            self.write(self.api.patch, self.name + "/status", {"metadata": {"uid": self.uid}, "status": status}, "strategic-merge")
            self.reported = status

    def write(self, method, *arguments, **options):
        """Repeats a request about this pod until it succeeds or the pod is gone."""
        while self.uid in self.kubelet.assigned:
            try:
                method("pods", self.namespace, *arguments, **options)
                return
            except (APIError, *CONNECTION_ERRORS) as error:
                print(timestamp(), self.namespace, self.name, repr(error)[:500], flush=True)
                time.sleep(RETRY_SECONDS)


class Container:
    def __init__(self, pod, spec, is_init):
        self.pod, self.spec, self.is_init = pod, spec, is_init
        self.state, self.last_state = {"waiting": {"reason": "PodInitializing" if "initContainers" in pod.spec else "ContainerCreating"}}, {}
        self.process, self.starts, self.is_started, self.is_ready, self.is_unhealthy = None, 0, False, False, False

    def has_succeeded(self):
        return self.state.get("terminated", {}).get("exitCode") == 0

    def status(self):
        return {"name": self.spec["name"], "image": self.spec["image"], "imageID": "", "state": self.state, "lastState": self.last_state,
                "ready": self.has_succeeded() if self.is_init else self.is_ready, "started": self.is_started, "restartCount": max(0, self.starts - 1)}

    def set_state(self, name, **details):
        if "terminated" in self.state:
            self.last_state = self.state
        self.state = {name: details}
        self.pod.changed.set()

    def set_ready(self, is_ready):
        if is_ready != self.is_ready:
            self.is_ready = is_ready
            self.record("ready" if is_ready else "unready")
            self.pod.changed.set()

    def record(self, what):
        if not self.is_init:
            self.pod.kubelet.record(self.pod.namespace, self.pod.name, self.pod.uid, self.spec["name"], what, self.spec["image"])

    def run(self):
        """Runs the container as often as the restart policy says. Returns whether it has succeeded."""
        delay, policy = 0, self.pod.spec["restartPolicy"]
        while not self.pod.deleted.wait(delay):
            try:
                self.start()
            except Waiting as error:
                self.set_state("waiting", reason=error.args[0], message=error.args[1])
                delay = RETRY_SECONDS
                continue
            self.supervise()
            if self.pod.deleted.is_set() or policy == "Never" or self.has_succeeded() and (self.is_init or policy == "OnFailure"):
                break
            delay = 0 if self.process.was_killed else min(2 * delay or 1, BACK_OFF_SECONDS_MAX)
            if delay:
                self.set_state("waiting", reason="CrashLoopBackOff", message="back-off restarting failed container")
        return self.has_succeeded()

    def start(self):
        with self.pod.kubelet.starting:
            errors = self.pod.update_volumes()
            if errors and not self.starts:
                raise errors[0]
            self.process = Process(self.pod, self.spec)
        self.starts, self.is_unhealthy = self.starts + 1, False
        self.record("start")
        self.set_state("running", startedAt=timestamp())

    def supervise(self):
        in_background(self.probe, self.process)
        while not self.process.ended.wait(0.1):
            if self.pod.deleted.is_set() or self.is_unhealthy:
                self.terminate(self.process)
        code, self.is_started = self.process.wait(), False
        self.set_ready(False)
        self.record("stop")
        details = self.state["running"] | {"exitCode": code, "reason": "Error" if code else "Completed", "finishedAt": timestamp()}
        if code and self.spec["terminationMessagePolicy"] == "FallbackToLogsOnError":
            details["message"] = self.output()[-2048:].decode(errors="replace")
        self.set_state("terminated", **details)

    def output(self):
        """Of the latest run."""
        if not self.process:
            return b""
        with open(self.pod.log(self.spec["name"]), "rb") as file:
            file.seek(self.process.log_offset)
            return file.read()

    def terminate(self, process):
        def stop():
            if hook := self.spec.get("lifecycle", {}).get("preStop"):
                process.perform(hook, None)
            process.send_signal(signal.SIGTERM)

        self.record("terminate")
        deadline = time.monotonic() + self.pod.spec["terminationGracePeriodSeconds"]
        in_background(stop)
        while time.monotonic() < min(deadline, self.pod.deadline) and not process.ended.wait(0.1):
            pass
        process.send_signal(signal.SIGKILL)
        process.wait()

    def probe(self, process):
        def check_liveness():
            if not all(verdicts(process, self.spec.get("livenessProbe"))):
                self.is_unhealthy = True

        has_started = next(verdicts(process, self.spec.get("startupProbe")), None)
        if has_started is None:
            return
        self.is_started, self.is_unhealthy = has_started, not has_started
        if has_started:
            in_background(check_liveness)
            for is_ready in verdicts(process, self.spec.get("readinessProbe")):
                self.set_ready(is_ready)


def verdicts(process, probe):
    """Until the process ends, yields True when a probe succeeds, and False when it has failed for its threshold of periods."""
    if not probe:
        yield from [] if process.ended.is_set() else [True]
        return
    process.ended.wait(probe.get("initialDelaySeconds", 0))
    period, failing_seconds = RETRY_SECONDS, 0
    while not process.ended.is_set():
        has_passed = process.perform(probe, probe["timeoutSeconds"] * SLOWDOWN)
        period, failing_seconds = (probe["periodSeconds"], 0) if has_passed else (period, failing_seconds + period)
        if not process.ended.is_set() and (has_passed or failing_seconds >= probe["failureThreshold"] * probe["periodSeconds"]):
            yield has_passed
        # Probing a container that stays unready must not take much of the machine.
        period = min(max(period, failing_seconds / 10), probe["periodSeconds"])
        process.ended.wait(period)
