"""The options and fixtures of all suites, and the counts that scripts/test adds up."""

import fcntl
import os
import shutil
import subprocess

import pytest

from .harness import nodes
from .harness.site import Site

FAILURE = pytest.StashKey[BaseException]()


def pytest_addoption(parser):
    parser.addoption("--seed", type=int, help="the seed of randomized tests, instead of a fixed one")
    parser.addoption("--storage", choices=("directory", "minio"), default="directory", help="archive: where it is kept")
    parser.addoption("--relay", action="store_true", help="regions: use the TCP relay even if network namespaces are permitted")
    parser.addoption("--self-test", action="store_true", help="etcd, applications: put etcd or Redis in Skein's place, to check a test")


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items):
    # A test that is itself marked `long` has no short form.
    items[:] = [item for item in items if not (item.get_closest_marker("long") and is_short_form(item))]
    items.sort(key=lambda item: item.get_closest_marker("alone") is not None)


def is_short_form(item):
    return hasattr(item, "callspec") and item.callspec.params.get("is_long") is False


def pytest_runtest_makereport(item, call):
    if call.excinfo and not call.excinfo.errisinstance(pytest.skip.Exception):
        item.stash[FAILURE] = call.excinfo.value


def pytest_terminal_summary(terminalreporter):
    """A test that runs Swift tests counts as those. One that fails during its cleanup has not passed."""
    stats = terminalreporter.stats
    failed = {report.nodeid for report in stats.get("failed", []) + stats.get("error", [])}
    counts = [dict(report.user_properties) for report in stats.get("passed", []) if report.nodeid not in failed]
    passed = sum(each.get("passed", 1) for each in counts)
    skipped = sum(each.get("skipped", 0) for each in counts) + len(stats.get("skipped", []))
    terminalreporter.line("counted: %d passed, %d failed, %d skipped" % (passed, len(failed), skipped))


@pytest.fixture(autouse=True)
def exclusion(request, tmp_path_factory):
    """Implements the marker `alone` with locks in a directory that this run's workers share, or that both lanes of scripts/test share.

    `running` keeps the tests apart. `waiting` keeps further tests from starting while an `alone` test waits, which `flock` would allow."""
    own = tmp_path_factory.getbasetemp()
    shared = os.environ.get("SKEIN_TEST_LOCKS") or (own.parent if hasattr(request.config, "workerinput") else own)
    with open(os.path.join(shared, "waiting.lock"), "a") as waiting, open(os.path.join(shared, "running.lock"), "a") as running:
        if request.node.get_closest_marker("alone"):
            fcntl.flock(waiting, fcntl.LOCK_SH)
            fcntl.flock(running, fcntl.LOCK_EX)
        else:
            fcntl.flock(waiting, fcntl.LOCK_EX)
            fcntl.flock(running, fcntl.LOCK_SH)
            fcntl.flock(waiting, fcntl.LOCK_UN)
        yield


@pytest.fixture
def is_long():
    """A suite whose tests also have a long form overrides this with `marks.two_forms`."""
    return False


@pytest.fixture
def site(request, is_long):
    """The test's directory and processes. The directory is kept if the test fails."""
    site = Site(nodes.new_directory("skein-test-", None), is_long=is_long, seed=request.config.option.seed or 1)
    yield site
    failure, is_clean = request.node.stash.get(FAILURE, None), False
    try:
        # Some callbacks save evidence after a failure, and others check invariants after a success.
        site.cleanup.__exit__(failure and type(failure), failure, failure and failure.__traceback__)
        is_clean = not failure
    finally:
        nodes.release_ports()
        if is_clean:
            shutil.rmtree(site.dir)
        else:
            # Preallocated WAL segments take up to a gigabyte for each test, which would soon fill the disk.
            subprocess.run(["find", site.dir, "-type", "f", "-size", "+1M", "-exec", "cp", "--sparse=always", "{}", "{}.sparse", ";",
                            "-exec", "mv", "{}.sparse", "{}", ";"], check=False)
            print("The logs are in " + site.dir)
