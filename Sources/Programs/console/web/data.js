// The key browser. The database and the open key are in the address.

import {ask, toast} from "./actions.js";
import {Source, changed, refusal, run, runAll, status} from "./api.js";
import {badge, button, card, empty, h, shown, table} from "./dom.js";
import {bytesOf, duration, escaped, plainText, plural, readable, size, unescaped} from "./format.js";
import {PAGE, types} from "./values.js";

const OUTDATED = "Somebody has changed this meanwhile. Reload it.";
let search = "", listing, opened, typing;

const address = (database, key) => `#data/${database}${key == null ? "" : `/${encodeURIComponent(key)}`}`;
const title = key => readable(key) || "(empty name)";

// The first name behind all that begin with the prefix; empty if there is none.
const endOf = prefix => prefix.replace(/\xff*$/, "").replace(/.$/s, last => String.fromCharCode(last.charCodeAt(0) + 1));

// `position` is {after: key} in the index of names, or {cursor} of a scan where there is no index or no permission for it.
async function nextNames(database, prefix, position) {
  if (!position.cursor) {
    const [names] = await run([["SKEIN.RANGE", position.after == null ? prefix : position.after + "\0", endOf(prefix), "LIMIT", PAGE + 1]], database);
    if (!names.error) return [names.slice(0, PAGE), names.length > PAGE ? {after: names[PAGE - 1]} : null];
    if (!/^(NOINDEX|NOPERM)/.test(names.error)) throw refusal(names);
  }
  let cursor = position.cursor ?? "0", names = [];
  for (let round = 0; round < 20 && names.length < PAGE; round++) {
    const [page] = await runAll([["SCAN", cursor, "MATCH", prefix.replace(/[*?[\]\\]/g, "\\$&") + "*", "COUNT", prefix ? 1000 : 100]], database);
    [cursor, names] = [page[0], names.concat(page[1])];
    if (cursor === "0") break;
  }
  return [names.sort(), cursor === "0" ? null : {cursor}];
}

const factsOf = key => [["TYPE", key], ["PTTL", key], ["MEMORY", "USAGE", key]];
const number = reply => typeof reply === "number" ? reply : null;

// Each load appends a page. Keys that the user may not read are left out.
function list(database, prefix) {
  const source = new Source(async old => {
    const [names, next] = await nextNames(database, prefix, old?.next ?? {});
    const rows = new Map(old?.rows);
    for (let first = 0; first < names.length; first += 300) {
      const part = names.slice(first, first + 300), facts = await run(part.flatMap(factsOf), database);
      part.forEach((key, at) => {
        if (Object.hasOwn(types, facts[3 * at])) rows.set(key, {type: facts[3 * at], ttl: number(facts[3 * at + 1]), bytes: number(facts[3 * at + 2])});
      });
    }
    return {rows, next};
  });
  source.refresh();
  return Object.assign(source, {database, prefix});
}

function open(database, key) {
  const source = new Source(async () => {
    // Without a majority, this node's own replica is better than nothing.
    const isStale = status.value?.verdict === "unavailable", before = isStale ? [["SKEIN.CONSISTENCY", "EVENTUAL"]] : [];
    const [type, ttl, bytes] = (await run([...before, ...factsOf(key)], database)).slice(before.length);
    if (type.error) throw refusal(type);
    const facts = {type, ttl: number(ttl), bytes: number(bytes)};
    if (type === "none") listing?.value?.rows.delete(key);
    else if (listing?.value?.rows.has(key)) listing.value.rows.set(key, facts);
    if (type === "none") return facts;
    const position = source.positions.at(-1);
    const [length, page] = (await runAll([...before, [types[type].length, key], types[type].read(key, position)], database)).slice(before.length);
    return {...facts, length, isStale, ...types[type].page(page, position)};
  });
  Object.assign(source, {database, key, positions: [undefined]}).refresh();
  return source;
}

