import {Source, changed, metrics, status, tone} from "./api.js";
import {chart} from "./chart.js";
import {badge, button, card, h, meter, shown, table} from "./dom.js";
import {count, duration, latency, moment, percent, plural, size} from "./format.js";

// The ranges beyond the live five minutes. Their samples cover a minute or more, so they are polled rarely.
const RANGES = new Map([["1h", 3600], ["6h", 21600], ["24h", 86400]].map(([name, range]) => [name, {range, source: new Source(`admin/metrics?seconds=${range}`)}]));

const capitalized = text => text[0].toUpperCase() + text.slice(1);

function verdict() {
  // An old verdict must not be taken for the present one.
  const report = status.error ? null : status.value;
  const problem = status.error?.status === 403 ? "You may not see the state of the cluster." : status.error?.message;
  return h("section.verdict", {class: report ? tone(report.verdict) : ""}, h("i"), h("div",
    h("p", {id: "verdict"}, report ? `${capitalized(report.verdict)}: ${report.summary}.` : problem ?? "Asking the nodes…"),
    h("small", report?.advice ?? "\u00a0")));
}

function nodes(report) {
  const loads = new Map(metrics.value?.nodes.map(node => [node.name, node]));
  // With tiering, memory is a cache, and is meant to be full.
  const usage = (used, total, isCache) =>
    h("div.usage", `${size(used)} of ${size(total)}`, meter(used / total, used > 0.9 * total && !isCache ? "bad" : ""));
  // Other files may be on the same file system, so the meter shows the node's share of what it could have.
  const disk = ({disk_used: used, disk_free: free}) =>
    h("div.usage", `${size(used)}, ${size(free)} free`, meter(used / (used + free), used > 9 * free ? "bad" : ""));
  return table(["Node", "State", "Leads#", "Replicas#~", "Clients#~", "Commands/s#", "p99#~", "CPU#~", "Keys in memory~", "Disk~"], report.nodes.map(node => {
    const load = loads.get(node.name);
    return [h("a", {href: `#topology/node/${node.number}`}, node.name), badge([node.state, ...node.flags].join(", "), tone(node.state)),
      node.leads ?? "–", node.replicas, count(load?.clients), count(load?.commands), latency(load?.p99), percent(load?.cpu_usec / 1e6),
      load ? usage(load.dataset, load.capacity, node.storage) : "–", load ? disk(load) : "–"];
  }));
}

function storage(nodes) {
  return card("Storage", {key: "storage", note: "since each node's start"},
    table(["Node", "Engine~", "State", "On disk#", "Hit rate#", "Load p99#"], nodes.map(({name, storage}) => [
      name, storage.engine, badge(storage.status, tone(storage.status === "ok" ? "healthy" : "degraded")), size(storage.cold_bytes), percent(storage.hits / (storage.hits + storage.misses)),
      latency(storage.load_p99 || undefined)])));
}

export function archive({url, node, lag_ms: lag, lagging, warning, notice, gaps, last_cut_time: cut, last_base_time: base, last_verified_time: verified}) {
  const state = lagging ? "lagging" : warning ? "failing" : cut ? "ok" : "starting";
  const when = time => time ? moment(time) : "–";
  return card("Archive", {key: "archive", class: "archive", note: node && `archiver on ${node}`},
    table(["Location~", "State", "Lag#", "Newest point", "Base backup~", "Verified~", "Gaps#~"], [[
      h("span.wrap", url), badge(state, tone(state === "ok" ? "healthy" : "degraded")), lag ? duration(lag) : "none", when(cut), when(base), when(verified), gaps]]),
    (warning ?? notice) && h("small", `${capitalized(warning ?? notice)}.`));
}

function attention(groups) {
  return card("Groups that need attention", {key: "attention", note: groups.length > 8 && `8 of ${groups.length}`},
    table(["Group", "State", "In sync#~", "Problems"], groups.slice(0, 8).map(group => [
      h("a", {href: `#topology/group/${group.number}`}, group.number || "system"), badge(group.verdict, tone(group.verdict)),
      `${group.in_sync} of ${group.wanted}`, h("span.wrap", [...group.problems, group.notice].filter(Boolean).join(", "))])));
}

function charts(name) {
  const {range, source} = RANGES.get(name) ?? {source: metrics};
  const {samples = [], step = 1, missing = []} = source.every(range ? 15000 : 1000).value ?? {};
  if (source.error?.status === 403) return card("Load", shown(source));
  const absent = missing.length > 0 && `without ${missing.join(", ")}`;
  const draw = (title, series, format, {note, ...options}) => chart(title, samples, series, format, {range, step, note: absent || note, ...options});
  const choose = each => () => { location.hash = each ? `overview/${each}` : "overview"; changed(); };
  return [
    h("div.tools", {role: "group", "aria-label": "Range of the charts"}, [["", "5 min"], ...[...RANGES.keys()].map(each => [each, each.replace("h", " h")])].map(([each, label]) => {
      const isChosen = each === (range ? name : "");
      return button(label, choose(each), isChosen ? "small primary" : "small", {"aria-pressed": `${isChosen}`});
    })),
    h("div.grid",
      draw("Throughput", [["Commands", sample => sample.commands], ["Writes", sample => sample.writes]], count, {unit: "/s"}),
      draw("Latency", [["p50", sample => sample.p50], ["p99", sample => sample.p99], ["p99.9", sample => sample.p999]], latency, {top: 1000}),
      draw("Hit rate", [["Hits", ({hits, misses}) => hits + misses ? hits / (hits + misses) : null]], percent, {note: "of the keys that are read", top: 1}),
      draw("Evictions", [["Keys", sample => sample.evicted]], count, {unit: "/s"}),
      draw("Memory", [["Resident", sample => sample.memory], ["Keys", sample => sample.dataset]], size, {note: "all nodes", top: 1e6}),
      draw("Disk", [["Data", sample => sample.disk_data], ["With reserved space", sample => sample.disk_used]], size, {note: "all nodes", top: 1e6}),
      draw("Clients", [["Connected", sample => sample.clients]], count, {note: "all nodes"}),
      draw("Processor", [["Cores", sample => sample.cpu_usec / 1e6]], count, {note: "all nodes"})),
  ];
}

export function overview([range]) {
  const report = status.value, tiered = report?.nodes.filter(node => node.storage) ?? [];
  // The table of nodes shows the last second, whatever the range.
  metrics.every(1000);
  return [
    verdict(),
    report?.remedies.length > 0 && card("Next steps", {key: "remedies"}, report.remedies.map(text => h("p.note", `${text}.`))),
    card("Nodes", {key: "nodes", note: report && plural(report.group_count, "group")}, shown(status, nodes),
      report?.spread.notes.length > 0 && h("small.wrap", report.spread.notes.join(" "))),
    report?.groups_needing_attention.length > 0 && attention(report.groups_needing_attention),
    report?.archive && archive(report.archive),
    charts(range),
    tiered.length > 0 && storage(tiered),
  ];
}
