"""Data larger than memory, with each storage engine.

cluster   three nodes with 1 GB of 1 KB values: peak resident memory through loading, a snapshot, a restart and a replica move
single    one node with 4 GB of 4 KB values
latency   reads of hot and of cold keys, and of hot ones beside a scan of cold ones
kvrocks   a Zipf load with a fifth of the data in memory, against Kvrocks with synchronous writes

All values are incompressible. "Uncached" runs drop the server's files from the page cache all the time."""

import argparse
import contextlib
import glob
import os
import random
import statistics
import subprocess
import threading
import time

from Tests.System.harness import ROOT, TOOL, nodes, run, same, wait
from Tests.System.harness.loading import load, random_values
from Tests.System.harness.resp import call, info
from .loading import save
from .timed import medians_of, take_turns

KEYLOAD = os.path.join(ROOT, ".build", "keyload")


def fill(port, count, size):
    begun = time.monotonic()
    load(port, random_values(count, size, random.Random(1)), window=4)
    return time.monotonic() - begun


def fill_by_mset(port, count, size):
    """The same keys as `fill`. Kvrocks would sync each SET of a pipeline by itself."""
    chance = random.Random(1)
    for first in range(0, count, 200):
        pairs = [(b"big:%012d" % number, chance.randbytes(size)) for number in range(first, min(count, first + 200))]
        same(call(port, "MSET", *(word for pair in pairs for word in pair)), b"+OK")


def build_keyload():
    os.makedirs(os.path.dirname(KEYLOAD), exist_ok=True)
    run("clang", "-O2", "-o", KEYLOAD, os.path.join(os.path.dirname(__file__), "keyload.c"), "-lm")


def start_load(port, clients, seconds, order, first, count, reads, size, pipeline=1, write="set"):
    return subprocess.Popen([KEYLOAD, *map(str, (port, clients, seconds, order, first, count, reads, size, pipeline, write))],
                            stdout=subprocess.PIPE)


def result(process):
    """Returns (requests, requests per second, p50, p99); latencies are in microseconds."""
    output = process.communicate()[0]
    if process.returncode:
        raise SystemExit("bench: %s failed" % " ".join(process.args))
    requests, seconds, p50, p99 = map(float, output.split())
    return requests, requests / seconds, p50, p99


def wait_until_idle(pids):
    """Background work must not fall into the next server's round. Gives up after 20 s."""
    used, before, end = sum(map(nodes.cpu_seconds, pids)), -1, time.monotonic() + 20
    while used > before + 0.035 and time.monotonic() < end:
        time.sleep(0.25)
        used, before = sum(map(nodes.cpu_seconds, pids)), used


def field(pid, file, name):
    with open("/proc/%d/%s" % (pid, file)) as lines:
        return next(int(line.split()[1]) for line in lines if line.startswith(name))


def peak(pid):
    return field(pid, "status", "VmHWM") * 1024 / 1e6


@contextlib.contextmanager
def page_cache(directory, is_used):
    def drop():
        while not is_over.wait(0.05):
            for path in glob.glob(directory + "/**/*", recursive=True):
                with contextlib.suppress(OSError), open(path, "rb") as file:
                    os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    is_over, thread = threading.Event(), threading.Thread(target=drop)
    os.sync()
    if is_used:
        is_over.set()
        for path in glob.glob(directory + "/**/*", recursive=True):
            with contextlib.suppress(OSError), open(path, "rb") as file:
                while file.read(1 << 20):
                    pass
    thread.start()
    try:
        yield
    finally:
        is_over.set()
        thread.join()


def tiered(cleanup, options, count, engine, megabytes):
    cluster = nodes.Skein(count, "--storage-engine", engine, "--maxmemory", "%dmb" % megabytes, parent=options.dir)
    cleanup.callback(cluster.stop)
    return cluster


def snapshot(port):
    wait(lambda: info(port, "persistence")["rdb_bgsave_in_progress"] == "0", "an earlier snapshot is written", 600)
    begun = time.monotonic()
    save(port)
    return time.monotonic() - begun