// Asks for byte strings, and runs `commands(values)`. What is not plain text is edited with escapes.
function edit(heading, confirm, labels, olds, commands) {
  const isBinary = at => olds[at] != null && plainText(olds[at]) === null;
  ask({
    title: heading, confirm,
    fields: labels.map((label, at) => ({
      name: `value${at}`, label, rows: label === "Score" ? undefined : at === labels.length - 1 ? 6 : 1,
      value: readable(olds[at] ?? ""), hint: isBinary(at) && "Binary data: \\xNN is a byte, and \\\\ a backslash.",
    })),
    act: async values => change(await commands(labels.map((_, at) => (isBinary(at) ? unescaped : bytesOf)(values[`value${at}`]))), "Saved"),
  });
}

async function change(commands, message) {
  if ((await runAll(commands, opened.database)).at(-1) === null) throw new Error(OUTDATED);
  toast(message);
  await opened.refresh();
}

function newKey(database) {
  const names = {string: "String", hash: "Hash", list: "List", set: "Set", zset: "Sorted set", stream: "Stream"};
  ask({
    title: "New key", confirm: "Continue",
    fields: [{name: "key", label: "Name", required: true, value: search}, {name: "type", label: "Type", options: Object.values(names)}],
    act: async values => {
      const key = bytesOf(values.key), type = types[Object.keys(names).find(name => names[name] === values.type)];
      if ((await runAll([["EXISTS", key]], database))[0]) throw new Error("This key exists already.");
      ask({
        title: `Create ${values.key}`, confirm: "Create",
        fields: type.fields.map((label, at) => ({name: `value${at}`, label, rows: label === "Score" ? undefined : at === type.fields.length - 1 ? 6 : 1})),
        act: async contents => {
          const replies = await runAll((type.create ?? type.add)(key, Object.values(contents).map(bytesOf)), database);
          if (replies[0] === null) throw new Error("This key exists already.");
          toast("Created");
          [listing, opened] = [null, null];
          location.hash = address(database, key);
        },
      });
    },
  });
}

function setExpiry(key, ttl) {
  ask({
    title: "Expiry", confirm: "Save",
    fields: [{name: "seconds", label: "Seconds from now", type: "number", min: 1, step: 1, placeholder: "Never", value: ttl > 0 ? Math.ceil(ttl / 1000) : ""}],
    act: ({seconds}) => change([seconds ? ["EXPIRE", key, +seconds] : ["PERSIST", key]], "Saved"),
  });
}

const remove = (heading, text, commands) => ask({title: heading, text, confirm: "Delete", isDangerous: true, act: () => change(commands, "Deleted")});
const short = bytes => bytes.length > 2000 ? `${readable(bytes).slice(0, 2000)}…` : readable(bytes);

async function editRow(type, key, row, values) {
  const call = async (...words) => (await runAll([words], opened.database))[0];
  if (await type.isCurrent?.(key, row, call) === false) throw new Error(OUTDATED);
  return type.edit(key, row, values);
}

function contents(key, {type: name, rows, next, length}) {
  const type = types[name];
  if (name === "string") {
    // A page may end within a character.
    const bytes = rows[0][0], whole = bytes.replace(/^[\x80-\xbf]{1,3}/, "").replace(/[\xc0-\xff][\x80-\xbf]{0,3}$/, "");
    return h("pre.value", {tabindex: 0}, plainText(bytes) ?? (bytes.length < length ? plainText(whole) : null) ?? escaped(bytes));
  }
  if (!rows.length) return empty("Nothing on this page", next === null ? "" : "More may follow.");
  return h("div.elements", table([...type.columns, "#"], rows.map(row => [...row.map(cell => h("span.code.cell", short(cell))), h("div.tools",
    type.edit && button("Edit", () => edit("Edit", "Save", type.fields, row.slice(-type.fields.length), values => editRow(type, key, row, values)), "small"),
    button("Delete", () => remove(`Delete this ${type.unit}?`, short(row.join(" ")).slice(0, 200), type.remove(key, row)), "small danger"))])));
}

