// The key browser: the list of keys, beside the open one (key.js). The database and the open key are in the address.

import {Source, changed, runAll} from "./api.js";
import {badge, button, card, empty, h, icon, searchField, segments} from "./dom.js";
import {bytesOf, duration, plural, size} from "./format.js";
import {OpenKey, address, nameOf, newKey} from "./key.js";
import {PAGE, Search, contentsOf} from "./listing.js";
import {types} from "./values.js";

// The page is drawn again every second, so a folder's rows are limited.
const ROWS_MAX = 2000;
const expanded = new Set(), limits = new Map();
let text = "", type = "", isTree = localStorage.getItem("keys") !== "list", search, total, opened;

function reload() {
  search = null;
  changed();
}

// Keys may have changed while another page was open, not least by the user's own commands.
addEventListener("hashchange", ({oldURL}) => {
  if (!new URL(oldURL).hash.startsWith("#data")) search = opened = null;
});

const indented = depth => ({paddingLeft: `${8 + 16 * Math.min(depth, 12)}px`});

function keyRow(key, offset, depth) {
  const {type, expiresAt, bytes} = search.facts.get(key) ?? {};
  return h("li", {key: `key ${key}`}, h("a", {href: address(search.database, key), "aria-current": key === opened?.key && "true", style: indented(depth)},
    search.isTree && h("span.icon"), nameOf(key.slice(offset) || key),
    Number.isFinite(expiresAt) && h("small", duration(Math.max(0, expiresAt - performance.now()))), h("small.number", size(bytes)), badge(type ?? "…")));
}

function folderRow(name, offset, depth, count, isExact) {
  const toggle = () => { if (!expanded.delete(name)) expanded.add(name); changed(); };
  return h("li", {key: `folder ${name}`}, h("button.folder", {type: "button", "aria-expanded": String(expanded.has(name)), onclick: toggle, style: indented(depth)},
    icon("M9 6l6 6-6 6"), nameOf(name.slice(offset)), h("small", isExact ? plural(count, "key") : `${count.toLocaleString()}+ keys`)));
}

// The last row of a folder, which says why there are no more. `listing` is null if the folder has none of its own.
function endRow(folder, depth, listing, count, isLoading) {
  const limit = limits.get(folder) ?? PAGE, isOpenEnded = listing && !listing.isDone;
  const act = (label, action) => button(label, () => { action(); changed(); }, "small");
  const more = () => {
    if (count > limit) limits.set(folder, limit + PAGE);
    listing?.resume();
  };
  const contents = listing?.error ? [h("span.problem", listing.error.message), act("Try again", more)]
    : isLoading ? [h("small", "Searching…"), act("Stop", () => listing.stop())]
    : count > limit && limit >= ROWS_MAX ? h("small", "There are more. Narrow the search to see them.")
    : count > limit ? act("Show more", more)
    : isOpenEnded && [h("small", "There may be more."), act("Keep searching", more)];
  return contents && h("li.more", {key: `end ${folder}`, style: indented(depth)}, contents);
}

// The rows of a folder, or of the top level, which is called "". Its keys are added to `drawn`.
// `known` is the folder's entry in `listing` if that has its keys; otherwise `listing` is the folder's own.
function rowsOf(folder, depth, listing, known, drawn) {
  const limit = limits.get(folder) ?? PAGE, isLoading = !known && listing.load(limit), entries = known ? contentsOf(known) : listing.entries;
  const rows = entries.slice(0, limit).map(entry => {
    if (!entry.members) {
      drawn.push(entry.name);
      return keyRow(entry.name, folder.length, depth);
    }
    const own = listing.skipped.has(entry.name) && search.listingOf(entry.name), isExact = own ? own.isDone && !own.skipped.size : listing.isCounted;
    return [folderRow(entry.name, folder.length, depth, own && isExact ? own.names.size : entry.members.length, isExact),
      expanded.has(entry.name) && rowsOf(entry.name, depth + 1, own || listing, !own && entry, drawn)];
  });
  return [rows, endRow(folder, depth, known ? null : listing, entries.length, isLoading)];
}

