"""How long other clients wait beside large values and slow pipelines."""

import pytest

from Tests.Benchmarks import pipelines
from Tests.Benchmarks.stalls import quantile
from .harness.swift import STORE, run_swift_tests


def test_large_values(request):
    """These allow a PING 50 ms, so scripts/test runs them last, with nothing beside them."""
    run_swift_tests(request, STORE, "--filter", "ProcessTests.*LargeValues")


@pytest.mark.parametrize("name", pipelines.COMMANDS)
def test_slow_pipelines(site, name):
    """As one turn, each pipeline would keep the others waiting for over a second."""
    nodes, roles = pipelines.prepare(site, 4, "auto-split no")
    for role, origin in roles.items():
        waits, seconds = pipelines.waits_beside(nodes, origin, pipelines.COMMANDS[name], 120)
        assert max(waits) < 1000 * seconds / 3 and quantile(waits, 0.5) < 1000 * seconds / 20, (role, seconds, sorted(waits)[-5:])
