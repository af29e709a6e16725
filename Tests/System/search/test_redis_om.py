"""redis-om's own tests, through a follower of three nodes. Its source distribution has only the synchronous ones."""

import os
import sys

from ..harness.marks import slow, variants
from .support import follower_url, run_pytest, summary, three_nodes

TESTS = os.path.join(sys.prefix, "redis_om-1.2.0", "tests_sync")
EXCLUDED = {}
PASSED = 280


@slow
@variants("groups", [1, 16])
def test_suite(site, groups):
    # They import `tests._compat`, from a folder that the distribution lacks. `tests_sync` has the same file.
    os.symlink(TESTS, site.path("tests"))
    env = {"REDIS_OM_URL": follower_url(three_nodes(site, groups)) + "?decode_responses=True", "PYTHONPATH": site.dir}
    # The two tests of the command line connect to port 6380, whatever the environment says.
    counts = run_pytest(site, [TESTS, "--ignore", os.path.join(TESTS, "test_cli_migrate.py")], env, EXCLUDED)
    assert counts["passed"] == PASSED, summary(counts)
    print(summary(counts))
