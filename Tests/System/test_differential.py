"""Commands whose every reply is compared with Redis's. `scripts/test differential --help` explains the options."""

import subprocess
import sys

from .harness import ROOT
from .harness.marks import variants

EDGES = "--edges --mode single --resp 2"


def compare(options):
    subprocess.run([sys.executable, "-m", "Tests.Tools", "differential", "--seed", "20260101", *options.split()], cwd=ROOT, check=True)


@variants("options", [EDGES, "--groups 4 --mode follower --resp 3 --commands 10000"], slow=[EDGES])
def test_against_redis(options):
    compare(options)
