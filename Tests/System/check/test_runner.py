"""How scripts/test schedules its steps, with stand-ins for the builds and the suites."""

import os
import pathlib
import re
import shutil
import socket
import sys

import pytest

from ..harness import ROOT, background, nodes, run, wait

# Appended to a copy of scripts/lib.sh. Each step records its start and its end, and runs the file of its name in between.
STAND_INS = """
act() {
    say "+$1" >>"$root/events"
    [ ! -e "$root/$1" ] || . "$root/$1"
    say "-$1" >>"$root/events"
}
meet() { timeout 3000 sh -c 'until grep -qx "+$1" "$0"; do sleep 0.1; done' "$root/events" "$1"; }
need_to_build() { :; }
need_pytest() { :; }
prepare() { :; }
lower_priority() { :; }
build_products() { act build; }
build_store() { act build-tests; }
build_nio() { act build-nio; }
exec_suite() { act "$1"; say "counted: 2 passed, 0 failed, 0 skipped"; }
"""
BURN = "import time\nwhile time.process_time() < 1.1: pass"


def run_steps(root, suites, actions={}, code=0, **environment):
    """Returns the output, and the events in their order."""
    shutil.copytree(ROOT + "/scripts", root / "scripts")
    with open(root / "scripts/lib.sh", "a") as library:
        library.write(STAND_INS)
    for name, text in actions.items():
        (root / name).write_text(text)
    output = run(root / "scripts/test", *suites.split(), code=code, env={"SKEIN_LANES": "", "SKEIN_SHORT": ""} | environment)
    return output, (root / "events").read_text().split()


def test_every_suite_runs_once_after_its_build(tmp_path):
    output, events = run_steps(tmp_path, "all", {"differential": "meet archive", "archive": "meet differential", "build-nio": "meet migration"})
    suites = {path.relative_to(ROOT).parts[2].removeprefix("test_").removesuffix(".py") for path in pathlib.Path(ROOT, "Tests/System").rglob("test_*.py")}
    assert sorted(events) == sorted(sign + name for sign in "+-" for name in suites | {"build", "build-nio", "build-tests"})
    for earlier, later in [("build", "budgets"), ("fuzzing", "archive"), ("build-nio", "console"), ("build-nio", "deployment"), ("build-tests", "scenarios"),
                           ("build-tests", "process"), ("etcd", "process"), ("security", "process"), ("verify", "http"), ("http", "library")]:
        assert events.index("-" + earlier) < events.index("+" + later)
    assert events[-2:] == ["+latency", "-latency"]
    assert output.splitlines()[-1] == "%d passed, 0 failed" % (2 * len(suites))


def test_one_lane(tmp_path):
    _, events = run_steps(tmp_path, "archive differential", {"differential": "sleep 1"}, SKEIN_LANES="1")
    assert events[2:] == ["+differential", "-differential", "+archive", "-archive"]


@pytest.mark.parametrize("failing", ["differential", "archive", "unit", "build-nio"])
def test_failure_in_any_job_is_reported(tmp_path, failing):
    output, events = run_steps(tmp_path, "differential search archive http unit", {failing: "say 'error: broken'; false"}, code=1)
    assert re.fullmatch(r"\d+ passed, 1 failed \(in %s\)" % failing, output.splitlines()[-1]) and "error: broken" in output
    assert {"-search", "-http"} <= set(events)


def test_summary_has_the_slowest_tests_and_the_cpu_time_of_detached_processes(tmp_path):
    (tmp_path / "burn.py").write_text(BURN)
    # The loop ends only when the orphan has been reaped.
    (tmp_path / "detach.py").write_text("import os\nos.system('(%s %s/burn.py & echo $!) | (read p; while kill -0 $p; do sleep 0.1; done)')" % (sys.executable, tmp_path))
    output, _ = run_steps(tmp_path, "archive process", {
        "archive": "%s $python_options $root/detach.py; say '12.34s call     System/archive/test_a.py::test_b'" % sys.executable,
        "process": "say '✔ Test \"a node stops\" passed after 30.5 seconds.'; say '✔ Test run with 9 tests passed after 99.0 seconds.'"})
    assert '== The slowest tests\n30 s process: "a node stops"\n12 s archive/test_a.py::test_b\n==' in output
    duration, cpu = map(int, re.search(r"(?m)^archive +\d+ +(\d+) +(\d+) +\d+%$", output).groups())
    assert duration >= 1 and cpu >= 1


def test_alone_pauses_the_other_lane(tmp_path):
    """A test that is marked `alone` waits for the running test of another suite, and runs before that suite's next test."""
    def start(name, text):
        (tmp_path / name).write_text("import pathlib, pytest\nfrom Tests.System.conftest import exclusion\nfrom Tests.System.harness import wait\n"
                                     "def note(text): print(text, file=open('%s', 'a'), flush=True)\n%s" % (events, text))
        return background(run, sys.executable, "-m", "pytest", "-c", ROOT + "/Tests/pyproject.toml", tmp_path / name, env={"SKEIN_TEST_LOCKS": str(tmp_path)})

    def is_blocked():
        return re.search(r"-> FLOCK .*:%d " % os.stat(tmp_path / "running.lock").st_ino, pathlib.Path("/proc/locks").read_text())

    events, release = tmp_path / "events", tmp_path / "release"
    first = start("test_first.py", "def test_a(): note('a'); wait(pathlib.Path('%s').exists, 'the release', 600)\ndef test_b(): note('b')" % release)
    wait(events.exists, "the first test runs", 600)
    second = start("test_second.py", "@pytest.mark.alone\ndef test_alone(): note('alone')")
    wait(lambda: second.done() or is_blocked(), "the second suite waits", 600)
    meanwhile = events.read_text().split()
    release.touch()
    first.result(), second.result()
    assert meanwhile == ["a"] and events.read_text().split() == ["a", "alone", "b"]


def test_ports_in_time_wait_are_taken_if_no_others_are_free(monkeypatch):
    port = nodes.free_port()
    with socket.create_server(("127.0.0.1", port)) as server, socket.create_connection(("127.0.0.1", port)):
        server.accept()[0].close()
    monkeypatch.setattr(nodes, "BLOCKS", [port])
    nodes.release_ports()
    assert nodes.free_port() == port
    nodes.release_ports()
