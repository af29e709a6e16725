// Backups and directives.

import {ask, backUp, operationList, running, toast} from "./actions.js";
import {Source, changed, request} from "./api.js";
import {badge, button, card, empty, h, shown, table} from "./dom.js";
import {size} from "./format.js";

const directives = new Source("admin/settings"), backups = new Source("admin/backups");
const SCOPES = {cluster: "cluster", node: "per node", restart: "at restart"};
let filter = "", wasBackingUp = false;

function change({name, scope, value, values}) {
  const isSecret = /pass$|auth$/.test(name);
  ask({
    title: `Change ${name}`, confirm: "Change",
    text: scope === "cluster" ? "It reaches every node, and survives restarts." : "It lasts until a node restarts. Put it into the configuration files, too.",
    fields: [{name: "value", label: "Value", value: isSecret ? "" : value ?? Object.values(values)[0], type: isSecret ? "password" : "text"},
      ...scope === "node" ? [{name: "node", label: "Node", options: ["All nodes", ...Object.keys(values)]}] : []],
    act: async ({value, node}) => {
      const {results} = await request("admin/settings", "PATCH", {settings: {[name]: value}, node: node in values ? node : undefined});
      await directives.refresh();
      const failures = results.filter(result => result.error).map(result => `${result.node}: ${result.error}`);
      if (failures.length) throw new Error(`The other nodes have the new value. ${failures.join("; ")}`);
      toast("Changed");
    },
  });
}

function directiveTable({settings}) {
  const rows = settings.filter(setting => setting.name.includes(filter));
  if (!rows.length) return empty("No such directive", "conf/skein.conf describes them all.");
  return table(["Directive", "Value", "Scope~", "#"], rows.map(setting => [
    h("span.code.cell", setting.name),
    h("span.code.cell", (setting.value ?? Object.entries(setting.values).map(pair => pair.join(": ")).join("\n")) || "–"),
    badge(SCOPES[setting.scope], setting.scope === "cluster" ? "info" : ""),
    setting.scope !== "restart" && button("Change", () => change(setting), "small", {"aria-label": `Change ${setting.name}`})]));
}

export function backupPage() {
  const isBackingUp = running().some(operation => operation.title === "backup");
  if (wasBackingUp && !isBackingUp) backups.refresh();
  wasBackingUp = isBackingUp;
  backups.every(30000);
  return [
    card("On this node", {note: "in its backup-dir", tools: backups.error?.status !== 403 && button("Back up now", backUp, "primary", {disabled: isBackingUp || !backups.value})},
      shown(backups, report => !report.backups.length ? empty("No backups yet", "A backup holds all keys as of one moment. skein restore makes a cluster of it.")
        : table(["Taken", "Keys#", "Size#", "Folder~"], report.backups.map(backup => [
          new Date(1000 * backup.time).toLocaleString([], {dateStyle: "medium", timeStyle: "short"}), backup.keys.toLocaleString(), size(backup.bytes),
          h("span.code.cell", backup.path)])))),
    operationList(title => title === "backup"),
  ];
}

export function settings() {
  const missing = directives.every(15000).value?.missing;
  return card("Directives", {note: missing?.length > 0 && `without ${missing.join(", ")}`},
    h("div.search", h("input", {type: "search", id: "search", placeholder: "Filter by name", "aria-label": "Filter by name", value: filter, autocomplete: "off",
      oninput: event => { filter = event.target.value.trim().toLowerCase(); changed(); }})),
    h("div.elements.directives", shown(directives, directiveTable)));
}
