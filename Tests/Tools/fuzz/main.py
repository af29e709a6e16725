"""Fuzzes the parsers of JSON documents and Bloom filters with libFuzzer and AddressSanitizer.

The corpus, the log and failing inputs of each target stay in .build/fuzz/TARGET, and the next run continues from there.

A run fails on a crash, a leak, an allocation of 256 MB, or an input that takes ten seconds. The targets check more:

    text, cbor          Printing, parsing and storing a document produce an equal value.
    path                The matches and the charged work do not depend on how the document is stored. Each location leads to its match.
    image               Any head or page of a document that a snapshot accepts can be read. References between pages are not followed.
    loadchunk, restore  An error changes nothing, filters have no false negatives, and DUMP and RESTORE preserve the value.
    commands            The same for up to twelve JSON.* and BF.* commands.
"""

import argparse
import concurrent.futures
import os
import re
import subprocess

from Tests.System.harness import SLOWDOWN
from .build import FOLDER, build
from .seeds import SEEDS, TOKENS


def run(program, target, arguments, log=None, **variables):
    environment = {"ASAN_OPTIONS": "handle_sigill=1:quarantine_size_mb=32:malloc_context_size=8", **os.environ,
                   "SWIFT_BACKTRACE": "enable=no", "SKEIN_FUZZ_TARGET": target, **variables}
    limits = ["-timeout=%d" % (10 * SLOWDOWN), "-malloc_limit_mb=256"]
    return subprocess.run([program, *limits, *arguments], env=environment, stdout=log, stderr=log).returncode == 0


def fuzz(program, target, seconds):
    """Prints the result, and returns whether nothing failed."""
    folder = FOLDER / target
    (folder / "corpus").mkdir(parents=True, exist_ok=True)
    seeds = [folder / "corpus" / ("seed-%d" % at) for at in range(len(SEEDS[target]))]
    for path, seed in zip(seeds, SEEDS[target]):
        path.write_bytes(seed)
    (folder / "tokens").write_text("".join('"%s"\n' % "".join("\\x%02x" % byte for byte in each) for each in TOKENS))
    with open(folder / "log", "w") as log:
        # If a format changed and the seeds were refused, the run would pass without testing much.
        passed = run(program, target, seeds, log, SKEIN_FUZZ_VALID="1") and run(program, target, [
            "-max_total_time=%d" % seconds, "-max_len=8192", "-entropic_scale_per_exec_time=1", "-print_funcs=0",
            "-dict=%s/tokens" % folder, "-artifact_prefix=%s/" % folder, folder / "corpus"], log)
    text = (folder / "log").read_text(errors="replace")
    if passed:
        print("%-9s ok: %s inputs, %s edges covered, %d s" % (target, *re.search(r"#(\d+)\s+DONE\s+cov: (\d+)", text).groups(), seconds), flush=True)
    else:
        report = [line for line in text.splitlines() if not line.startswith(("#", "INFO"))]
        print(*report[-60:], "%-9s FAILED: see %s/log" % (target, folder), sep="\n", flush=True)
    return passed


def main():
    parser = argparse.ArgumentParser(prog="scripts/test fuzz", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("target", nargs="?", choices=SEEDS, help="default: all")
    parser.add_argument("--minutes", type=float, default=1, help="for each target (default: 1)")
    parser.add_argument("--jobs", type=int, default=len(os.sched_getaffinity(0)), help="targets at a time (default: one per core)")
    parser.add_argument("--replay", metavar="FILE", help="run the target on this input only")
    options = parser.parse_args()
    if options.replay and not options.target:
        parser.error("--replay needs a target")
    program = build()
    if options.replay:
        return int(not run(program, options.target, [options.replay]))
    seconds = max(1, round(options.minutes * 60))
    with concurrent.futures.ThreadPoolExecutor(options.jobs) as pool:
        results = list(pool.map(lambda target: fuzz(program, target, seconds), [options.target] if options.target else SEEDS))
    return int(not all(results))
