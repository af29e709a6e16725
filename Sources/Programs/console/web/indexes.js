// The secondary indexes, and the fields and a query of the selected one.

import {Source, changed, run, runAll} from "./api.js";
import {badge, button, card, empty, h, pager, shown, table} from "./dom.js";
import {bytesOf, percent, plural, shortened, size} from "./format.js";

const INDEXES_PER_PAGE = 20, ROWS_PER_PAGE = 20, COLUMNS_MAX = 6;
const fields = reply => Object.fromEntries(reply.map);
const number = reply => Number(reply?.double ?? reply?.integer ?? reply);
const address = name => `#indexes/${encodeURIComponent(name)}`;
let positions = [0], query;

// An index that was dropped just now is left out.
const listing = new Source(async () => {
  const [names] = await runAll([["FT._LIST"]]);
  if (positions.at(-1) >= names.length) positions = [0];
  const end = positions.at(-1) + INDEXES_PER_PAGE, page = names.slice(positions.at(-1), end);
  const replies = page.length ? await run(page.map(name => ["FT.INFO", name])) : [];
  const failed = replies.find(reply => reply.error && !/Unknown index name/.test(reply.error));
  if (failed) throw new Error(failed.error);
  return {indexes: replies.filter(reply => !reply.error).map(fields), next: end < names.length ? end : null};
});

function indexTable({indexes, next}, selected) {
  if (!indexes.length) return empty("No indexes", "FT.CREATE makes one.");
  const names = list => h("span.code.wrap", list.map(name => shortened(name, 80) || "all keys").join(", ") || "–");
  return [table(["Index", "Type~", "Prefixes~", "Aliases~", "Documents#", "Failures#~", "Memory#~"], indexes.map(index => [
    [h("a", {href: address(index.index_name), "aria-current": index === selected && "true"}, shortened(index.index_name, 80)),
      number(index.indexing) > 0 && [" ", badge(`building: ${percent(number(index.percent_indexed))}`, "info")]],
    fields(index.index_definition).key_type, names(fields(index.index_definition).prefixes), names(index.aliases),
    number(index.num_docs).toLocaleString(), number(index.hash_indexing_failures).toLocaleString(), size(2 ** 20 * number(index.total_index_memory_sz_mb))])),
  pager(positions, next, chosen => { positions = chosen; listing.refresh(); }, listing.isLoading)];
}

function schema(index) {
  const errors = fields(index["Index Errors"]);
  const options = ({identifier, attribute, type, flags, ...rest}) =>
    [...Object.entries(rest).filter(([, value]) => value !== "").map(([name, value]) => `${name} ${value?.double ?? value}`), ...flags].join(", ");
  return card(`Fields of ${shortened(index.index_name, 80)}`, {key: "schema", class: "schema"},
    table(["Name", "Type", "Source~", "Options~"], index.attributes.map(fields).map(each =>
      [h("span.code", shortened(each.attribute, 80)), each.type, h("span.code", shortened(each.identifier, 200)), options(each)])),
    number(errors["indexing failures"]) > 0 &&
      h("p.problem", `Not indexed: ${shortened(errors["last indexing error key"], 200)}. ${shortened(errors["last indexing error"], 300)}`));
}

class Query {
  #text = "*";
  #positions = [0];
  #result = new Source(() => this.#load());

  constructor({index_name: name, attributes}) {
    this.name = name;
    // Vectors are unreadable, and whole documents may be large.
    this.columns = attributes.map(fields).filter(each => each.type !== "VECTOR").slice(0, COLUMNS_MAX).map(each => each.attribute);
    this.#result.refresh();
  }

  async #load() {
    const start = this.#positions.at(-1);
    const [reply] = await runAll([["FT.SEARCH", this.name, bytesOf(this.#text), "RETURN", this.columns.length, ...this.columns,
      "LIMIT", start, ROWS_PER_PAGE, "DIALECT", 2]]);
    const total = number(fields(reply).total_results);
    return {total, rows: fields(reply).results.map(fields), next: start + ROWS_PER_PAGE < total ? start + ROWS_PER_PAGE : null};
  }

  #show(positions, text = this.#text) {
    [this.#positions, this.#text] = [positions, text];
    this.#result.refresh();
    changed();
  }

  #rows({rows, next}) {
    if (!rows.length) return empty("No matches");
    // `table` reads a final # or ~ of a heading as a mark.
    return [table(["Key", ...this.columns.map(name => `${shortened(name, 40).replace(/[#~]/g, "_")}~`)], rows.map(({id, extra_attributes: values}) => [
      h("a.code", {href: `#data/0/${encodeURIComponent(id)}`}, shortened(id, 120)),
      ...this.columns.map(name => shortened(values?.map.find(([each]) => each === name)?.[1] ?? "", 80))])),
    pager(this.#positions, next, chosen => this.#show(chosen), this.#result.isLoading)];
  }

  draw() {
    const {error, value} = this.#result;
    const onsubmit = event => {
      event.preventDefault();
      this.#show([0], event.target.elements.query.value.trim() || "*");
    };
    return card("Query", {key: `query ${this.name}`, class: "query", note: !error && value && plural(value.total, "document")},
      h("form.search", {onsubmit}, h("input.code", {name: "query", id: "search", "aria-label": "Query", placeholder: "@field:{tag} word",
        autocomplete: "off", autocapitalize: "off", spellcheck: "false"}), button("Search", null, "primary", {type: "submit"})),
      shown(error ? {error} : this.#result, result => this.#rows(result)));
  }
}

// Documents may have changed while another page was open.
addEventListener("hashchange", () => { query = null; });

export function indexPage([encoded]) {
  const indexes = listing.every(2000).value?.indexes ?? [];
  const index = indexes.find(each => encodeURIComponent(each.index_name) === encoded) ?? indexes[0];
  if (query?.name !== index?.index_name) query = index && new Query(index);
  return [card("Indexes", {key: "indexes", class: "indexes"}, shown(listing, value => indexTable(value, index))), index && [query.draw(), schema(index)]];
}
