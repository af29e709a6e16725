"""Starts Kubernetes in private namespaces, which nothing outlives, and runs the command in the arguments there. Without a command,
it keeps Kubernetes running, and prints how to enter it."""

import os
import shlex
import shutil
import signal
import subprocess
import sys

from ..harness import execute, nodes
from ..harness.site import Site
from .control_plane import PID_NAMESPACE, ControlPlane, kubectl_variables

# Holds the directory of the environment that this process has entered.
ENTERED = "SKEIN_KUBERNETES"
# Holds the id, as seen from outside, of the process that has made the private namespaces.
ISOLATED = "SKEIN_KUBERNETES_PID"


def main():
    command = sys.argv[1:]
    if command and (ENTERED in os.environ or os.geteuid() != 0 or {"-h", "--help", "--co", "--collect-only"} & set(command)):
        execute(*command)
    if ISOLATED not in os.environ:
        os.environ[ISOLATED] = str(os.getpid())
        execute(*PID_NAMESPACE, "--net", sys.executable, *sys.orig_argv[1:])
    # The first process of a namespace gets only the signals that it handles.
    on_interrupt(lambda: os._exit(1))
    site = Site(nodes.new_directory("skein-kubernetes-", None))
    print("The logs of Kubernetes and its pods are in " + site.dir, flush=True)
    with site.cleanup:
        control_plane = ControlPlane(site)
        if result := subprocess.call(command, env=os.environ | {ENTERED: site.dir}) if command else serve(site):
            control_plane.check()
    for path in map(site.path, ["images", "pods"]) if result else [site.dir]:
        shutil.rmtree(path, ignore_errors=True)
    return result


def on_interrupt(handler):
    for number in signal.SIGINT, signal.SIGTERM:
        signal.signal(number, lambda *_: handler())


def serve(site):
    pid, variables = os.environ[ISOLATED], kubectl_variables(site.dir) | {ENTERED: site.dir}
    script = site.file("enter", f'#!/bin/sh\nexec nsenter --target {pid} --net --mount --pid=/proc/{pid}/ns/pid_for_children '
                                f'env -C "$PWD" {shlex.join(map("=".join, variables.items()))} "$@"\n')
    os.chmod(script, 0o755)
    print(f"Kubernetes runs until Ctrl-C. Try:\n  {script} kubectl get nodes\n  {script} scripts/test kubernetes -k test_bed", flush=True)
    on_interrupt(lambda: None)
    signal.pause()
    return 0
