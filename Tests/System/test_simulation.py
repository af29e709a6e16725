"""Deterministic simulations. These seeds never change; scripts/sim draws new ones."""

import subprocess

from .harness import SIMULATOR
from .harness.marks import slow, variants
from .harness.swift import STORE, build_alone, run_swift_tests

# Without --once, each seed runs twice, and must end alike.
RUNS = "1 --seeds 3", "1 --damage all --seeds 1", "1 --crashes 60", "1 --etcd --seeds 20", "1 --explore all --states 3000"
SLOW = ("4 --seeds 5", "1 --seeds 5 --appendfsync everysec --once", "1 --seeds 5 --appendfsync no --once", "1 --regions --seeds 8 --once",
        "1 --large --nodes 10 --groups 100 --once")


def test_operator(request):
    """In a build of its own, because CI does not optimize the operator."""
    run_swift_tests(request, build_alone("ReconciliationTests", "reconciliation", "-c", "release"))


@variants("options", RUNS + SLOW, slow=SLOW)
def test_cluster(options):
    subprocess.run([SIMULATOR, *options.split()], check=True)


@slow
def test_commands_on_spilled_values(request):
    run_swift_tests(request, STORE, "--filter", r"^(CommandsTests|ScriptingTests)\.", "--skip", r"/AllocationTests\.swift", SKEIN_SPILL="1")
