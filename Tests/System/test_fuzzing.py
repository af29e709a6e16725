"""More comparisons with Redis and Valkey than the first tier has."""

from .harness.marks import variants
from .test_differential import compare

RUNS = ("--commands 25000", "--edges --mode single --resp 3", "--acl --groups 4 --mode follower --commands 10000",
        "--libraries --mode single --resp 2 --commands 10000", "--events --mode follower --resp 2 --commands 5000", "--scripts --mode follower",
        "--reference redis-8.8 --events --mode single --resp 2 --commands 6000",
        "--spill sqlite --scripts --mode single --resp 2", "--spill rocksdb --mode single --resp 2 --commands 15000")
SLOW = ("--self-test --resp 3 --commands 25000", "--reference valkey-9.1 --groups 4 --mode single --resp 3 --commands 2000",
        "--spill sqlite --groups 4 --mode follower --resp 3 --commands 5000")


@variants("options", RUNS + SLOW, slow=SLOW)
def test_against_a_reference(options):
    compare(options)
