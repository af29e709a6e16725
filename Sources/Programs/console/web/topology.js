// Regions, zones, nodes and replicas as one picture. Each leadership is an element of its own, so that it glides to its next node.

import {addNode, drain, merge, operationList, removeNode, split, transfer, undrain} from "./actions.js";
import {Source, changed, status, tone} from "./api.js";
import {widthOf} from "./chart.js";
import {badge, button, card, empty, h, meter, shown, table} from "./dom.js";
import {latestEvents} from "./events.js";
import {count, latency, plural, size} from "./format.js";

const CHIP = 26, PITCH = 30, PAD = 12, GAP = 12, HEAD = 54, ZONE_HEAD = 30, REGION = 72;
const balance = new Source("admin/balance");
let pointed;

const label = group => group.number ? `group ${group.number}` : "the system group";

// Zones stand side by side where they fit, ordered by region, and the nodes of each in a grid.
function layOut(report, width) {
  const zones = [...Map.groupBy(report.nodes, node => [node.region, node.zone].filter(Boolean).join(" · "))].sort(([one], [other]) => one.localeCompare(other));
  const hasZones = zones.some(([name]) => name), inset = hasZones ? 8 : 0;
  const across = Math.max(1, Math.min(zones.length, Math.floor((width + GAP) / 230)));
  const zoneWidth = (width - GAP * (across - 1)) / across;
  const held = node => report.groups.filter(group => group.replicas.some(replica => replica.node === node.name));
  const most = Math.max(...report.nodes.map(node => held(node).length));
  const boxes = {zones: [], nodes: [], chips: new Map(), height: 0};
  let top = 0;
  zones.forEach(([name, nodes], at) => {
    if (at % across === 0) top = boxes.height + (at ? GAP : 0);
    const left = (at % across) * (zoneWidth + GAP), inner = zoneWidth - 2 * inset;
    const columns = Math.max(1, Math.min(Math.max(nodes.length, hasZones ? 1 : 2), Math.floor((inner + GAP) / 210)));
    const nodeWidth = (inner - GAP * (columns - 1)) / columns, perRow = Math.floor((nodeWidth - 2 * PAD + PITCH - CHIP) / PITCH);
    const nodeHeight = HEAD + PITCH * Math.max(2, Math.ceil(most / perRow)) + PAD - 4, first = top + (hasZones ? ZONE_HEAD : 0);
    nodes.forEach((node, number) => {
      const x = left + inset + (number % columns) * (nodeWidth + GAP), y = first + Math.floor(number / columns) * (nodeHeight + GAP);
      boxes.nodes.push({node, x, y, width: nodeWidth, height: nodeHeight});
      held(node).sort((one, other) => one.number - other.number).forEach((group, place) =>
        boxes.chips.set(`${group.number} ${node.name}`, {x: x + PAD + PITCH * (place % perRow), y: y + HEAD + PITCH * Math.floor(place / perRow)}));
    });
    const height = first - top + Math.ceil(nodes.length / columns) * (nodeHeight + GAP) - GAP + inset;
    if (hasZones) boxes.zones.push({name: name || (report.regions.length ? "No region" : "No zone"), x: left, y: top, width: zoneWidth, height});
    boxes.height = Math.max(boxes.height, top + height);
  });
  return boxes;
}

const at = ({x, y}) => ({transform: `translate(${x}px, ${y}px)`});
const clipped = (text, length) => text.length > length ? text.slice(0, Math.max(1, length - 1)) + "…" : text;

// Selects a node or group, or clears the selection. The selection is in the address.
function selecting(kind, number, isSelected, name) {
  const onclick = () => location.replace(isSelected ? "#topology" : `#topology/${kind}/${number}`);
  const onkeydown = event => { if (event.key === "Enter" || event.key === " ") { event.preventDefault(); onclick(); } };
  return {onclick, onkeydown, role: "button", "aria-label": name, "aria-pressed": String(isSelected)};
}

function pointing(group) {
  return {onpointerenter: () => { pointed = group.number; changed(); }, onpointerleave: () => { pointed = undefined; changed(); }};
}

function nodeBox({node, x, y, width, height}, selected) {
  const state = [node.state, ...node.flags].join(", ");
  const work = node.read_replicas && !node.replicas ? plural(node.read_replicas, "read replica") : `leads ${node.leads} of ${node.replicas}`;
  return h("g.node", {key: `node ${node.number}`, "data-node": node.name, tabindex: 0, style: at({x, y}), class: tone(node.state),
    ...selecting("node", node.number, selected === node, `${node.name}, ${state}`)},
  h("rect", {x: 0.5, y: 0.5, width: width - 1, height: height - 1, rx: 10}), h("circle", {cx: PAD + 4, cy: 20, r: 4}),
  h("text.name", {x: PAD + 15, y: 25}, clipped(node.name, Math.floor((width - 130) / 8))),
  h("text.state", {x: width - PAD, y: 24, "text-anchor": "end"}, state === "up" ? work : clipped(state, 16)),
  h("text.address", {x: PAD, y: 43}, clipped([node.address, node.host_label].filter(Boolean).join(" · "), Math.floor((width - 2 * PAD) / 6.8))));
}

