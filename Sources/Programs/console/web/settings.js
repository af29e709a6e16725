// Backups and directives.

import {ask, backUp, operationList, running, toast} from "./actions.js";
import {Source, changed, request, status} from "./api.js";
import {badge, button, card, empty, h, segments, shown, table} from "./dom.js";
import {size} from "./format.js";
import {archive} from "./overview.js";

const directives = new Source("admin/settings?describe=1"), backups = new Source("admin/backups");
const SCOPES = {cluster: "cluster", node: "per node", restart: "at restart"};
const UNITS = {k: 1e3, kb: 2 ** 10, m: 1e6, mb: 2 ** 20, g: 1e9, gb: 2 ** 30};
let filter = "", showsAll = true, wasBackingUp = false;

// Defaults have units, as in skein.conf, but nodes report bytes.
const inBytes = text => text.replace(/\b(\d+)([kmg]b?)\b/g, (_, number, unit) => number * UNITS[unit]);
const isChanged = setting => setting.default != null && Object.values(setting.values).some(value => value !== null && value !== inBytes(setting.default));

function change({name, scope, value, values, default: defaultValue}) {
  const isSecret = /pass$|auth$/.test(name);
  ask({
    title: `Change ${name}`, confirm: "Change",
    text: scope === "cluster" ? "It reaches every node, and survives restarts." : "A change for all nodes survives restarts, and overrides their files until you run skein config unset. A change for one node lasts until that node restarts.",
    // A secret's field starts empty, so confirming it unchanged would remove the password.
    fields: [isSecret ? {name: "value", label: "Value", type: "password", required: true, hint: "To remove it, use CONFIG SET."}
      : {name: "value", label: "Value", value: value ?? Object.values(values)[0], hint: defaultValue != null && `The default is ${defaultValue || "empty"}.`},
      ...scope === "node" ? [{name: "node", label: "Node", options: ["All nodes", ...Object.keys(values)]}] : []],
    act: async ({value, node}) => {
      const {results, temporary} = await request("admin/settings", "PATCH", {settings: {[name]: value}, node: node in values ? node : undefined});
      await directives.refresh();
      const failures = results.filter(result => result.error).map(result => `${result.node}: ${result.error}`);
      if (failures.length) throw new Error(`The other nodes have the new value. ${failures.join("; ")}`);
      toast(temporary ? "Changed until a restart" : "Changed");
    },
  });
}

function directiveRow(setting) {
  const value = setting.value === null ? Object.entries(setting.values).map(pair => pair.join(": ")).join("\n") : isChanged(setting) ? setting.value : setting.default ?? setting.value;
  return h("tr", {key: setting.name, class: isChanged(setting) ? "changed" : ""},
    h("td", h("strong.code.cell", setting.name)), h("td", h("span.code.cell", value || "–")), h("td.wide", h("span.code.cell", setting.default || "–")),
    h("td.wide", badge(setting.stored ? "stored" : SCOPES[setting.scope], setting.stored || setting.scope === "cluster" ? "info" : "")),
    h("td.number", setting.scope !== "restart" && button("Change", () => change(setting), "small", {"aria-label": `Change ${setting.name}`})));
}

// Indented lines are tables and examples.
const paragraphs = text => text.split("\n").map(line => h(line.startsWith(" ") ? "pre" : "p", line));

// Directives that share a description are listed together, as in skein.conf.
function directiveTable({settings}) {
  const candidates = settings.filter(setting => showsAll || isChanged(setting)), named = candidates.filter(setting => setting.name.includes(filter));
  const rows = named.length ? named : candidates.filter(setting => setting.description?.toLowerCase().includes(filter));
  if (!rows.length) return empty("No such directive", "Neither a name nor a description has this text.");
  return h("table", h("thead", h("tr", ["Directive", "Value", "Default", "Scope", ""].map((title, at) => h("th", {scope: "col", class: at === 2 || at === 3 ? "wide" : ""}, title)))),
    [...Map.groupBy(rows, setting => setting.section ?? "Others")].map(([section, members]) => [
      h("tbody", {key: section}, h("tr", h("th.section", {colspan: 5, scope: "rowgroup"}, section))),
      [...Map.groupBy(members, setting => setting.description ?? "")].map(([description, sharing]) => h("tbody", {key: sharing[0].name},
        sharing.map(directiveRow), h("tr", h("td.description", {colspan: 5}, paragraphs(description)))))]));
}

export function backupPage() {
  const isBackingUp = running().some(operation => operation.title === "backup");
  if (wasBackingUp && !isBackingUp) backups.refresh();
  wasBackingUp = isBackingUp;
  backups.every(30000);
  const archived = status.value?.archive;
  return [
    archived && archive(archived),
    card("On this node", {key: "backups", note: "in its backup-dir", tools: backups.error?.status !== 403 && button("Back up now", backUp, "primary", {disabled: isBackingUp || !backups.value})},
      shown(backups, report => !report.backups.length ? empty(archived ? "No full backups on this node" : "No backups yet", "A backup holds all keys as of one moment. skein restore makes a cluster of it.")
        : table(["Taken", "Keys#", "Size#", "Folder~"], report.backups.map(backup => [
          new Date(1000 * backup.time).toLocaleString([], {dateStyle: "medium", timeStyle: "short"}), backup.keys.toLocaleString(), size(backup.bytes),
          h("span.code.cell", backup.path)]))),
      [...backups.value?.backups.map(backup => backup.warning) ?? [], ...backups.value?.unreadable.map(each => `${each.path}: ${each.error}`) ?? []]
        .filter(Boolean).map(text => h("p.note", `Warning: ${text}`))),
    operationList(title => title === "backup"),
  ];
}

export function settings() {
  const missing = directives.every(15000).value?.missing;
  return card("Directives", {note: missing?.length > 0 && `without ${missing.join(", ")}`},
    h("div.search", h("input", {type: "search", id: "search", placeholder: "Name or description", "aria-label": "Filter by name or description", value: filter, autocomplete: "off",
      oninput: event => { filter = event.target.value.trim().toLowerCase(); changed(); }}),
      segments(["All", "Changed"], showsAll ? "All" : "Changed", choice => { showsAll = choice === "All"; changed(); })),
    h("div.directives", shown(directives, directiveTable)));
}
