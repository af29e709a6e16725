"""Uses the console in headless Chromium, the admin API, watches, traces and the command line, on real nodes."""

from .. import trials
from . import admin, browsing, commandline, history, tracing, watching
from .support import Site

MODULES = admin, browsing, commandline, history, tracing, watching  # they register the trials


def main():
    return trials.main("console", __doc__, Site, jobs=2)
