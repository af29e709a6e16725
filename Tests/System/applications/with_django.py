"""Django: cache, sessions and locks with django-redis."""

import time

import django
from django.conf import settings

from . import support

names = support.settings("Django")
settings.configure(**{name: names[name] for name in names if name.isupper()})
django.setup()

from django.contrib.sessions.backends.cache import SessionStore  # noqa: E402
from django.core.cache import cache  # noqa: E402


def main():
    cache.set("greeting", {"hello": [1, 2]}, timeout=30)
    support.expect(cache.get("greeting") == {"hello": [1, 2]} and 28 <= cache.ttl("greeting") <= 30, "a value")
    support.expect(not cache.add("greeting", 1) and cache.add("other", 1), "add")
    support.expect(cache.incr("other", 4) == 5 and cache.decr("other") == 4, "counting")
    cache.set_many({"user:%d" % each: each for each in range(500)})
    support.expect(len(cache.get_many(["user:%d" % each for each in range(500)])) == 500, "many values")
    support.expect(len(list(cache.iter_keys("user:*"))) == 500 == cache.delete_pattern("user:*"), "a pattern")
    support.expect(cache.get_or_set("computed", lambda: 7) == 7 and cache.touch("computed", 1), "touch")
    support.expect(cache.get("nothing") is None, "a missing value")
    with cache.lock("lock", timeout=10):
        support.expect(not cache.lock("lock", timeout=10).acquire(blocking=False), "a lock")
    time.sleep(1)
    support.expect("computed" not in cache, "an expired value")

    session = SessionStore()
    session["user"] = "ada"
    session.save()
    session = SessionStore(session.session_key)
    support.expect(session["user"] == "ada" and session.exists(session.session_key), "a session")
    session.flush()
    support.expect(not SessionStore(session.session_key).exists(session.session_key or "none"), "a deleted session")

    # Reads go to the other nodes and see each write all the same.
    for number in range(300):
        cache.set("number", number)
        support.expect(cache.get("number") == number, "a read behind a write")
    cache.clear()
    support.expect(cache.get("number") is None, "an empty cache")