function picture(report, selected) {
  const width = widthOf("picture"), boxes = layOut(report, width);
  const focus = report.groups.find(group => group.number === pointed) ?? (selected?.slots != null ? selected : null);
  const emphasis = group => !focus ? "" : focus === group ? " in-focus" : " faded";
  const face = group => [h("rect", {x: 0.5, y: 0.5, width: CHIP - 1, height: CHIP - 1, rx: 6}), h("text", {x: CHIP / 2, y: CHIP / 2 + 4}, group.number || "sys")];
  const chip = (group, node) => boxes.chips.get(`${group.number} ${node}`);
  const states = new Map(report.nodes.map(node => [node.name, node.state]));

  const replicas = report.groups.flatMap(group => group.replicas.map(replica => {
    const trouble = tone(states.get(replica.node)) === "bad" ? "bad" : replica.role === "arriving" || !replica.problem ? "" : "warn";
    return h("g.chip", {key: `replica ${group.number} ${replica.node}`, style: at(chip(group, replica.node)), "data-group": group.number,
      class: `${replica.role === "leader" ? "follower" : replica.role} ${trouble}${emphasis(group)}`, ...pointing(group),
      onclick: selecting("group", group.number, selected === group).onclick},
    h("title", `${label(group)} on ${replica.node}: ${[replica.role, replica.problem, replica.lag && `${replica.lag} entries behind`].filter(Boolean).join(", ")}`),
    face(group), replica.lag > 8 && h("rect.lag", {x: 4, y: CHIP - 5, height: 2, width: Math.min(CHIP - 8, 1.5 * Math.log2(replica.lag))}));
  }));
  const leaders = report.groups.filter(group => chip(group, group.leader)).map(group =>
    h("g.chip.leader", {key: `leader ${group.number}`, "data-leads": group.leader, style: at(chip(group, group.leader)), class: emphasis(group)}, face(group)));

  // Lines run from a leader to the replicas that it fills, and to all those of the group in focus.
  const links = report.groups.filter(group => chip(group, group.leader)).flatMap(group => group.replicas
    .filter(replica => replica.role === "arriving" || group === focus && replica.role !== "leader").map(replica => {
      const [from, to] = [group.leader, replica.node].map(node => chip(group, node)).map(({x, y}) => [x + CHIP / 2, y + CHIP / 2]);
      const bend = [(from[0] + to[0]) / 2 + Math.min(48, Math.abs(from[1] - to[1]) / 6), (from[1] + to[1]) / 2 + Math.min(48, Math.abs(from[0] - to[0]) / 4)];
      return h("path.link", {class: replica.role, d: `M${from}Q${bend} ${to}`});
    }));

  // A new width makes a new picture, in which nothing glides.
  return h("svg.topology", {key: width, width, height: boxes.height, role: "group", "aria-label": "Nodes and their replicas"},
    h("g", boxes.zones.map(({name, ...box}) => [h("rect.zone", {...box, rx: 14}), h("text.zone-name", {x: box.x + 14, y: box.y + 20}, clipped(name, 28))])),
    h("g", boxes.nodes.map(box => nodeBox(box, selected))), h("g", links), h("g", replicas), h("g", leaders));
}

// The slots of a group of etcd tenants begin with "etcd:", and the system group has none.
const hasKeys = group => /^\d/.test(group.slots);

// All slots from left to right, divided into groups. With a keyboard, this is the way to a group.
function ribbon(report, selected) {
  const width = widthOf("picture");
  return h("svg.ribbon", {width, height: 30, role: "group", "aria-label": "Groups by hash slot"}, report.groups.filter(hasKeys).map(group => {
    const [first, last] = group.slots.split("-").map(Number), length = width * (last - first + 1) / 16384;
    return h("g", {key: group.number, tabindex: 0, class: `${group.new ? "new" : tone(group.verdict)}${group.number === pointed ? " pointed" : ""}`,
      style: at({x: width * first / 16384, y: 0}), ...pointing(group), ...selecting("group", group.number, selected === group, `${label(group)}, ${group.verdict}`)},
    h("title", `${label(group)}: slots ${group.slots}, ${group.verdict}`),
    h("rect", {y: 1, width: Math.max(1, length - (length > 8 ? 2 : 1)), height: 28, rx: Math.min(5, length / 4)}),
    length > 22 && h("text", {x: length / 2 - 1, y: 19}, length > 130 ? `${group.number} · ${first}–${last}` : group.number));
  }));
}

