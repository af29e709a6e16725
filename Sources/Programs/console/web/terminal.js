// The command box. Its input and output look like those of redis-cli.

import {ask} from "./actions.js";
import {changed, run} from "./api.js";
import {button, card, empty, h} from "./dom.js";
import {bytesOf, escaped, plainText, unescaped} from "./format.js";

const LINES_MAX = 500, ENTRIES_MAX = 50;
const DESTRUCTIVE = /^(FLUSHALL|FLUSHDB|SHUTDOWN|SWAPDB|SKEIN\.FORGET|FUNCTION FLUSH|CLUSTER (RESET|FORGET))\b/i;
const entries = [], typed = [];
let database = 0, recalled = 0, queued = null;

// Words are separated by blanks. "Double quotes" have escapes, and 'single quotes' only \'.
function parse(line) {
  const pattern = /\s*(?:"((?:[^"\\]|\\.)*)"|'((?:[^'\\]|\\.)*)'|([^\s"']\S*))(?=\s|$)/ys, words = [];
  while (pattern.lastIndex < line.length) {
    const match = pattern.exec(line);
    if (!match) throw new Error("A quotation mark is not closed, or not followed by a blank.");
    words.push(match[1] != null ? unescaped(match[1]) : bytesOf(match[2]?.replaceAll("\\'", "'") ?? match[3]));
  }
  return words;
}

function lines(reply) {
  if (reply === null) return ["(nil)"];
  if (typeof reply === "string") {
    const head = reply.slice(0, 65536), text = plainText(/\r\n/.test(head) ? head.replaceAll("\r\n", "\n") : head) ?? escaped(head);
    return (text === "" ? '""' : text + (head === reply ? "" : "…")).split("\n");
  }
  if (typeof reply !== "object") return [typeof reply === "number" ? `(integer) ${reply}` : `(${reply})`];
  const items = Array.isArray(reply) ? reply : reply.map;
  if (!items) return Object.entries(reply).map(([kind, text]) => `(${kind}) ${text}`);
  if (!items.length) return ["(empty)"];
  return items.slice(0, LINES_MAX + 1).flatMap((item, at) => {
    const mark = `${String(at + 1).padStart(String(items.length).length)}${items === reply ? ") " : `# ${lines(item[0]).join(" ")} => `}`;
    return lines(items === reply ? item : item[1]).map((line, number) => (number ? " ".repeat(mark.length) : mark) + line);
  });
}

// Each request has a connection of its own, so the database and an open transaction are kept here.
async function reply(words) {
  const name = words[0].toUpperCase();
  if (/^(WATCH|AUTH|HELLO|RESET|READONLY|SKEIN\.CONSISTENCY)$/.test(name)) throw new Error(`${name} needs a persistent connection: use redis-cli.`);
  if (name === "MULTI" && !queued || name === "DISCARD" && queued) {
    queued = queued ? null : [];
    return "OK";
  }
  if (queued && name !== "EXEC") return queued.push(words) && "QUEUED";
  const commands = queued ? [["MULTI"], ...queued, words] : [words];
  queued = null;
  const replies = await run(commands, database), last = replies.find(each => each?.error) ?? replies.at(-1);
  if (name === "SELECT" && last === "OK") database = +words[1];
  return last;
}

async function execute(line, words) {
  const entry = {line, output: "…", key: performance.now()};
  entries.push(entry);
  entries.splice(0, entries.length - ENTRIES_MAX);
  changed();
  try {
    const result = await reply(words ?? parse(line)), all = lines(result);
    Object.assign(entry, {output: all.slice(0, LINES_MAX).join("\n") + (all.length > LINES_MAX ? "\n… the rest is not shown" : ""), isError: Boolean(result?.error)});
  } catch (error) {
    Object.assign(entry, {output: error.message, isError: true});
  }
  changed();
}

function onsubmit(event) {
  event.preventDefault();
  const input = event.target.elements.command, line = input.value.trim();
  if (!line) return;
  input.value = "";
  recalled = typed.push(line);
  let words;
  try {
    words = parse(line);
  } catch { /* `execute` reports it. */ }
  if (!DESTRUCTIVE.test(words?.join(" "))) return execute(line, words);
  ask({title: `Run ${words[0].toUpperCase()}?`, text: "This cannot be undone.", confirm: "Run", isDangerous: true, act: () => execute(line, words)});
}

function onkeydown(event) {
  const step = {ArrowUp: -1, ArrowDown: 1}[event.key];
  if (!step) return;
  event.preventDefault();
  recalled = Math.max(0, Math.min(typed.length, recalled + step));
  event.target.value = typed[recalled] ?? "";
}

export function terminal() {
  return card("Run a command", {class: "terminal", note: "as you, on this node", tools: button("Clear", () => { entries.length = 0; changed(); }, "small")},
    h("div.output", {role: "log", tabindex: 0, "aria-label": "Replies"}, h("div", entries.length ? entries.map(entry => h("div", {key: entry.key},
      h("pre.typed", entry.line), h("pre", {class: entry.isError ? "problem" : ""}, entry.output)))
      : empty("Run any Redis command", "Try INFO, DBSIZE or SKEIN.GROUPS. The arrow keys recall earlier ones."))),
    h("form.search", {onsubmit}, h("span.prompt", `db ${database}${queued ? " TX" : ""}`),
      h("input.code", {name: "command", id: "search", "aria-label": "Command", placeholder: "GET key", autocomplete: "off", autocapitalize: "off", spellcheck: "false", onkeydown}),
      h("button.primary", {type: "submit"}, "Run")));
}
