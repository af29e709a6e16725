"""Runs tests that are written in Swift. Not through `swift test`, which takes ten seconds to start, and runs only once at a time."""

import os
import re
import subprocess
import tempfile

from . import ROOT

STORE = os.path.join(ROOT, ".build/release")
NIO = os.path.join(ROOT, ".build", "nio-unoptimized" if os.environ.get("SKEIN_NIO_UNOPTIMIZED") == "1" else "nio", "release")
# The unit tests that look at a real clock. All others can wait for idle CPU time.
TIMED = r"^(ServerTests|UVTests)\."


def build_alone(target, name, *options):
    """Builds one test target in .build/NAME, and returns the folder for `run_swift_tests`."""
    build = os.path.join(ROOT, ".build", name)
    subprocess.run(["swift", "build", "--build-tests", "--scratch-path", build, *options], cwd=ROOT, check=True, env=os.environ | {"SKEIN_ONLY": target})
    return os.path.join(build, "release" if "release" in options else "debug")


def run_swift_tests(request, build, *options, **environment):
    """Runs the tests of a build that Swift Testing's `--filter` and `--skip` select, and records their number. A skipped test
    is a failure, unless it has the trait `slow`, or its reason begins with "not applicable: "."""
    # Into a pipe, Swift Testing would write colours.
    with tempfile.TemporaryFile("w+", encoding="utf-8", errors="replace") as log:
        done = subprocess.run([build + "/skeinPackageTests.xctest", "--testing-library", "swift-testing", *options], cwd=ROOT,
                              env=os.environ | environment, stdout=log, stderr=log)
        log.seek(0)
        output = log.read()
    print(output)
    passed = len(re.findall(r"(?m)^✔ Test (?!run with |case ).* passed after", output))
    skips = re.findall(r'(?m)^➜ (?:Suite|Test) .* skipped(?!: "slow").*', output)
    assert done.returncode == 0, "\n".join(re.findall(r"(?m)^✘.*", output)) or output[-3000:]
    assert all('skipped: "not applicable: ' in line for line in skips), "\n".join(skips)
    assert passed, "no test matches"
    request.node.user_properties += [("passed", passed), ("skipped", len(skips))]
