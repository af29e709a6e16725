from .harness.swift import STORE, run_swift_tests


def test_large_values(request):
    """These allow a PING 50 ms, so scripts/test runs them last, with nothing beside them."""
    run_swift_tests(request, STORE, "--filter", "ProcessTests.*LargeValues")
