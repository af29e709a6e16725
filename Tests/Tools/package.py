"""The targets of Package.swift, as SwiftPM reports them."""

import collections
import json
import os
import subprocess

from Tests.System.harness import ROOT

# `folder` is relative to the repository. `dependencies` include the indirect ones. `settings` is the JSON text of the build settings.
Target = collections.namedtuple("Target", "name type folder dependencies settings")


def targets():
    """Returns all targets by name."""
    done = subprocess.run(["swift", "package", "--ignore-lock", "dump-package"], cwd=ROOT, capture_output=True, text=True,
                          env={name: value for name, value in os.environ.items() if name != "SKEIN_ONLY"})
    if done.returncode != 0:
        raise SystemExit("swift package dump-package failed:\n" + done.stderr)
    found = {}
    for target in json.loads(done.stdout)["targets"]:
        name, kind = target["name"], target["type"]
        folder = os.path.normpath(target.get("path") or os.path.join("Tests" if kind == "test" else "Sources", name))
        dependencies = {next(iter(each.values()))[0] for each in target["dependencies"]}
        found[name] = Target(name, kind, folder, dependencies, json.dumps(target["settings"]))
    return {name: target._replace(dependencies=reachable(name, found)) for name, target in found.items()}


def reachable(name, targets):
    """The direct and indirect dependencies of a target."""
    found, pending = set(), [name]
    while pending:
        added = targets[pending.pop()].dependencies - found
        found |= added
        pending += added & targets.keys()
    return found
