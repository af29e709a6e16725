"""The throughput of grown clusters under one workload, against three nodes."""

import argparse
import concurrent.futures
import contextlib
import time
from typing import Any

from .. import clustered, quota
from ..timed import fill_keys, take_turns
from .clusters import GrowingCluster, busy_share, machine_ticks
from .workloads import WORKLOADS, Load, Requests

FIXED, PER_NODE, VALKEY = "fixed", "per node", "Valkey Cluster"
# A cluster that has not begun to change after this time will not. It gets a minute to finish.
QUIET_SECONDS, ADAPTATION_SECONDS_MAX = 18, 60


def start(cleanup: contextlib.ExitStack, options: argparse.Namespace, size: int, redirects: bool) -> GrowingCluster:
    cluster = GrowingCluster(cleanup, options, redirects=redirects)
    fill_keys(cluster.port)
    cluster.grow(size)
    return cluster


def adapt(cluster: GrowingCluster, load: Load, options: argparse.Namespace) -> float | None:
    """Runs the load until the cluster has adapted to it. Returns the seconds until its last change, if there was one."""
    begun, changed, layout = time.monotonic(), None, cluster.layout()
    with contextlib.ExitStack() as running:
        running.enter_context(load.running())
        while (elapsed := time.monotonic() - begun) < ADAPTATION_SECONDS_MAX:
            if layout != (layout := cluster.layout()) or any(state != "settled" for _, state in layout):
                changed = elapsed
            if elapsed > (changed + options.quiet / 3 if changed is not None else options.quiet):
                break
            time.sleep(0.5)
        # `redis-benchmark --cluster` exits when slots move to a node that had none.
        with contextlib.suppress(SystemExit) if cluster.redirect_port and changed is not None else contextlib.nullcontext():
            running.close()
    return changed


def compare(loads: dict[str, Load], options: argparse.Namespace) -> dict[str, list[dict[str, float]]]:
    def measure(name: str) -> dict[str, float]:
        before = machine_ticks()
        return {"rate": loads[name].rate(options.seconds), "busy": busy_share(before)}
    return take_turns(options.rounds, list(loads), measure)


def measure(test: str, options: argparse.Namespace) -> dict[str, Any]:
    """For each number of clients, the rounds of each cluster. Each workload gets new clusters, because a cluster remembers its load."""
    is_clustered = test.endswith("-cluster")
    with contextlib.ExitStack() as cleanup, concurrent.futures.ThreadPoolExecutor() as pool:
        clusters = list(pool.map(lambda size: start(cleanup, options, size, is_clustered), [3, *options.sizes]))
        valkey = clustered.ValkeyCluster(cleanup, options, 6) if is_clustered and 6 in options.sizes else None
        for pid in [pid for each in (*clusters, valkey) if each for pid in each.pids]:
            quota.cap(cleanup, pid, options.cores)
        results: dict[str, Any] = {}
        for mode in [PER_NODE] if is_clustered else [PER_NODE, FIXED]:
            with contextlib.ExitStack() as workers:
                loads = {each.name: WORKLOADS[test][1](workers, each, options.clients if mode == FIXED else options.clients_per_node * len(each.ports))
                         for each in clusters}
                if not results:
                    results["adapted"] = {}
                    # All at once would overload the machine.
                    for some in clusters[1:-1], [clusters[0], clusters[-1]]:
                        results["adapted"] |= pool.map(lambda each: (each.name, adapt(each, loads[each.name], options)), some)
                if valkey:
                    loads[VALKEY] = Requests(valkey, 6 * options.clients_per_node, valkey.workload(test.removesuffix("-cluster")))
                results[mode] = compare(loads, options)
        return results | {"groups": {each.name: len(each.layout()) for each in clusters}}