// The regions stand on an ellipse, and the line between two of them has their round trip.
function regionMap({regions}) {
  const width = Math.min(Math.max(widthOf("picture"), 350, 160 * (regions.length - 1)), 200 * regions.length), radius = regions.length > 2 ? 26 * regions.length : 0;
  const places = regions.map((region, place) => {
    const angle = 2 * Math.PI * place / regions.length - (radius ? 0 : Math.PI / 2);
    return {region, x: width / 2 + (width / 2 - REGION) * Math.sin(angle), y: 26 + radius * (1 - Math.cos(angle))};
  });
  const pairs = places.flatMap((one, place) => places.slice(place + 1).map((other, between) => {
    const time = [[one, other], [other, one]].map(([from, to]) => from.region.round_trips_usec[to.region.name]).find(Number.isFinite);
    // Diameters cross in the middle.
    const share = radius && 2 * (between + 1) === places.length ? 0.3 : 0.5;
    return h("g.round-trip", {class: time == null ? "bad" : "", "data-between": `${one.region.name} ${other.region.name}`},
      h("path", {d: `M${one.x},${one.y}L${other.x},${other.y}`}),
      h("text", {x: one.x + share * (other.x - one.x), y: one.y + share * (other.y - one.y) + 4}, time == null ? "no link" : latency(time)));
  }));
  return h("svg.region-map", {width, height: 26 + Math.max(...places.map(({y}) => y)), role: "group", "aria-label": "Regions and their round trips"}, pairs,
    places.map(({region, ...place}) => h("g.region", {style: at(place), class: !region.nodes_up ? "bad" : region.nodes_up < region.nodes.length ? "warn" : "good"},
      h("rect", {x: 8 - REGION, y: -24, width: 2 * REGION - 16, height: 48, rx: 10}),
      h("text.name", {y: -3}, clipped(region.name, 15)), h("text", {y: 14}, `${region.nodes_up} of ${region.nodes.length} up`))));
}

function regionCard(report) {
  const {policy, regions} = report;
  const note = policy && [["survive", policy.survive], ["leaders in", policy.leader_regions.join(", ")], ["read replicas in", policy.read_regions.join(", ")]]
    .filter(([, value]) => value).map(part => part.join(" ")).join(" · ");
  return card("Regions", {key: "regions", class: "regions", note}, regions.length > 1 && h("div.scroll", regionMap(report)),
    table(["Region", "Leads#", "Voters#~", "Read replicas#~", "Loss survivable"], regions.map(region => [region.name, region.leads, region.voters, region.read_replicas,
      [badge(region.survivable ? "yes" : "no", region.survivable ? "good" : region.at_risk ? "bad" : ""), region.reason && ` ${region.reason}`]])),
    policy?.overrides ? h("small", `Overrides: ${policy.overrides}`) : null, policy?.unmet && h("small.unmet", `The policy is not met: ${policy.unmet}`));
}

function key(report) {
  const readers = report?.nodes.some(node => node.read_replicas) ? [["reader", "Read replica"]] : [];
  return h("div.key", [["leader", "Leader"], ["follower", "Follower"], ...readers, ["arriving", "Arriving"], ["leaving", "Leaving"], ["warn", "Lagging"], ["bad", "Down"]].map(([kind, text]) =>
    h("span", h("svg", {width: 14, height: 14, "aria-hidden": "true"}, h("g.chip", {class: kind}, h("rect", {x: 0.5, y: 0.5, width: 13, height: 13, rx: 4}))), text)),
  h("span", "sys is the system group"));
}

const facts = rows => h("dl", rows.filter(([, value]) => value || value === 0).map(([name, value]) => [h("dt", name), h("dd", value)]));

function nodeDetails(node) {
  return card(node.name, {key: "details", tools: badge(node.state, tone(node.state))},
    facts([["Address", node.address], ["Region", node.region], ["Zone", node.zone], ["Host", node.host_label], ["Flags", node.flags.join(", ")],
      ["Copyset", node.copyset], ["Data", size(node.data_bytes)], ["Replicas", node.replicas], ["Read replicas", node.read_replicas || null], ["Leads", node.leads], ["Relayed to", node.relayed_to.join(", ")], ["File differs in", node.file_differs.join(", ")]]),
    h("footer", node.flags.includes("drained") ? button("Use again", () => undrain(node.name)) : button("Drain", () => drain(node.name)),
      button("Remove", () => removeNode(node.name), "danger")));
}

