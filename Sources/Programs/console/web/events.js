// The cluster's recent events, which the nodes keep.

import {Source, changed, request} from "./api.js";
import {button, card, empty, h, shown, table} from "./dom.js";
import {moment, plural} from "./format.js";

const PAGE = 100;
const TOPICS = {
  "All events": () => true,
  "Warnings": event => event.level === "warning",
  "Nodes": event => /^(start|shutdown|fatal|joined|leaving|node-|groups-)/.test(event.kind),
  "Elections": event => event.kind === "leader",
  "Moves, splits and merges": event => /^(place|replica-removed|group-split|group-merged|merge-cancelled|change-requested)$/.test(event.kind),
  "Flushes": event => event.kind.startsWith("flush"),
  "Settings and users": event => /^(setting|users-)/.test(event.kind),
};
let topic = "All events", search = "", limit = PAGE;

// Polls only the last seconds, and fetches everything when those have news or another set of nodes replies.
const log = new Source(async old => {
  const at = performance.now();
  if (old) {
    const recent = await request(`admin/events?seconds=${Math.ceil((at - old.at) / 1000) + 5}`);
    if (`${recent.missing}` === `${old.missing}` && recent.events.every(event => event.ids.every(id => old.ids.has(id)))) return {...old, at};
  }
  const {events, missing} = await request("admin/events");
  return {at, missing, events: events.reverse(), ids: new Set(events.flatMap(event => event.ids))};
});

const toneOf = event => event.level === "warning" ? "bad" : event.kind.startsWith("flush") ? "warn"
  : /^(node-reachable|groups-available)$/.test(event.kind) ? "good" : "info";
const time = event => h("time", {datetime: new Date(event.time_ms).toISOString()}, moment(event.time_ms / 1000));
const absent = () => log.value?.missing.length > 0 && `without ${log.value.missing.join(", ")}`;

// The latest events, for the side of another page.
export function latestEvents() {
  return card("Events", {key: "events", note: absent(), tools: h("a", {href: "#events"}, "All")}, shown(log.every(1000), ({events}) =>
    events.length ? h("ul.rows.fixed", {tabindex: 0, "aria-label": "Events"}, events.slice(0, 50).map(event =>
      h("li.event", {class: toneOf(event)}, h("i"), h("span.wrap", event.message), time(event))))
      : h("div.fixed", empty("No events", "Elections, moves and failures appear here."))));
}

export function eventPage() {
  const found = (log.every(2000).value?.events ?? []).filter(event =>
    TOPICS[topic](event) && `${event.kind} ${event.message}`.toLowerCase().includes(search));
  return card("Recent events", {note: log.value && [plural(found.length, "event"), absent()].filter(Boolean).join(" · ")},
    h("div.search",
      h("input", {id: "search", type: "search", placeholder: "Search", "aria-label": "Search the events", value: search,
        oninput: event => { [search, limit] = [event.target.value.trim().toLowerCase(), PAGE]; changed(); }}),
      h("select", {"aria-label": "Topic", onchange: event => { [topic, limit] = [event.target.value, PAGE]; changed(); }},
        Object.keys(TOPICS).map(each => h("option", {selected: each === topic}, each)))),
    shown(log, () => found.length ? [
      table(["Time", "Event", "Kind~", "Seen by~"], found.slice(0, limit).map(event => [
        time(event), h("div.event", {class: toneOf(event)}, h("i"), h("span.wrap", event.message)), h("code", event.kind), h("span.wrap", event.nodes.join(", "))])),
      found.length > limit && h("footer", button("Show more", () => { limit += PAGE; changed(); }, "small")),
    ] : empty("No events", "Each node keeps its last 1,000.")));
}