def three_nodes(cleanup, options, engine):
    cluster, count = tiered(cleanup, options, 3, engine, 200), 1000000
    port = cluster.nodes()[-1][1]

    def show(step, seconds, pids=None):
        print("%-8s %-14s %5.1f s   peak resident MB: %s" % (
            engine, step, seconds, ", ".join("%.0f" % peak(pid) for pid in pids or cluster.pids())), flush=True)

    show("loading", fill(port, count, 1000))
    # A group without a new entry would keep its snapshot.
    result(start_load(port, 50, 1, "uniform", 0, count, 0, 1000))
    show("snapshot", snapshot(port))
    begun = time.monotonic()
    for node in 1, 2, 3:
        cluster.kill(node)
    cluster.start()
    run(TOOL, "status", "--wait", "-p", port)
    show("restart", time.monotonic() - begun)
    begun, added = time.monotonic(), nodes.free_port()
    fourth = nodes.spawn_node(cleanup, cluster.dir, "n4", added, "--join", "127.0.0.1:%d" % port, "--storage-engine", engine,
                              "--maxmemory", "200mb")
    wait(lambda: call(added, "SKEIN.READY") == b"+OK", "the fourth node has joined", 60)
    run(TOOL, "node", "drain", "n1", "--wait", 900, "-p", port)
    wait(lambda: int(info(added, "storage")["cold_bytes"]) > 850e6, "the fourth node has the data", 300)
    run(TOOL, "status", "--wait", "-p", added)
    show("replica move", time.monotonic() - begun, cluster.pids() + [fourth.pid])
    show("reading all", count / result(start_load(added, 50, 600, "scan", 0, count, 100, 1000))[1], cluster.pids() + [fourth.pid])


def one_node(cleanup, options, engine):
    cluster, count = tiered(cleanup, options, 1, engine, 200), 1000000
    seconds = fill(cluster.base, count, 4096)
    rate = result(start_load(cluster.base, 50, 600, "scan", 0, count, 100, 4096))[1]
    usage = [int(run("du", "-sm", cluster.dir + path).split()[0]) * 1.048576 for path in ("/node1/cold", "/node1")]
    print("%-8s 4 GB loaded in %.0f s, read at %.0f GETs/s; peak resident %.0f MB; store %.0f MB, whole directory %.0f MB" % (
        engine, seconds, rate, peak(cluster.pid(1)), *usage), flush=True)


