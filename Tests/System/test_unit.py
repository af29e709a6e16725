from .harness.swift import STORE, TIMED, run_swift_tests


def test_unit(request):
    run_swift_tests(request, STORE, "--skip", r"^ProcessTests\.", "--skip", TIMED)
