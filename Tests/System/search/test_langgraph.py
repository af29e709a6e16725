"""LangGraph's conformance tests for checkpointers, with its Redis saver. `libraries` has the examples of the saver and the store."""

import asyncio

from ..harness.marks import slow, variants
from .support import follower_url, three_nodes

# These fail in the saver's own code, with any server.
EXCLUDED = {
    "it lists all namespaces when asked for the empty one": "list_by_namespace list_multiple_namespaces prune_keep_latest_across_namespaces",
    "it ignores `before` unless the ID is a ULID": "list_before list_limit_plus_before",
    "it raises ValueError for other metadata keys, and for an empty list of threads": "list_metadata_custom_keys prune_empty_list_noop",
}
PASSED = 59


@slow
@variants("groups", [1, 16])
def test_conformance(site, groups):
    from langgraph.checkpoint.conformance import checkpointer_test, validate
    from langgraph.checkpoint.redis.aio import AsyncRedisSaver
    url = follower_url(three_nodes(site, groups))

    @checkpointer_test(name="AsyncRedisSaver")
    async def saver():
        async with AsyncRedisSaver.from_conn_string(url) as each:
            yield each

    results = asyncio.run(validate(saver)).results
    failures = [failure for result in results.values() for failure in result.failures]
    excluded = {"test_" + name for names in EXCLUDED.values() for name in names.split()}
    assert {failure.split(":")[0] for failure in failures} == excluded, "\n".join(failures)
    assert sum(result.tests_passed for result in results.values()) == PASSED, "tests that pass"
    print("%d passed; %d fail in the saver itself; it lacks %s" % (PASSED, len(excluded), " and ".join(name for name in results if not results[name].detected)))
