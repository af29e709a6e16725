import {metrics, status, tone} from "./api.js";
import {chart} from "./chart.js";
import {badge, card, h, meter, shown, table} from "./dom.js";
import {count, latency, percent, plural, size} from "./format.js";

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
  return table(["Node", "State", "Leads#", "Replicas#~", "Commands/s#", "p99#~", "CPU#~", "Keys in memory~", "Disk~"], report.nodes.map(node => {
    const load = loads.get(node.name);
    return [h("a", {href: `#topology/node/${node.number}`}, node.name), badge([node.state, ...node.flags].join(", "), tone(node.state)),
      node.leads ?? "–", node.replicas, count(load?.commands), latency(load?.p99), percent(load?.cpu_usec / 1e6),
      load ? usage(load.dataset, load.capacity, node.storage) : "–", load ? usage(load.disk_total - load.disk_free, load.disk_total) : "–"];
  }));
}

function storage(nodes) {
  return card("Storage", {key: "storage", note: "since each node's start"},
    table(["Node", "Engine~", "State", "On disk#", "Hit rate#", "Load p99#"], nodes.map(({name, storage}) => [
      name, storage.engine, badge(storage.status, tone(storage.status === "ok" ? "healthy" : "degraded")), size(storage.cold_bytes), percent(storage.hits / (storage.hits + storage.misses)),
      latency(storage.load_p99 || undefined)])));
}

function attention(groups) {
  return card("Groups that need attention", {key: "attention", note: groups.length > 8 && `8 of ${groups.length}`},
    table(["Group", "State", "In sync#~", "Problems"], groups.slice(0, 8).map(group => [
      h("a", {href: `#topology/group/${group.number}`}, group.number || "system"), badge(group.verdict, tone(group.verdict)),
      `${group.in_sync} of ${group.wanted}`, h("span.wrap", [...group.problems, group.notice].filter(Boolean).join(", "))])));
}

export function overview() {
  const samples = metrics.every(1000).value?.samples ?? [], report = status.value;
  const missing = metrics.value?.missing.length ? `without ${metrics.value.missing.join(", ")}` : undefined;
  const tiered = report?.nodes.filter(node => node.storage) ?? [];
  return [
    verdict(),
    metrics.error?.status === 403 ? card("Load", shown(metrics)) : h("div.grid",
      chart("Throughput", samples, [["Commands", sample => sample.commands], ["Writes", sample => sample.writes]], count, {unit: "/s", note: missing}),
      chart("Latency", samples, [["p50", sample => sample.p50], ["p99", sample => sample.p99], ["p99.9", sample => sample.p999]], latency, {top: 1000}),
      chart("Memory", samples, [["Resident", sample => sample.memory], ["Keys", sample => sample.dataset]], size, {note: missing ?? "all nodes", top: 1e6}),
      chart("Disk", samples, [["Used", sample => sample.disk_total - sample.disk_free], ["Free", sample => sample.disk_free]], size,
        {note: missing ?? "all nodes", top: 1e6})),
    card("Nodes", {key: "nodes", note: report && plural(report.group_count, "group")}, shown(status, nodes)),
    tiered.length > 0 && storage(tiered),
    report?.groups_needing_attention.length > 0 && attention(report.groups_needing_attention),
  ];
}
