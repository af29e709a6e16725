"""Flask: sessions with flask-session, a cache with cachelib, rate limits with limits."""

import time

import limits
from flask import session
from limits.strategies import FixedWindowRateLimiter, MovingWindowRateLimiter, SlidingWindowCounterRateLimiter

from . import support

names = support.settings("Flask")
app, cache = names["app"], names["cache"]


@app.route("/visit")
def visit():
    session["visits"] = session.get("visits", 0) + 1
    return str(session["visits"])


def main():
    ada, grace = app.test_client(), app.test_client()
    support.expect([ada.get("/visit").text for _ in range(3)] == ["1", "2", "3"], "a session")
    support.expect(grace.get("/visit").text == "1", "another session")

    support.expect(cache.set_many({"a": 1, "b": [2]}) and cache.get_many("a", "b", "c") == [1, [2], None], "a cache")
    support.expect(cache.add("a", 5) is False and cache.inc("n", 2) == 2 and cache.dec("n") == 1, "counting")
    support.expect(cache.has("a") and cache.delete("a") and cache.get("a") is None, "a deleted value")

    storage, limit = support.settings("limits")["storage"], limits.parse("5/second")
    for strategy in (FixedWindowRateLimiter, MovingWindowRateLimiter, SlidingWindowCounterRateLimiter):
        limiter, hits = strategy(storage), []
        begun = time.time()
        while time.time() - begun < 0.3:
            hits.append(limiter.hit(limit, strategy.__name__))
        support.expect(hits[:5] == [True] * 5 and not any(hits[5:]) and len(hits) > 5, "%s: %r" % (strategy, hits[:9]))
        support.expect(limiter.get_window_stats(limit, strategy.__name__).remaining == 0, "what remains")
        support.wait_until(lambda: limiter.test(limit, strategy.__name__), 5, "the next window")
    support.expect(storage.reset() >= 1, "reset")
