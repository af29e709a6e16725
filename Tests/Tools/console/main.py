"""Uses the console in headless Chromium, the admin API, watches, traces and the command line, on real nodes."""

from .. import trials
from . import admin, archive, browsing, checklist, commandline, editing, finding, history, indexes, regions, tenants, tracing, watching
from .support import Site

# They register the trials.
MODULES = admin, archive, browsing, checklist, commandline, editing, finding, history, indexes, regions, tenants, tracing, watching


def main():
    return trials.main("console", __doc__, Site, jobs=2)
