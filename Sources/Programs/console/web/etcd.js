// The etcd tenants, and a browser for the keys of one. The tenant and the open key are in the address.

import {Source, changed, runAll, status} from "./api.js";
import {badge, button, card, empty, h, meter, pager, searchField, shown, table} from "./dom.js";
import {bytesOf, duration, shortened, size, unescaped} from "./format.js";
import {nameOf} from "./key.js";

const PAGE = 100, VALUE_BYTES_MAX = 65536;
// A page may end early after so many reads, each of which may find only deleted keys.
const READS_MAX = 20;
// As the end of a range: up to the last key.
const OPEN = "\0";
// For a user who may not see the cluster's status.
const names = new Source(async () => (await etcd("LIST")).map(name => ({name})));
let browser;

const etcd = async (...words) => (await runAll([["SKEIN.ETCD", ...words]]))[0];
const address = (tenant, key) => `#etcd/${tenant}${key == null ? "" : `/${encodeURIComponent(key)}`}`;
const digits = reply => String(reply?.integer ?? reply ?? "–");
const failedOr = (source, show) => shown(source.error ? {error: source.error} : source, show);

async function read(tenant, key, end, limit, flags) {
  const [, , [, [[, , pairs, next]]]] = await etcd("READ", tenant, 0, 1, 0, "RANGE", key, end, 0, limit, flags);
  return {pairs, next};
}

function endOf(prefix) {
  const stem = prefix.replace(/\xff+$/, "");
  return stem ? stem.slice(0, -1) + String.fromCharCode(stem.charCodeAt(stem.length - 1) + 1) : OPEN;
}

// The parts of a range that the user may read. Asking for more would be refused as a whole.
async function readableParts(tenant, start, end) {
  const [bounds] = await etcd("RIGHTS", tenant), parts = [];
  for (let at = 0; at < bounds.length; at += 2) {
    const low = bounds[at], high = bounds[at + 1] || `${low}\0`;
    const from = low > start ? low : start, to = end === OPEN || high !== OPEN && high < end ? high : end;
    if (to === OPEN || from < to) parts.push({from, to});
  }
  return parts;
}

async function loadPage(tenant, prefix, position) {
  const parts = await readableParts(tenant, position ?? (prefix || "\0"), endOf(prefix)), pairs = [];
  for (let reads = 0; parts.length && pairs.length < PAGE && reads < READS_MAX; reads++) {
    const slice = await read(tenant, parts[0].from, parts[0].to, PAGE - pairs.length, "kn");
    pairs.push(...slice.pairs);
    if (slice.next === null) parts.shift();
    else parts[0].from = slice.next;
  }
  return {pairs, next: parts[0]?.from ?? null};
}

async function loadKey(tenant, key) {
  const {pairs: [pair]} = await read(tenant, key, "", 0, "n");
  return {pair, seconds: pair?.[5] ? (await etcd("TTL", tenant, digits(pair[5]), ""))[2] : null};
}

function contents({pair, seconds}) {
  if (!pair) return empty("No such key", "It was deleted or its lease has ended, or it never existed.");
  const [, value, created, modified, version, lease] = pair;
  const facts = [size(value.length), `version ${digits(version)}`, `created at revision ${digits(created)}`, `modified at ${digits(modified)}`,
    // In hexadecimal, as etcdctl takes it.
    lease ? `lease ${BigInt(digits(lease)).toString(16)}, ${duration(1000 * Math.max(0, seconds))} left` : "no lease"];
  return [h("div.search.facts", facts.map(fact => h("span", fact))), h("pre.value", {tabindex: 0}, shortened(value, VALUE_BYTES_MAX))];
}

class Browser {
  #text = "";
  #positions = [null];
  #page = new Source(() => loadPage(this.tenant, unescaped(this.#text), this.#positions.at(-1)));
  #key = null;
  #value = null;

  constructor(tenant) {
    this.tenant = tenant;
    this.#page.refresh();
  }

  #show(positions, text = this.#text) {
    [this.#positions, this.#text] = [positions, text];
    this.#page.refresh();
    changed();
  }

  #keys({pairs, next}) {
    if (!pairs.length) return empty("No keys", next === null ? "No key that you may read matches." : "There may be some on the next page.");
    return h("ul.keys", pairs.map(([key, , , , , lease]) => h("li", {key},
      h("a", {href: address(this.tenant, key), "aria-current": key === this.#key && "true"}, nameOf(key), lease !== 0 && badge("lease")))));
  }

  #details() {
    if (!this.#value) return card("Value", {class: "details"}, empty("No key selected", "Select a key to see its value."));
    const tools = [h("a.button.small.narrow-only", {href: address(this.tenant)}, "All keys"), button("Reload", () => this.#value.refresh(), "small")];
    return card(nameOf(this.#key, 2000), {class: "details", tools}, failedOr(this.#value, contents));
  }

  draw(key) {
    if (key !== this.#key) {
      this.#key = key;
      this.#value = key && new Source(() => loadKey(this.tenant, key));
      this.#value?.refresh();
    }
    return h("div.browser.tenant", {key: `tenant ${this.tenant}`, class: key ? "has-key" : ""},
      card(`Keys of ${this.tenant}`, {class: "listing", tools: button("Reload", () => this.#show(this.#positions), "small")},
        h("div.search", searchField("Prefix, such as /registry/pods/", this.#text, text => this.#show([null], text), {id: "search"})),
        h("div.pane", {key: `from ${this.#positions.at(-1)}`}, failedOr(this.#page, page => this.#keys(page))),
        pager(this.#positions, this.#page.value?.next ?? null, positions => this.#show(positions), this.#page.isLoading)),
      this.#details());
  }
}

// Keys may have changed while another page was open.
addEventListener("hashchange", () => {
  if (!location.hash.startsWith("#etcd")) browser = null;
});

function tenantTable(tenants) {
  if (!tenants.length) return empty("No tenants", "skein etcd create makes one.");
  const usage = ({bytes, quota}) => quota ? h("div.usage", `${size(bytes)} of ${size(quota)}`, meter(bytes / quota, bytes > 0.8 * quota ? "bad" : "")) : "–";
  return table(["Tenant", "Group#~", "Revision#~", "Keys#", "Leases#~", "Watchers#~", "Size", "Endpoints~"], tenants.map(tenant => [
    [h("a", {href: address(tenant.name)}, tenant.name), tenant.nospace && [" ", badge("no space", "bad")]], digits(tenant.group), digits(tenant.revision),
    ...[tenant.keys, tenant.leases, tenant.watchers].map(number => number?.toLocaleString() ?? "–"), usage(tenant),
    h("span.code.wrap", tenant.endpoints?.join(", ") || "–")]));
}

export function etcdPage([name, encoded]) {
  const tenants = status.error?.status === 403 ? names.every(10000) : {error: status.error, value: status.value && (status.value.tenants ?? [])};
  const tenant = /^[a-z0-9._-]+$/.test(name ?? "") ? name : tenants.value?.[0]?.name;
  let key = null;
  try {
    key = decodeURIComponent(encoded ?? "").replace(/[^\0-\xff]+/g, bytesOf) || null;
  } catch { /* A mistyped address opens no key. */ }
  if (browser?.tenant !== tenant) browser = tenant && new Browser(tenant);
  return [card("Tenants", {key: "tenants", class: "tenants"}, shown(tenants, tenantTable)), browser?.draw(key)];
}
