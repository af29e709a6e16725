"""Builds the server and the tests with counters, runs the first tier of tests, and reports line coverage by target.
A node that a test kills with SIGKILL writes no counts, so the figure for `Server` is a lower bound."""

import argparse
import collections
import glob
import json
import os
import shutil
import subprocess
import sys

from Tests.System.harness import ROOT
from . import package

PLACE = os.path.join(ROOT, ".build", "coverage")
PROGRAMS = os.path.join(PLACE, "release")
COUNTS = os.path.join(PLACE, "counts")
TESTS = [os.path.join(PROGRAMS, "skeinPackageTests.xctest"), "--testing-library", "swift-testing"]
SERVER, SIMULATOR = os.path.join(PROGRAMS, "skein-server"), os.path.join(PROGRAMS, "skein-sim")
RUNS = {
    "unit": TESTS + ["--skip", r"^ProcessTests\."],
    "scenarios": [SIMULATOR, "1", "--scenario", "all", "--once"],
    "differential": [os.path.join(ROOT, "scripts/test"), "differential", "--edges", "--mode", "single", "--resp", "2"],
    "process": TESTS + ["--filter", r"^ProcessTests\."],
}


def measure(names):
    subprocess.run(["swift", "build", "--build-tests", "--enable-code-coverage", "--scratch-path", PLACE, "-c", "release",
                    "-debug-info-format", "none"],
                   cwd=ROOT, env=dict(os.environ, SKEIN_ONLY="Store"), stdout=sys.stderr, check=True)
    shutil.rmtree(COUNTS, ignore_errors=True)
    os.makedirs(COUNTS)
    # One file per process. With %m they would merge their counts themselves, which corrupts those of inlined functions.
    environment = dict(os.environ, SKEIN_SERVER=SERVER, SKEIN_SIM=SIMULATOR, SKEIN_SLOWDOWN="3",
                       LLVM_PROFILE_FILE=os.path.join(COUNTS, "%p.profraw"))
    for name in names:
        with open(os.path.join(PLACE, name + ".log"), "w") as log:
            done = subprocess.run(RUNS[name], cwd=ROOT, env=environment, stdout=log, stderr=log)
        # Counters slow the programs down, which can fail a test that measures time.
        print("%s: %s" % (name, "FAILED, see " + log.name if done.returncode else "passed"), flush=True)


def llvm(tool):
    """The path of an LLVM tool of Swift's toolchain. The system's may not read the compiler's format."""
    paths = json.loads(subprocess.run(["swiftc", "-print-target-info"], stdout=subprocess.PIPE, check=True).stdout)["paths"]
    return os.path.normpath(os.path.join(paths["runtimeResourcePath"], "..", "..", "bin", "llvm-" + tool))


def lines_by_file():
    """Returns (covered, all) for each source file, by its path in the repository."""
    merged = os.path.join(COUNTS, "all.profdata")
    subprocess.run([llvm("profdata"), "merge", "-sparse", "--failure-mode=all", "-o", merged,
                    *glob.glob(os.path.join(COUNTS, "*.profraw"))], check=True)
    report = subprocess.run([llvm("cov"), "export", "-summary-only", "-instr-profile", merged, TESTS[0], "-object", SERVER,
                             "-object", os.path.join(PROGRAMS, "skein")], stdout=subprocess.PIPE, check=True)
    return {os.path.relpath(each["filename"], ROOT): (each["summary"]["lines"]["covered"], each["summary"]["lines"]["count"])
            for each in json.loads(report.stdout)["data"][0]["files"]}


def main():
    parser = argparse.ArgumentParser(prog="scripts/test coverage", description=__doc__)
    parser.add_argument("--parts", default=",".join(RUNS), help="what to run (%(default)s)")
    names = parser.parse_args().parts.split(",")
    if not set(names) <= set(RUNS):
        parser.error("the parts are: " + ", ".join(RUNS))
    measure(names)
    targets = [each for each in package.targets().values() if each.folder.startswith("Sources/")]
    totals, files = collections.defaultdict(lambda: [0, 0]), []
    for path, (covered, count) in lines_by_file().items():
        for target in targets:
            if path.startswith(target.folder + "/") and count:
                files.append((count - covered, count, path))
                for name in target.name, "all":
                    totals[name] = [totals[name][0] + covered, totals[name][1] + count]
    for name in [each.name for each in targets if each.name in totals] + ["all"]:
        print("%-14s %5.1f %% of %6d lines" % (name, 100 * totals[name][0] / totals[name][1], totals[name][1]))
    print("\nThe files with the most lines that never ran:")
    for missed, count, path in sorted(files, reverse=True)[:15]:
        print("%5d of %4d  %s" % (missed, count, path))
