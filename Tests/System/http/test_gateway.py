from ..harness.swift import NIO, run_swift_tests


def test_gateway(request):
    run_swift_tests(request, NIO, "--filter", "HTTPTests")
