"""LangGraph's conformance tests for checkpointers, with its Redis saver. `libraries` has the examples of the saver and the store."""

import asyncio

from ..trials import same
from .support import follower_url, three_nodes, with_groups

PASSED = {}


@with_groups
def conformance(site, groups):
    from langgraph.checkpoint.conformance import checkpointer_test, validate
    from langgraph.checkpoint.redis.aio import AsyncRedisSaver
    url = follower_url(three_nodes(site, groups))

    @checkpointer_test(name="AsyncRedisSaver")
    async def saver():
        async with AsyncRedisSaver.from_conn_string(url) as each:
            yield each

    results = asyncio.run(validate(saver)).results
    failures = [failure for result in results.values() for failure in result.failures]
    assert not failures, "\n".join(failures)
    same({name: result.tests_passed for name, result in results.items() if result.detected}, PASSED)
    return "%d passed; the saver lacks %s" % (sum(PASSED.values()), " and ".join(name for name in results if name not in PASSED))
