"""Known faults, each played on a small simulated cluster."""

import subprocess

from .harness import SIMULATOR, run
from .harness.marks import variants

SLOW = "sampled-graphs", "sampled-graphs-seven", "unequal-groups-many", "eviction-replay-3x16", "eviction-stops-3x16"


@variants("name", [line.split()[0] for line in run(SIMULATOR, "--list").splitlines()], slow=SLOW)
def test_scenario(name):
    subprocess.run([SIMULATOR, "1", "--once", "--scenario", name], check=True)