function groupDetails(group, {groups}) {
  const neighbors = groups.filter((other, place) => hasKeys(other) && Math.abs(place - groups.indexOf(group)) === 1);
  const [first, last] = group.slots.split("-").map(Number);
  const hasHeir = group.leader && group.replicas.some(replica => replica.role === "follower" && !replica.problem);
  return card(group.number ? `Group ${group.number}` : "System group", {key: "details", tools: badge(group.verdict, tone(group.verdict))},
    facts([["Slots", group.slots.replace("-", "–")], ["Size", group.slots && size(group.bytes)], ["Accesses", group.slots && `${count(group.rate)}/s`],
      ...group.replicas.map(replica => [replica.node, [replica.role, replica.problem ?? (replica.role !== "leader" && replica.lag != null && `lag ${replica.lag}`)].filter(Boolean).join(", ")]),
      ["Problem", !group.leader && group.problems[0]], ["Notice", group.notice]]),
    h("footer", button("Transfer leader", () => transfer(group), "", {disabled: !hasHeir}),
      hasKeys(group) && button("Split", () => split(group), "", {disabled: !group.leader || last - first < 255}),
      hasKeys(group) && button("Merge", () => merge(group, neighbors), "", {disabled: !group.leader || !neighbors.length})));
}

function copysetTable(report) {
  const voters = group => group.replicas.filter(replica => replica.role !== "reader");
  return table(["Copyset", "Nodes", "Groups#", "Size#"], report.copysets.map((names, place) => {
    const held = report.groups.slice(1).filter(group => 2 * voters(group).filter(replica => names.includes(replica.node)).length > voters(group).length);
    return [place + 1, names.join(" "), held.length, size(held.reduce((sum, group) => sum + group.bytes, 0))];
  }));
}

function groupTable(report) {
  const busiest = Math.max(1, ...report.groups.map(group => group.rate));
  const replica = ({node, role, problem}) => h("span", {class: problem && role !== "arriving" ? "problem" : ""}, node, role === "follower" || role === "leader" ? "" : ` (${role})`, " ");
  return table(["Group", "Slots~", "State", "Leader", "Replicas~", "Size#", "Accesses/s#~", "~"], report.groups.slice(1).map(group => [
    h("a", {href: `#topology/group/${group.number}`}, group.number), group.slots.replace("-", "–"), badge(group.new ? "new" : group.verdict, tone(group.verdict)),
    group.leader ?? "–", group.replicas.map(replica), size(group.bytes), count(group.rate), h("div.usage", meter(group.rate / busiest))]));
}

function plan({steps}) {
  const text = step => step.what === "notice" ? `Keys such as ${step.keys}: ${step.remedy}` : step.what === "split" ? "Split" : step.what === "merge" ? "Merge"
    : `${step.what === "leader" ? "Leader" : "Replica"} ${[step.from.length && `from ${step.from.join(", ")}`, step.to.length && `to ${step.to.join(", ")}`].filter(Boolean).join(" ")}`;
  return steps.length ? h("ul.rows.fixed", {tabindex: 0, "aria-label": "Moves"}, steps.slice(0, 50).map(step =>
    h("li.split", h("span", h("strong", `Group ${step.group} `), text(step)), badge(step.reason.replaceAll("-", " "), step.reason === "in-progress" ? "info" : ""))))
    : h("div.fixed", empty("No moves", "The cluster balances itself. Its next steps appear here."));
}

export function topology([kind, number]) {
  const report = status.every(500).value;
  const selected = report?.[kind === "node" ? "nodes" : "groups"].find(each => each.number === +number);
  return h("div.with-side",
    h("div.stack",
      card("Cluster", {note: report && `${plural(report.nodes.length, "node")} · ${plural(report.group_count, "group")}`, tools: button("Add node", addNode, "primary")},
        h("div", {id: "picture"}, shown(status, () => [ribbon(report, selected), picture(report, selected)])), key(report)),
      report?.regions.length > 0 && regionCard(report),
      report && card("Copysets", {class: "copysets last-if-narrow"}, copysetTable(report),
        h("small", [report.growth, ...report.spread.notes].join(" "))),
      report && card("Groups", {class: "last-if-narrow"}, groupTable(report))),
    h("div.stack",
      selected ? (kind === "node" ? nodeDetails : groupDetails)(selected, report)
        : card("Details", {key: "details"}, empty("Nothing selected", "Select a node to drain or remove it, or a group to split it, merge it or move its leader.")),
      operationList(title => title !== "backup"),
      latestEvents(),
      card("Moves", {key: "moves"}, shown(balance.every(2000), plan))));
}
