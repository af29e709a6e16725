"""Checks the README's promises with default settings: beside copied directories, frozen and partitioned nodes, growth and repair."""

import sys

from .. import execute, trials
from ..security.support import Site
from . import copies, growth, outages

# They register the trials.
MODULES = copies, growth, outages


def main():
    """Runs `in_namespace` in a new network namespace, because partitions need firewall rules."""
    execute("unshare", "--map-root-user", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "defaults",
            sys.executable, "-c", "import %s as tool; raise SystemExit(tool.in_namespace())" % __name__, *sys.argv[1:])


def in_namespace():
    return trials.main("defaults", __doc__, Site, jobs=3, alone=["growth.bulk_load"])
