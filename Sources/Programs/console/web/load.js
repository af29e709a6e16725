import {Source, changed, metrics, request, status} from "./api.js";
import {chart, heatMap} from "./chart.js";
import {badge, button, card, empty, h, meter, shown, table} from "./dom.js";
import {clock, count, keyOf, latency, percent, readable, size} from "./format.js";

const PHASES = ["queue", "sync", "replication", "apply"];
const hotKeys = new Source("admin/hot-keys");
const slowCommands = new Source("admin/slowlog?count=20");

// One page at a time, and only while this page is open, so that the scan takes about a hundredth of a core.
const largest = new Source(async old => {
  const scan = old?.cursor ? old : {keys: [], examined: 0, cursor: "0"};
  const page = await request(`admin/largest-keys?cursor=${scan.cursor}`);
  const keys = new Map([...scan.keys, ...page.keys].map(row => [keyOf(row), row]));
  return {keys: [...keys.values()].sort((one, other) => other.bytes - one.bytes).slice(0, 10), examined: scan.examined + page.examined, cursor: page.cursor};
});

function ranking(rows, of, format, otherwise) {
  if (!rows.length) return otherwise;
  return h("ol.ranking", rows.slice(0, 10).map(row => h("li",
    h("a.code", {href: `#data/0/${encodeURIComponent(keyOf(row))}`, title: readable(keyOf(row))}, readable(keyOf(row)) || "(empty name)"),
    row.type && badge(row.type), meter(of(row) / of(rows[0])), h("span.number", format(of(row))))));
}

function slowTable({commands}) {
  if (!commands.length) return empty("No slow commands", "Those that take longer than slowlog-log-slower-than appear here.");
  return table(["Time~", "Node~", "Command", "Took#", "Where the time went"], commands.map(entry => [
    clock(entry.time), entry.node,
    h("span.code.clip", {title: [entry.command.join(" "), entry.client_name || entry.client, entry.request_id && `request ${entry.request_id}`].filter(Boolean).join("\n")},
      entry.command.join(" ")),
    latency(entry.microseconds),
    h("span.phases", {role: "img", "aria-label": PHASES.map(name => `${name} ${latency(entry.phases[name])}`).join(", ")}, PHASES.map((name, number) =>
      h("span", {class: `series-${number}`, title: `${name}: ${latency(entry.phases[name])}`, style: {flexGrow: entry.phases[name]}})))]));
}

export function load() {
  const samples = metrics.every(1000).value?.samples ?? [], scan = largest.value, perSecond = rate => `${count(rate)}/s`;
  hotKeys.every(2000);
  if (!scan || scan.cursor) largest.every(80);
  const keys = (title, attributes, source, show) => card(title, attributes, h("div.ten-rows", shown(source, show)));
  return [
    metrics.error?.status === 403 ? card("Heat map", shown(metrics)) : heatMap(samples, status.value?.groups.slice(1) ?? []),
    h("div.grid",
      keys("Hottest keys", {note: "sampled"}, hotKeys, report =>
        ranking(report.keys, row => row.rate, perSecond, empty("No key stands out", "Keys are sampled while this page is open."))),
      keys("Largest keys", {
        note: scan && `${count(scan.examined)} keys of database 0${scan.cursor ? " so far" : ""}`,
        tools: button("Scan again", () => { largest.refresh(); changed(); }, "small", {disabled: !scan || Boolean(scan.cursor)}),
      }, largest, () => ranking(scan.keys, row => row.bytes, size, empty("No keys", scan.cursor ? "The scan goes on." : "There are none that you may read."))),
      chart("Cross-group commands", samples, [["Share", sample => sample.commands ? Math.min(1, sample.cross_group / sample.commands) : 0]], percent, {top: 0.02}),
      card("Keys of cross-group commands", {note: "a common {tag} keeps keys together"}, h("div.fixed", shown(hotKeys, report =>
        ranking(report.cross_group.slice(0, 6), row => row.rate, perSecond, empty("None stands out", "Commands with keys in several groups take extra rounds.")))))),
    card("Slow commands", {tools: h("div.legend", PHASES.map((name, number) => h("span", {class: `series-${number}`}, h("i"), name)))},
      shown(slowCommands.every(3000), slowTable)),
  ];
}
