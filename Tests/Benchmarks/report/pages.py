"""Makes the pages and charts from the stored results. A page has regions such as `<!-- bench etcd -->` to `<!-- end -->`, and all
else in it stays as it is. No text here or around the regions may depend on who wins."""

import json
import os
import re
import statistics

from Tests.System.harness import ROOT
from ..chart import bar_chart

RESULTS = "docs/benchmarks.json"
PAGES = "README.md", "docs/benchmarks.md", "docs/operating/growth.md"
SECTIONS = "one-node", "three-nodes", "etcd", "failover", "memory", "growth", "capacity", "tiering"
REGION = re.compile(r"(<!-- bench ([\w-]+) -->)(\n?).*?(<!-- end -->)", re.S)

FOLLOWER, USUAL = "Skein, via a follower", "Redis as usually run"
COLOURS = {"Skein": "#2563eb", FOLLOWER: "#93c5fd", "Redis": "#6b7280", "Valkey": "#9ca3af", "Kvrocks": "#d1d5db", USUAL: "#fbbf24"}
CHARTS = {"one-node": "Requests per second of one node", "three-nodes": "Requests per second of three nodes"}
# The lines of each load in a table.
METRICS = {"requests/s": ["rate"], "p50, p99 ms": ["p50", "p99"], "p99 ms": ["p99"], "CPU µs": ["cpu"], "resident MB": ["resident"],
           "bytes per key": ["bytes"]}


def read(path):
    with open(path, encoding="utf-8") as file:
        return file.read()


def write(path, text):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "w", encoding="utf-8") as file:
        file.write(text)


def load(path):
    return json.loads(read(path)) if os.path.exists(path) else None


def number(value):
    """Whole from 10 on, and else with two significant digits."""
    return format(round(value), ",") if value >= 9.95 else "%.1f" % value if value >= 0.995 else "%#.2g" % value


def times(ratio):
    return "%.2f" % ratio if 0.1 <= ratio < 10 else number(ratio)


def bold(text, is_bold):
    return "**%s**" % text if is_bold else text


def median(rounds, metric="rate"):
    return statistics.median(each[metric] for each in rounds)


def ratio(servers, *others):
    """The rate of the first server against that of the fastest of `others`."""
    return median(next(iter(servers.values()))) / max(median(servers[name]) for name in others)


def table(header, rows):
    return "\n".join("|" + "".join(" %s |" % cell if cell else " |" for cell in row) for row in (header, ["---"] * len(header), *rows))


def comparison(loads, *lines):
    """A table with a column for each server. What is better than the first column is bold."""
    def cell(servers, name, metric):
        ours, value = median(servers[names[0]], metric), median(servers[name], metric)
        if name in (names[0], FOLLOWER):
            return number(value)
        if metric == "rate":
            return bold("%s (%s)" % (number(value), times(ours / value)), round(ours / value, 2) < 1)
        return bold(number(value), value < ours and number(value) != number(ours))

    names = list(next(iter(loads.values())))
    return table(["Workload", "Metric", *names], [
        [label * (line == lines[0]), line, *(", ".join(cell(servers, name, metric) for metric in METRICS[line]) for name in names)]
        for label, servers in loads.items() for line in lines])


def commits(sections):
    """With the names of their sections, if there are several."""
    names = {}
    for name, each in sections.items():
        names.setdefault(each["commit"], []).append(name)
    return "; ".join("`%s`" % commit + " (%s)" % ", ".join(some) * (len(names) > 1) for commit, some in names.items())


def circumstances(report):
    machine, sections, sizes = report["machine"], report["sections"].values(), report["sizes"]
    spreads = [(max(rates) - min(rates)) / statistics.median(rates) for name in ("one-node", "three-nodes", "etcd", "tiering")
               for servers in report["sections"][name]["results"].values() for rounds in servers.values()
               for rates in [[each["rate"] for each in rounds]]]
    return table(["Setup", "Details"], [
        ["Commit", "%s, measured on %s in %.0f minutes" % (
            commits(report["sections"]), " and ".join(sorted({each["date"] for each in sections})), sum(each["seconds"] for each in sections) / 60)],
        ["Servers", ", ".join("%s %s" % each for each in report["versions"].items())],
        ["Machine", "%s%d cores (%s), %d GB, Linux %s. An fsync takes %s ms" % (
            "virtual, " * machine["is_virtual"], machine["cores"], machine["processor"], machine["gigabytes"], machine["kernel"],
            number(statistics.median(each["sync_milliseconds"] for each in sections)))],
        ["Background load", "The load average was %.1f at the start, and the CPUs were at most %.0f %% busy between sections" % (
            max(each["load_average_at_start"] for each in sections), 100 * max(each["busy_before"] for each in sections))],
        ["Rounds", "%d rounds of about %g s each. The fastest and slowest rounds typically differ by %.0f %%, and at most by %.0f %%" % (
            sizes["rounds"], sizes["seconds"], 100 * statistics.median(spreads), 100 * max(spreads))]])


def growth_table(title, rows):
    """`rows` has the results of each cluster by label. The grown clusters are divided by the first, and bold if that is below 0.9."""
    names = [name for name in next(iter(rows.values())) if name.endswith(" nodes")]
    return table([title, *names], [
        [label, number(base := row[names[0]]), *(bold(times(row[name] / base), round(row[name] / base, 2) < 0.9) for name in names[1:])]
        for label, row in rows.items()])


def growth_rates(results, mode):
    return {label: {name: median(rounds) for name, rounds in modes[mode].items()} for label, modes in results.items() if mode in modes}


