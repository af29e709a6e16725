"""Real clusters that grow, shrink and merge their groups under load while nodes are killed; their backups and their recovery."""

from .. import trials
from ..migration.support import Site
from . import cycles, disk, files

MODULES = cycles, disk, files  # they register the trials


def main():
    return trials.main("resizing", __doc__, Site, jobs=2)
