"""Skein returns what Redis Stack 7.4.1 returned for the same commands. docs/developing/testing.md explains how to record them again."""

from Tests.Tools.differential.modules.main import replay
from ..harness.marks import variants
from .support import three_nodes


@variants("groups", [1, 4])
def test_recorded_replies(site, groups):
    comparison = replay(three_nodes(site, groups).nodes()[0])
    assert comparison.differences == 0 and comparison.counts["queries", "unsupported"] == 0, comparison.summary()
    assert comparison.counts["queries", "with rows"] > 300, comparison.summary()
    print(comparison.summary())