function onkeydown(event) {
  const sibling = {ArrowDown: "nextElementSibling", ArrowUp: "previousElementSibling"}[event.key];
  if (sibling) event.target.closest("li")?.[sibling]?.querySelector("a, button")?.focus();
  else if (event.target.ariaExpanded === {ArrowRight: "false", ArrowLeft: "true"}[event.key]) event.target.click();
  else return;
  event.preventDefault();
}

function keyList() {
  const {root} = search, drawn = [], rows = rowsOf("", 0, root, null, drawn);
  const exact = text && h("a.button.small", {href: address(search.database, root.glob.literal)}, "Open this name as a key");
  search.describe(drawn);
  if (root.error?.status === 403 && !root.names.size) {
    return empty("Not permitted", root.error.message, h("p", "Search for a prefix that you may read, such as shop:, or type a key's whole name."), exact);
  }
  if (root.error && !root.names.size) return empty("Keys cannot be listed", root.error.message, exact || h("p", "Type a key's whole name to open it."));
  if (root.isDone && !root.names.size) return empty("No keys", text || type ? "No key that you may read matches." : "This database has none that you may read.", exact);
  return h("ul.keys", {onkeydown}, rows);
}

function summary() {
  const {root} = search, all = total.value?.count;
  if (all == null || total.error) return undefined;
  return (text || type) && root.isDone && !root.skipped.size ? `${root.names.size.toLocaleString()} of ${all.toLocaleString()}` : all.toLocaleString();
}

export function data([name, encoded]) {
  const database = /^(\d|1[0-5])$/.test(name) ? +name : 0;
  let key;
  try {
    key = encoded == null ? null : decodeURIComponent(encoded).replace(/[^\0-\xff]+/g, bytesOf);
  } catch { /* A mistyped address opens no key. */ }
  if (search?.database !== database || search.text !== text || search.type !== type || search.isTree !== isTree) {
    if (search) limits.clear();
    if (search?.database !== database) total = new Source(async () => ({count: (await runAll([["DBSIZE"]], database))[0]}));
    search = new Search(database, text, type, isTree);
  }
  total.every(10000);
  const observer = {
    onFacts: (key, facts) => search?.database === database && search.note(key, facts),
    onNewName: key => {
      opened = null;
      location.hash = address(database, key);
      reload();
    },
    onDelete: () => total.refresh(),
  };
  if (key == null) opened = null;
  else if (opened?.database !== database || opened.key !== key) opened = new OpenKey(database, key, observer);
  const setView = view => {
    isTree = view === "Tree";
    localStorage.setItem("keys", view.toLowerCase());
    changed();
  };
  return h("div.browser", {class: opened ? "has-key" : ""},
    card("Keys", {class: "listing", note: summary(), tools: [button("Reload", reload, "small"),
      button("New key", () => newKey(database, search.root.glob.prefix, observer), "small primary")]},
    h("div.search", searchField("Prefix, or a pattern such as user:*:cart", text, value => { text = value; changed(); }, {id: "search"})),
    h("div.search.filters",
      h("select", {key: database, "aria-label": "Database", onchange: event => { location.hash = address(event.target.value); }},
        Array.from({length: 16}, (_, number) => h("option", {value: number, selected: number === database}, `db ${number}`))),
      h("select", {"aria-label": "Type", onchange: event => { type = event.target.value; changed(); }},
        [["", {title: "All types"}], ...Object.entries(types)].map(([value, {title}]) => h("option", {value, selected: value === type}, title))),
      segments(["Tree", "List"], isTree ? "Tree" : "List", setView)),
    h("div.pane", keyList())),
    opened?.draw() ?? card("Value", {key: "details", class: "details"}, empty("No key selected", "Select a key to see and edit its value.")));
}