def latency(cleanup, options, engine):
    cluster, count, hot = tiered(cleanup, options, 1, engine, 200), 250000, 5000
    port = cluster.base
    fill(port, count, 4096)
    snapshot(port)
    for is_cached in True, False:
        with page_cache(cluster.dir + "/node1/cold", is_cached):
            rows = {"hot": [], "cold": [], "hot beside a scan": [], "the scan": []}
            for _ in range(options.rounds):
                result(start_load(port, 50, 1, "uniform", 0, hot, 100, 4096))
                rows["hot"].append(result(start_load(port, options.clients, 3, "uniform", 0, hot, 100, 4096)))
                scan = start_load(port, options.scanners, 3.5, "scan", hot, count // 2, 100, 4096)
                rows["hot beside a scan"].append(result(start_load(port, options.clients, 3, "uniform", 0, hot, 100, 4096)))
                rows["the scan"].append(result(scan))
                # This displaces what the first scan has warmed.
                rows["cold"].append(result(start_load(port, options.clients, 30, "scan", count // 2 + hot, count // 2 - hot, 100, 4096)))
            for name, rounds in rows.items():
                print("%-8s %-8s %-17s %7.0f GETs/s   p50 %5.0f us   p99 %5.0f us" % (
                    engine, "cached" if is_cached else "uncached", name, *map(statistics.median, list(zip(*rounds))[1:])), flush=True)
    print("%-8s blocking loads: %s" % (engine, info(port, "storage")["storage_blocking_loads"]))


def kvrocks(cleanup, options, megabytes):
    binary = nodes.newer_server("kvrocks") or exit("bench: micromamba could not install Kvrocks")
    port, directory = nodes.free_port(), nodes.new_directory("skein-kvrocks-", options.dir)
    cleanup.callback(subprocess.run, ["rm", "-r", directory])
    process = nodes.spawn(
        cleanup, binary, "--port", str(port), "--dir", directory, "--workers", str(os.cpu_count()),
        "--rocksdb.write_options.sync", "yes", "--rocksdb.block_cache_size", str(megabytes), stdout=subprocess.DEVNULL, start_new_session=True)
    nodes.wait_until_answering(port)
    return port, process.pid, directory


def zipf_loads(cleanup, options, cases, count=250000, megabytes=200, warm_up_seconds=10):
    """For each of `cases`, which say whether the page cache is used and the percentage of reads, yields by server and round:
    requests per second, p50, p99, processor microseconds and bytes from the disk per request, and resident megabytes."""
    # Its cache also gets what Skein's buffers take beyond maxmemory, so that both are about equally resident.
    servers = {"kvrocks": kvrocks(cleanup, options, megabytes + 100)}
    for engine in options.engines:
        cluster = tiered(cleanup, options, 1, engine, megabytes)
        servers[engine] = cluster.base, cluster.pid(1), cluster.dir + "/node1/cold"
    for name, (port, pid, _) in servers.items():
        (fill_by_mset if name == "kvrocks" else fill)(port, count, 4096)
        result(start_load(port, 50, warm_up_seconds, "zipf", 0, count, 100, 4096))
        wait_until_idle([pid])

    def measure(name):
        port, pid, directory = servers[name]
        with page_cache(directory, is_cached):
            before = nodes.cpu_seconds(pid), field(pid, "io", "read_bytes")
            requests, *speed = result(start_load(port, 50, options.seconds, "zipf", 0, count, reads, 4096))
            costs = [(nodes.cpu_seconds(pid) - before[0]) * 1e6 / requests,
                     (field(pid, "io", "read_bytes") - before[1]) / requests, nodes.resident(pid) / 1e6]
        wait_until_idle([pid])
        return speed + costs
    for is_cached, reads in cases:
        yield take_turns(options.rounds, list(servers), measure)


def against_kvrocks(cleanup, options):
    print("%-8s %-8s %5s %10s %7s %7s %7s %8s %11s %12s" % (
        "", "", "reads", "requests/s", "ratio", "p50 us", "p99 us", "CPU us", "disk bytes", "resident MB"))
    cases = [(True, 95), (True, 50), (False, 95), (False, 50)]
    for (is_cached, reads), medians in zip(cases, map(medians_of, zipf_loads(cleanup, options, cases))):
        for name, (rate, *rest) in medians.items():
            print("%-8s %-8s %4d%% %10.0f %7.2f %7.0f %7.0f %8.1f %11.0f %12.0f" % (
                name, "cached" if is_cached else "uncached", reads, rate, rate / medians["kvrocks"][0], *rest), flush=True)


def main():
    parser = argparse.ArgumentParser(prog="scripts/bench --tiering", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    words = lambda text: text.split(",")
    parser.add_argument("--tests", type=words, default=["cluster", "single", "latency", "kvrocks"], metavar="A,B")
    parser.add_argument("--engines", type=words, default=["rocksdb", "sqlite"], metavar="A,B")
    parser.add_argument("--rounds", type=int, default=3, metavar="N", help="the median of so many is shown (3)")
    parser.add_argument("--seconds", type=float, default=8, metavar="S", help="of a round against Kvrocks (8)")
    parser.add_argument("--clients", type=int, default=10, metavar="N", help="that measure latency (10)")
    parser.add_argument("--scanners", type=int, default=4, metavar="N", help="connections of the scan beside them (4)")
    parser.add_argument("--dir", help="where the servers keep their files; needs 25 GB")
    options = parser.parse_args()
    build_keyload()
    for name, test in ("cluster", three_nodes), ("single", one_node), ("latency", latency):
        for engine in options.engines if name in options.tests else []:
            with contextlib.ExitStack() as cleanup:
                test(cleanup, options, engine)
    if "kvrocks" in options.tests:
        with contextlib.ExitStack() as cleanup:
            against_kvrocks(cleanup, options)
