"""The operator on a real Kubernetes control plane that is stored in Skein, with a kubelet of ours. It needs root."""

import argparse
import contextlib
import os
import shlex
import shutil
import signal
import sys

from .. import execute, nodes, trials
from ..security import support as security
from . import bed, chart, conduct, failures, features, interference, lifecycle, manual, mishaps, mistakes, recovery, startup, validation
from .control_plane import PID_NAMESPACE, ControlPlane, kubectl_variables
from .support import Environment, Site

MODULES = bed, chart, conduct, failures, features, interference, lifecycle, manual, mishaps, mistakes, recovery, startup, validation  # they register the trials
# The slowest come first.
SHORT = ("lifecycle.killed_*", "conduct.own_upgrade", "recovery.point_in_time", "failures.emptied_volumes", "failures.bad_image", "conduct.idle",
         "manual.*", "features.ports_*", "validation.*")
LONG = "lifecycle.*", "manual.*", "recovery.*", "features.*", "failures.*", "*"
# These act on all namespaces, and so on the other trials' pods.
ALONE = "conduct.all_namespaces", "lifecycle.drain"
# Holds the directory of the environment that this process has entered.
ENTERED = "SKEIN_KUBERNETES"
# Holds the id, as seen from outside, of the process that has made the private namespaces.
ISOLATED = "SKEIN_KUBERNETES_PID"


def main():
    parser = argparse.ArgumentParser(add_help=False)
    parser.add_argument("--long", action="store_true", help="all trials, each in its long form")
    parser.add_argument("--serve", action="store_true", help="run no trial, but keep Kubernetes running and print how to enter it")
    options, others = parser.parse_known_args()

    def run_trials(environment):
        return trials.main("kubernetes", __doc__, lambda *arguments: Site(*arguments, environment, options.long), jobs=4, parents=[parser],
                           default=LONG if options.long else SHORT, alone=ALONE)

    if {"-h", "--help", "--list"} & set(others):
        return run_trials(None)
    if ENTERED in os.environ:
        environment = Environment(os.environ[ENTERED])
        on_interrupt(lambda: abandon(environment))
        return run_trials(environment)
    isolate()
    directory = nodes.new_directory("skein-kubernetes-", None)
    print("The logs of Kubernetes and its pods are in " + directory, flush=True)
    with contextlib.ExitStack() as cleanup:
        site = security.Site(directory, cleanup)
        control_plane = ControlPlane(site)
        result = serve(site) if options.serve else run_trials(Environment(directory))
        if result:
            control_plane.check()
    for path in map(site.path, ["images", "pods"]) if result else [directory]:
        shutil.rmtree(path, ignore_errors=True)
    return result


def isolate():
    """Continues in private network, mount and process namespaces, which nothing outlives."""
    if os.geteuid() != 0:
        trials.report_skip("kubernetes", "only root can run containers")
        sys.exit()
    if ISOLATED not in os.environ:
        os.environ[ISOLATED] = str(os.getpid())
        execute(*PID_NAMESPACE, "--net", sys.executable, *sys.orig_argv[1:])
    # The first process of a namespace gets only the signals that it handles.
    on_interrupt(lambda: os._exit(1))


def on_interrupt(handler):
    for number in signal.SIGINT, signal.SIGTERM:
        signal.signal(number, lambda *_: handler())


def abandon(environment):
    """Ends the trials without leaving their pods in an environment that keeps running."""
    on_interrupt(lambda: None)
    try:
        while environment.namespaces:
            environment.delete_namespace(environment.namespaces.pop())
    finally:
        os._exit(1)


def serve(site):
    pid, variables = os.environ[ISOLATED], kubectl_variables(site.directory) | {ENTERED: site.directory}
    script = site.file("enter", f'#!/bin/sh\nexec nsenter --target {pid} --net --mount --pid=/proc/{pid}/ns/pid_for_children '
                                f'env -C "$PWD" {shlex.join(map("=".join, variables.items()))} "$@"\n')
    os.chmod(script, 0o755)
    print(f"Kubernetes runs until Ctrl-C. Try:\n  {script} kubectl get nodes\n  {script} scripts/test kubernetes 'bed.*'", flush=True)
    on_interrupt(lambda: None)
    signal.pause()
    return 0
