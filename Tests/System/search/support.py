"""What the tests share: the two clusters, readers of replies, and a runner for other projects' tests."""

import collections
import struct
import sys
from xml.etree import ElementTree

from ..harness import run, same, wait
from ..harness.resp import Error


def three_nodes(site, groups, *directives):
    return site.skein(3, "initial-groups %d" % groups, "auto-split no", *directives)


def follower_url(cluster):
    return "redis://%s:%d" % cluster.nodes()[0]


def blob(vector):
    return struct.pack("<%df" % len(vector), *vector)


def pairs(flat):
    return dict(zip(flat[::2], flat[1::2]))


def is_error(reply, text=""):
    return isinstance(reply, Error) and text in reply


def refused(reply, text=""):
    assert is_error(reply, text), "expected an error with %r, got %.600r" % (text, reply)


def write_all(client, commands):
    commands = list(commands)
    for first in range(0, len(commands), 500):
        same([reply for reply in client.many(commands[first:first + 500]) if is_error(reply)], [], "errors")


def when_ready(client, *words):
    """Repeats a query while it gets -TRYAGAIN, as it may during a rebuild. The first other reply counts."""
    return wait(lambda: not is_error(reply := client(*words), "TRYAGAIN") and [reply], "the index is ready", 120)[0]


def found(client, index, query="*"):
    """The sorted keys of all matches."""
    reply = when_ready(client, "FT.SEARCH", index, query, "NOCONTENT", "LIMIT", 0, 10_000, "DIALECT", 2)
    assert not is_error(reply), reply
    same(reply[0], len(reply) - 1, "the total")
    return sorted(key.decode() for key in reply[1:])


def index_memory(client):
    return int(client.info("everything")["search_used_memory_indexes"])


def run_pytest(site, arguments, env, excluded):
    """Returns the number of tests by outcome: "passed", or the reason for their skip or exclusion. `excluded` maps each reason to
    names of tests. These run too, and must fail, so that no exclusion outlives its reason."""
    report = site.path("report.xml")
    output = run(sys.executable, "-m", "pytest", "-q", "--tb=native", "-p", "no:cacheprovider", "-p", "no:langsmith_plugin", "--disable-warnings",
                 "--timeout=120", "--junit-xml=" + report, *arguments, code=None, env={"TMPDIR": site.dir, **env})
    reasons = {name: reason for reason, names in excluded.items() for name in names.split()}
    counts, failures, unused = collections.Counter(), [], set(reasons)
    for test in ElementTree.parse(report).iter("testcase"):
        name = test.get("name").removeprefix("test_")
        excuse = next((each for each in (name, name.split("[")[0]) if each in reasons), None)
        if len(test) == 0 or test[0].tag == "skipped":
            counts["skip themselves (%s)" % test[0].get("message") if len(test) else "passed"] += 1
        elif excuse:
            counts[reasons[excuse]] += 1
            unused.discard(excuse)
        else:
            failures.append("%s.%s: %s" % (test.get("classname"), test.get("name"), (test[0].text or "")[-700:]))
    assert counts and not failures, "\n".join(failures) or output
    same(unused, set(), "excluded tests that do not fail")
    return counts


def summary(counts):
    return "; ".join("%d %s" % (count, outcome) for outcome, count in counts.most_common())
