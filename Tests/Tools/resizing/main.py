"""Real clusters that grow, shrink and merge their groups under load while nodes are killed; their backups and their recovery."""

from .. import trials
from ..migration.support import Site
from . import by_hand, cycles, disk, files

MODULES = by_hand, cycles, disk, files  # they register the trials


def main():
    return trials.main("resizing", __doc__, Site, jobs=2)
