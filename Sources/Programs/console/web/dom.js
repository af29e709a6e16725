// Builds and updates elements. Strings only ever become text nodes and attribute values, never markup.

const SVG = new Set(["svg", "g", "path", "rect", "circle", "line", "text", "title"]);

// h("td.number", {title: "..."}, children...). `key` identifies an element across updates; `onclick` and its like are handlers.
export function h(selector, ...rest) {
  const [tag, ...classes] = selector.split(".");
  const element = SVG.has(tag) ? document.createElementNS("http://www.w3.org/2000/svg", tag) : document.createElement(tag);
  const attributes = rest[0]?.constructor === Object ? rest.shift() : {};
  element.properties = {};
  for (const [name, value] of Object.entries(attributes)) {
    if (name === "class") classes.push(value);
    else if (name === "key") element.key = value;
    else if (name === "style" || name.startsWith("on")) element.properties[name] = value;
    else if (value !== false && value != null) element.setAttribute(name, value === true ? "" : value);
  }
  if (classes.some(Boolean)) element.setAttribute("class", classes.filter(Boolean).join(" "));
  setProperties(element, element.properties);
  element.append(...nodes(rest));
  return element;
}

function nodes(children) {
  return [children].flat(Infinity).filter(child => child || child === 0)
    .map(child => child instanceof Node ? child : document.createTextNode(child));
}

// The policy forbids style attributes, but not this.
function setProperties(element, properties) {
  for (const name in element.properties) if (name !== "style") element[name] = null;
  for (const [name, value] of Object.entries(element.properties = properties)) {
    if (name === "style") Object.assign(element.style, value);
    else element[name] = value;
  }
}

// Changes `parent` to have these children. Elements that stay keep their focus, selection, input and transitions.
export function update(parent, children) {
  const old = [...parent.childNodes];
  const keyed = new Map(old.filter(node => node.key != null).map(node => [node.key, node]));
  const unkeyed = Map.groupBy(old.filter(node => node.key == null), node => node.nodeName);
  const next = nodes(children).map(node => {
    const match = node.key == null ? unkeyed.get(node.nodeName)?.shift() : keyed.get(node.key);
    keyed.delete(node.key);
    return match?.nodeName === node.nodeName ? adopt(match, node) : node;
  });
  const kept = new Set(next);
  for (const node of old) if (!kept.has(node)) node.remove();
  let place = parent.firstChild;
  for (const node of next) {
    if (node === place) place = place.nextSibling;
    else parent.insertBefore(node, place);
  }
}

function adopt(old, fresh) {
  if (old.nodeType === Node.TEXT_NODE) {
    if (old.data !== fresh.data) old.data = fresh.data;
    return old;
  }
  for (const {name} of [...old.attributes]) if (!fresh.hasAttribute(name)) old.removeAttribute(name);
  for (const {name, value} of fresh.attributes) if (name !== "style" && old.getAttribute(name) !== value) old.setAttribute(name, value);
  setProperties(old, fresh.properties);
  update(old, [...fresh.childNodes]);
  return old;
}

export const icon = path => h("svg.icon", {viewBox: "0 0 24 24", "aria-hidden": "true"}, h("path", {d: path}));

export const card = (title, ...rest) => {
  const {note, tools, ...attributes} = rest[0]?.constructor === Object ? rest.shift() : {};
  return h("section.card", attributes, h("header", h("h2", title), note && h("span.note", note), tools && h("div.tools", tools)), rest);
};

export const button = (label, onclick, kind = "", attributes = {}) => h("button", {type: "button", class: kind, onclick, ...attributes}, label);

// Calls `search` with the text when the typing pauses.
export function searchField(label, value, search, attributes = {}) {
  const oninput = ({target}) => {
    clearTimeout(target.timer);
    target.timer = setTimeout(() => search(target.value), 200);
  };
  return h("input", {type: "search", placeholder: label, "aria-label": label, value, autocomplete: "off", autocapitalize: "off", spellcheck: "false", oninput, ...attributes});
}

// One of a few choices.
export const segments = (labels, chosen, choose, kind = "segments") =>
  h("div", {class: kind, role: "group"}, labels.map(label => button(label, () => choose(label), "", {"aria-pressed": String(label === chosen)})));

// `positions` has the start of each page up to the current one, and `next` is null on the last. `show` gets the new positions.
export const pager = (positions, next, show, isLoading, label = "Next") => (next !== null || positions.length > 1) && h("footer",
  button("Previous", () => show(positions.slice(0, -1)), "small", {disabled: isLoading || positions.length === 1}),
  h("span.note", `Page ${positions.length}`), button(label, () => show([...positions, next]), "small", {disabled: isLoading || next === null}));

export const badge = (text, tone = "") => h("span.badge", {class: tone}, text);

export const empty = (title, text, ...rest) => h("div.empty", h("strong", title), text && h("p", text), rest);

export const meter = (share, tone = "") =>
  h("span.meter", {class: tone, "aria-hidden": "true"}, h("span", {style: {width: `${Math.min(100, 100 * share || 0)}%`}}));

// A heading that ends in "#" is that of a column of numbers, and one that ends in "~" is hidden on a phone.
export function table(headings, rows) {
  const classes = headings.map(text => [text.includes("#") && "number", text.includes("~") && "wide"].filter(Boolean).join(" "));
  return h("div.scroll", h("table",
    h("thead", h("tr", headings.map((text, at) => h("th", {scope: "col", class: classes[at]}, text.replace(/[#~]+$/, ""))))),
    h("tbody", rows.map(row => h("tr", row.map((cell, at) => h("td", {class: classes[at]}, cell)))))));
}

// What to show of a `Source` (api.js): `show(value)`, or why there is none.
export function shown(source, show) {
  if (source.error?.status === 403) return empty("Not permitted", source.error.message);
  if (source.value) return show(source.value);
  return source.error ? empty("Not available", source.error.message) : h("div.empty.loading", "Loading…");
}
