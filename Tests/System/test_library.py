"""The Swift client library, in isolation and against a real cluster."""

from .harness.swift import NIO, run_swift_tests


def test_units(request):
    run_swift_tests(request, NIO, "--skip", "LiveTests", "--skip", "HTTPTests", "--skip", r"^ReconciliationTests\.")


def test_with_a_cluster(request):
    run_swift_tests(request, NIO, "--filter", "LiveTests")
