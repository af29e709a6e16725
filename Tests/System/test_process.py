"""The release binary under kill -9, full disks, damaged files and bad input; half a minute of torture; the unit tests that use a real clock."""

from .harness.swift import STORE, TIMED, run_swift_tests


def test_process(request):
    run_swift_tests(request, STORE, "--filter", "ProcessTests", "--skip", "LargeValues")


def test_units_with_a_real_clock(request):
    run_swift_tests(request, STORE, "--filter", TIMED)
