"""Moves data between real nodes and real Redis and Valkey servers, and tries eviction, tracking and the operators' commands.
Redis 8.8 and Valkey 9.1 come from conda-forge; without micromamba their trials are left out."""

from .. import trials
from . import caching, effort, exporting, filters, import_ends, import_large, importing, module_types, newer, newer_admin, operations, pairs, search_indexes
from .support import Site

# They register the trials.
MODULES = caching, effort, exporting, filters, import_ends, import_large, importing, module_types, newer, newer_admin, operations, pairs, search_indexes


def main():
    return trials.main("migration", __doc__, Site, jobs=2)