def growth_notes(workloads, sizes):
    divided = {label: seconds for label, modes in workloads.items() for seconds in modes["adapted"].values() if seconds is not None}
    valkey = ["%s times for %s" % (times(rates["6 nodes"] / rates["Valkey Cluster"]), label.split(",")[0])
              for label, rates in growth_rates(workloads, "per node").items() if "Valkey Cluster" in rates]
    busy = max(median(rounds, "busy") for modes in workloads.values() for mode in ("fixed", "per node") for rounds in modes.get(mode, {}).values())
    return "\n".join([
        "- Each node was limited to %g of a core, and the whole machine was at most %.0f %% busy." % (sizes["cores"], 100 * busy),
        "- Each result is the median of %d rounds." % sizes["rounds"],
        "- The data was divided for these workloads: %s." % ("; ".join("%s, after %.0f s" % each for each in divided.items()) or "none"),
        "- In cluster mode, six nodes had this throughput against a six-node Valkey Cluster: %s." % ", ".join(valkey)])


def failover(rows):
    return table(["Failure", "Rounds", "Median pause, ms", "Longest pause, ms", "Failed writes"], [
        [label, str(len(row["pauses"])), number(statistics.median(row["pauses"])), number(max(row["pauses"])), str(row.get("errors", ""))]
        for label, row in rows.items()])


def memory(results, sizes):
    members = {"%d MB in values of 4 KB, %s" % (sizes["etcd_megabytes"], when): {
        name: [{"resident": member[metric]}] for name, member in results["etcd"].items()}
        for when, metric in (("after loading", "resident"), ("at the peak", "peak"))}
    return "The first table is for one server with %s keys:\n\n%s\n\nThe second table is for each of three members that serve the etcd API:\n\n%s" % (
        number(sizes["memory_keys"]), comparison(results["keys"], "bytes per key"), comparison(members, "resident MB"))


def rival(ours, theirs):
    """Another server's rate, in bold if it is higher than ours."""
    return bold(number(theirs), round(ours / theirs, 2) < 1)


def summary(loads):
    """The README's first table: the rates of three nodes, for every load."""
    others = "Redis", "Valkey", USUAL
    return table(["Requests per second on three nodes", "Skein", "Redis, synchronous", "Valkey, synchronous", "Redis, asynchronous"], [
        [label, number(ours := median(servers["Skein"])), *(rival(ours, median(servers[name])) for name in others)]
        for label, servers in loads.items()])


def extremes(results):
    """The worst and the best load of each other comparison, so that the losses are as visible as the wins."""
    def cells(loads, *others):
        ranked = sorted(loads.items(), key=lambda each: ratio(each[1], *others))
        for label, servers in ranked[0], ranked[-1]:
            ours, theirs = median(next(iter(servers.values()))), max(median(servers[name]) for name in others)
            yield "%s: %s vs. %s" % (label, number(ours), rival(ours, theirs))

    grown = {label: {name: modes["per node"][name] for name in ("6 nodes", "3 nodes")} for label, modes in results["growth"].items()}
    return table(["Requests per second", "Worst workload", "Best workload"], [
        ["One node vs. the faster of Redis and Valkey, all syncing every write", *cells(results["one-node"], "Redis", "Valkey")],
        ["Three nodes vs. three members of etcd", *cells(results["etcd"], "etcd")],
        ["6 nodes vs. 3 nodes, each with 50 clients and a fraction of a core", *cells(grown, "3 nodes")]])


def render(report):
    """The text of each page and chart, by its path."""
    results, sizes = {name: section["results"] for name, section in report["sections"].items()}, report["sizes"]
    regions = {
        "circumstances": circumstances(report),
        "etcd": comparison(results["etcd"], "requests/s", "p99 ms", "CPU µs"),
        "growth-fixed": growth_table("%d clients" % sizes["growth"]["clients"], growth_rates(results["growth"], "fixed")),
        "growth-per-node": growth_table("%d clients per node" % sizes["growth"]["clients_per_node"], growth_rates(results["growth"], "per node")),
        "growth-capacity": growth_table("MB loaded with `maxmemory %dmb`" % sizes["growth"]["maxmemory"],
                                        {"`%s`" % policy: row for policy, row in results["capacity"].items()}),
        "growth-notes": growth_notes(results["growth"], sizes["growth"]),
        "failover": failover(results["failover"]),
        "failover-time": "%.1f s" % (statistics.median(results["failover"]["Skein, kill -9"]["pauses"]) / 1000),
        "memory": memory(results["memory"], sizes),
        "tiering": "The data is %s values of 4 KB, and Skein runs with `maxmemory %dmb`.\n\n%s" % (
            number(sizes["tiered_keys"]), sizes["tiered_megabytes"],
            comparison(results["tiering"], "requests/s", "p50, p99 ms", "CPU µs", "resident MB")),
        "summary": summary(results["three-nodes"]),
        "extremes": extremes(results)}
    files = {}
    for name, title in CHARTS.items():
        regions[name] = "![%s](%s.svg)\n\n%s" % (title, name, comparison(results[name], "requests/s", "p50, p99 ms", "CPU µs"))
        rates = {label: {server: median(rounds) for server, rounds in servers.items()} for label, servers in results[name].items()}
        files["docs/%s.svg" % name] = bar_chart(title + "; each workload has its own scale", rates, COLOURS)

    def fill(found):
        start, name, line_break, end = found.groups()
        return start + 2 * line_break + regions[name] + 2 * line_break + end
    return files | {path: REGION.sub(fill, read(os.path.join(ROOT, path))) for path in PAGES}


def outdated():
    """The pages and charts that do not show the stored results."""
    report = load(os.path.join(ROOT, RESULTS))
    if report and set(SECTIONS) - set(report["sections"]):
        return list(PAGES)
    return [name for name, text in (render(report) if report else {}).items()
            if not os.path.exists(path := os.path.join(ROOT, name)) or read(path) != text]
