"""redis-py's own tests of JSON and Bloom filters, synchronous and with asyncio, through a follower of three nodes.

They come from redis-py's source distribution, and include those that ask for a newer server. The number of tests with each outcome is fixed.
Tests of cuckoo filters, count-min sketches, top-k and t-digest are excluded. A test that mixes Bloom filters with these types must pass its
first BF.* commands, and stop at an unknown CF.* command.
"""

import collections
import glob
import os
import re
import sys
from xml.etree import ElementTree

from ..harness import run
from ..harness.marks import slow

FILES = "test_json.py", "test_bloom.py", "test_asyncio/test_json.py", "test_asyncio/test_bloom.py"
OTHER_TYPES = "test_cf_", "test_cms", "test_topk", "test_tdigest"
MIXED = "test_create", "test_bf_reserve", "test_bf_false_flags_are_not_sent"
EXPECTED = {"passed": 176, "excluded (cuckoo, count-min, top-k, t-digest)": 81, "pass their BF commands and stop at a CF command": 7}
PASSED, EXCLUDED, STOPPED = EXPECTED


def run_suite(site, port, protocol):
    source, = glob.glob(os.path.join(sys.prefix, "redis-*", ""))
    url, report = "redis://127.0.0.1:%d" % port, site.path("resp%d.xml" % protocol)
    # Without the plugin `skipping`, tests also run that wait for Redis 8.7 (FPHA) or RedisJSON 99.99.99 (CLEAR and TOGGLE).
    output = run(sys.executable, "-m", "pytest", "-q", "--tb=native", "-p", "no:skipping", "-p", "no:cacheprovider", "--disable-warnings",
                 "--redis-url=" + url, "--redis-mod-url=" + url, "--protocol=%d" % protocol, "--junit-xml=" + report,
                 "-k", "not (%s)" % " or ".join(OTHER_TYPES), *[os.path.join(source, "tests", name) for name in FILES],
                 code=None, env={"PYTHONPATH": source, "TMPDIR": site.dir})
    excluded = re.search(r"(\d+) deselected", output)
    assert excluded, output
    counts, failures = collections.Counter({EXCLUDED: int(excluded[1])}), []
    for test in ElementTree.parse(report).iter("testcase"):
        if len(test) == 0:
            counts[PASSED] += 1
        elif test.get("name").split("[")[0] in MIXED and "unknown command 'CF." in test[0].get("message"):
            counts[STOPPED] += 1
        else:
            failures.append("%s.%s: %s" % (test.get("classname"), test.get("name"), (test[0].text or "").split(source, 1)[-1]))
    assert not failures, "RESP%d:\n%s" % (protocol, "\n".join(failures))
    assert dict(counts) == EXPECTED


def run_suites(site, groups, protocols):
    cluster = site.skein(3, "initial-groups %d" % groups)
    for protocol in protocols:
        run_suite(site, cluster.nodes()[0][1], protocol)
    return "in %s: %s" % (" and in ".join("RESP%d" % each for each in protocols), "; ".join("%d %s" % (n, what) for what, n in EXPECTED.items()))


@slow
def test_one_group(site):
    print(run_suites(site, 1, site.size([2], [2, 3])))


def test_sixteen_groups(site):
    print(run_suites(site, 16, site.size([3], [2, 3])))
