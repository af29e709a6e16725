"""Measures every result in README.md and docs/benchmarks.md, and writes it there. Needs root, and an otherwise idle machine.

The results of all rounds go to docs/benchmarks.json after each section. A section that fails is tried once more. When all are
there, the marked regions of the two pages and the charts are made from that file."""

import contextlib
import datetime
import json
import os
import re
import signal
import statistics
import subprocess
import sys
import tempfile
import time
import traceback

from Tests.System.harness import ROOT, SERVER
from Tests.System.harness.nodes import NEWER_SERVERS, newer_server
from .. import quota
from ..growth.clusters import busy_share, machine_ticks
from ..growth.main import DEFAULTS
from ..options import new_parser
from ..tiering import build_keyload
from . import pages

QUICK_FOLDER = os.path.join(ROOT, ".build", "quick-report")
SECTION_SECONDS_MAX = 2400
# The results keep these, so that the pages can name them.
FULL = {"rounds": 5, "seconds": 1.5, "keys": 100_000, "memory_keys": 1_000_000, "etcd_megabytes": 256, "tiered_keys": 250_000,
        "tiered_megabytes": 200, "growth": DEFAULTS | {"rounds": 3}}
QUICK = FULL | {"rounds": 1, "seconds": 0.2, "keys": 1000, "memory_keys": 20_000, "etcd_megabytes": 4, "tiered_keys": 10_000,
                "tiered_megabytes": 32, "growth": DEFAULTS | {"rounds": 1, "seconds": 0.2, "quiet": 1, "clients": 8, "clients_per_node": 2}}


def arguments():
    parser = new_parser("--report", __doc__)
    parser.add_argument("--only", type=lambda text: text.split(","), metavar="A,B",
                        help="measure these sections, and keep the others' results (%s)" % ",".join(pages.SECTIONS))
    parser.add_argument("--render", action="store_true", help="measure nothing; only write the pages and charts")
    parser.add_argument("--quick", action="store_true", help="a test of this command with tiny sizes; writes to .build/quick-report")
    parser.add_argument("--dirty", action="store_true", help="accept uncommitted changes, and a server that names no commit")
    options = parser.parse_args()
    if unknown := set(options.only or ()) - set(pages.SECTIONS):
        parser.error("no such section: " + ", ".join(sorted(unknown)))
    return options


def output(*command):
    return subprocess.check_output(command, text=True, cwd=ROOT)


def commit(may_be_dirty):
    """The server's commit. Changes to the documents do not count, because an earlier attempt has made some."""
    name = re.search(r"commit=(\S+)", output(SERVER, "--version"))[1]
    changes = output("git", "status", "--porcelain", "--", ".", ":!docs", ":!README.md")
    if not may_be_dirty and not re.fullmatch("[0-9a-f]{7,40}", name):
        sys.exit("bench: %s has the commit %r. Build it from a clean tree, or give --dirty" % (SERVER, name))
    if not may_be_dirty and changes:
        sys.exit("bench: commit these changes, or give --dirty\n" + changes)
    return name + "-dirty" * bool(changes and not name.endswith("-dirty"))


def machine():
    with open("/proc/cpuinfo") as file:
        text = file.read()
    model = re.search(r"model name\s*: (.*)", text)
    return {"cores": os.cpu_count(), "processor": " ".join(model[1].split()) if model else os.uname().machine, "is_virtual": " hypervisor" in text,
            "gigabytes": round(os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGESIZE") / 2 ** 30),
            "kernel": re.match(r"\d+\.\d+", os.uname().release)[0]}


def versions(etcd):
    binaries = {name.capitalize(): newer_server(name) or sys.exit("bench: %s needs micromamba" % name) for name in NEWER_SERVERS}
    return {name: re.search(r"\d+\.\d+\.\d+", output(binary, "--version"))[0]
            for name, binary in {"Skein": SERVER, **binaries, "etcd": etcd}.items()}


def sync_milliseconds(directory):
    """The median time to append 4 KB to a file and sync it."""
    os.makedirs(directory, exist_ok=True)
    times = []
    with tempfile.TemporaryFile(dir=directory, buffering=0) as file:
        for _ in range(100):
            begun = time.monotonic()
            file.write(os.urandom(4096))
            os.fdatasync(file.fileno())
            times.append(1000 * (time.monotonic() - begun))
    return statistics.median(times)


def attempt(measure, options):
    """Returns a section's results and their circumstances, or None if it failed."""
    os.sync()
    ticks, begun = machine_ticks(), time.monotonic()
    time.sleep(1)
    section = {"busy_before": busy_share(ticks), "sync_milliseconds": sync_milliseconds(options.dir),
               "date": datetime.date.today().isoformat()}
    try:
        with contextlib.ExitStack() as cleanup:
            signal.alarm(SECTION_SECONDS_MAX)
            try:
                section["results"] = measure(cleanup, options)
            finally:
                signal.alarm(0)
    except (Exception, SystemExit):
        traceback.print_exc()
        return None
    return section | {"seconds": time.monotonic() - begun}


def save(path, report):
    rounded = json.loads(json.dumps(report), parse_float=lambda text: float("%.6g" % float(text)))
    # A line for each innermost list or object.
    text = re.sub(r"[\[{][^\[\]{}]*[\]}]", lambda found: " ".join(found[0].split()), json.dumps(rounded, indent=1))
    pages.write(path + ".new", text + "\n")
    os.replace(path + ".new", path)


def measure_all(options, path):
    # Only here, because etcd's client needs packages from PyPI.
    from Tests.System.etcd.support import ETCD
    from . import sections

    load_average, sizes = os.getloadavg()[0], QUICK if options.quick else FULL
    measured = commit(options.dirty or options.quick)
    report = {"machine": machine(), "versions": versions(ETCD), "sizes": sizes, "sections": {}}
    if options.only and (earlier := pages.load(path)):
        if different := [key for key in report if key != "sections" and report[key] != earlier[key]]:
            sys.exit("bench: the results in %s differ in: %s. Measure all sections" % (path, ", ".join(different)))
        report = earlier
    quota.hierarchy()  # Fail before the long preparation.
    build_keyload()
    vars(options).update(sizes, directive=[])
    signal.signal(signal.SIGALRM, lambda *_: sys.exit("bench: the section takes more than %d s" % SECTION_SECONDS_MAX))
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # The servers must be stopped then, too.
    failed = []
    for name in options.only or pages.SECTIONS:
        print("%s %s" % (time.strftime("%T"), name), flush=True)
        measure = getattr(sections, name.replace("-", "_"))
        if section := attempt(measure, options) or attempt(measure, options):
            report["sections"][name] = section | {"commit": measured, "load_average_at_start": load_average}
            save(path, report)
        else:
            failed.append(name)
    return failed


def main():
    options = arguments()
    folder = QUICK_FOLDER if options.quick else ROOT
    path = os.path.join(folder, pages.RESULTS)
    failed = [] if options.render else measure_all(options, path)
    report = pages.load(path) or {"sections": {}}
    if missing := [name for name in pages.SECTIONS if name in failed or name not in report["sections"]]:
        return "bench: the pages were not written. Measure what is missing with --only " + ",".join(missing)
    for name, text in pages.render(report).items():
        pages.write(os.path.join(folder, name), text)
        print("wrote", os.path.relpath(os.path.join(folder, name)))
