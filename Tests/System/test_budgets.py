"""Budgets for the instructions of a request, so that features do not slow down all requests a little at a time.

`scripts/bench --instructions` prints the same counts. Raise a budget only for a reason that is recorded in the commit, and lower it
after an improvement."""

import pytest

from Tests.Benchmarks.instructions import REQUESTS, CountedNodes
from .harness.site import temporary_site

# Thousands of instructions by request, clients and pipeline. They allow for a tenth more than was measured, and for more with a lone
# client, whose count includes periodic work on a busy machine.
ONE_NODE = {
    ("get", 1, 1): 19.5, ("get", 50, 1): 9.1, ("get", 50, 16): 5.3,
    ("set", 1, 1): 62, ("set", 50, 1): 17.4, ("set", 50, 16): 12.4,
    ("script", 1, 1): 120, ("script", 50, 1): 60,
}
CLUSTERS = {
    "one-node": (1, [], ONE_NODE),
    "sixteen-groups": (1, ["initial-groups 16", "auto-merge no"], {("get", 1, 1): 20, ("set", 1, 1): 64}),
    "three-nodes": (3, [], {("set", 1, 1): 265}),
}
ATTEMPTS = 4


def lowest_count(nodes, load, budget):
    """A busy machine can only add instructions: it causes periodic work, and moves syncs to another thread."""
    counts = []
    while len(counts) < ATTEMPTS and not (counts and counts[-1] <= budget):
        counts.append(nodes.per_request(REQUESTS[load[0]], *load[1:]) / 1000)
    return min(counts)


@pytest.mark.parametrize("name", CLUSTERS)
def test_instructions(name):
    count, directives, budgets = CLUSTERS[name]
    with temporary_site("/dev/shm") as site:
        nodes = CountedNodes(site, count, *directives)
        counts = {load: lowest_count(nodes, load, budgets[load]) for load in budgets}
    print("measured: thousands of instructions, %s: %s" % (name, ", ".join("%s x%d -P%d %.1f" % (*load, counts[load]) for load in counts)))
    assert {load: counts[load] for load in budgets if counts[load] > budgets[load]} == {}