function details(database, key) {
  const turn = move => () => { move(); opened.refresh(); };
  return card(h("span.code.wrap", title(key)), {key: "details", class: "details", tools: [
    h("a.button.small.narrow-only", {href: address(database)}, "All keys"), button("Reload", () => opened.refresh(), "small")]},
  shown(opened.error ? {error: opened.error} : opened, value => {
    if (value.type === "none") return empty("No such key", "It was deleted or has expired, or it never existed.");
    const type = types[value.type], isPaged = value.next !== null || opened.positions.length > 1;
    return [
      h("div.facts", badge(value.type, "info"), h("span", plural(value.length, type.unit)), value.bytes !== null && h("span", `${size(value.bytes)} in memory`),
        h("span", value.ttl >= 0 && value.ttl !== null ? `expires in ${duration(value.ttl)}` : "no expiry"), value.isStale && badge("may be stale", "warn")),
      h("div.tools.start",
        value.type !== "string" ? button(`Add ${type.unit}`, () => edit(`Add a ${type.unit}`.replace("a e", "an e"), "Add", type.fields, [], values => type.add(key, values)), "primary")
          : button(isPaged ? "Replace" : "Edit", () => edit(isPaged ? "Replace the whole value" : "Edit", "Save", type.fields, isPaged ? [] : value.rows[0], values => type.edit(key, isPaged ? [] : value.rows[0], values)), "primary"),
        button("Expiry", () => setExpiry(key, value.ttl)),
        button("Delete key", () => remove("Delete this key?", title(key).slice(0, 200), [["UNLINK", key]]), "danger")),
      contents(key, value),
      isPaged && h("footer", button("Previous", turn(() => opened.positions.pop()), "small", {disabled: opened.positions.length === 1}),
        h("span.note", `Page ${opened.positions.length}`), button("Next", turn(() => opened.positions.push(value.next)), "small", {disabled: value.next === null})),
    ];
  }));
}

function keyList(database, current) {
  const more = listing.value?.next && button("Show more", event => { event.target.disabled = true; listing.refresh(); }, "small");
  const exact = search && h("a.button.small", {href: address(database, listing.prefix)}, "Open this name as a key");
  if (listing.error && !listing.value) {
    return empty(listing.error.status === 403 ? "Not permitted" : "Keys cannot be listed", listing.error.message, exact || h("p", "Type a key's whole name to open it."));
  }
  const step = event => {
    const sibling = {ArrowDown: "nextElementSibling", ArrowUp: "previousElementSibling"}[event.key];
    if (sibling) { event.preventDefault(); event.target.closest("li")[sibling]?.firstChild.focus(); }
  };
  return shown(listing, ({rows}) => !rows.size ? empty(more ? "None so far" : "No keys", search ? "No key that you may read begins like this." : "This database has none that you may read.", more)
    : [h("ul.keys", {onkeydown: step}, [...rows].map(([key, facts]) => h("li", {key}, h("a", {href: address(database, key), "aria-current": key === current && "true"},
      h("span.code", title(key).slice(0, 300)), facts.ttl > 0 && h("small", duration(facts.ttl)), h("small.number", size(facts.bytes)), badge(facts.type))))),
    more && h("footer", more)]);
}

export function data([name, encoded]) {
  const database = /^(\d|1[0-5])$/.test(name) ? +name : 0, prefix = bytesOf(search);
  let key;
  try {
    key = encoded == null ? null : decodeURIComponent(encoded).replace(/[^\0-\xff]+/g, bytesOf);
  } catch { /* A mistyped address opens no key. */ }
  if (listing?.database !== database || listing.prefix !== prefix) listing = list(database, prefix);
  if (key == null) opened = null;
  else if (opened?.database !== database || opened.key !== key) opened = open(database, key);
  const oninput = event => {
    clearTimeout(typing);
    typing = setTimeout(() => { search = event.target.value; changed(); }, 200);
  };
  return h("div.browser", {class: opened ? "has-key" : ""},
    card("Keys", {class: "listing", tools: [button("Reload", () => { listing = null; changed(); }, "small"), button("New key", () => newKey(database), "small primary")]},
      h("div.search",
        h("input", {type: "search", id: "search", placeholder: "Search by prefix", "aria-label": "Search by prefix", value: search, autocomplete: "off", autocapitalize: "off", spellcheck: "false", oninput}),
        h("select", {key: database, "aria-label": "Database", onchange: event => { location.hash = address(event.target.value); }},
          Array.from({length: 16}, (_, number) => h("option", {value: number, selected: number === database}, `db ${number}`)))),
      h("div.pane", keyList(database, key))),
    opened ? details(database, key) : card("Value", {key: "details", class: "details"}, empty("No key selected", "Select a key to see and edit its value.")));
}
