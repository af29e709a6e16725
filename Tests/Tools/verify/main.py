"""`skein verify` on real servers: it passes on Skein under faults, finds what Redis with Sentinel loses, and leaves nothing behind."""

from .. import trials
from ..migration.support import Site
from . import anomalies, conduct

MODULES = anomalies, conduct  # they register the trials


def main():
    return trials.main("verify", __doc__, Site, jobs=3, default=("conduct.local_cluster", "anomalies.*", "*"))
