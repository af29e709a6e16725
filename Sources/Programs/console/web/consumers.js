// The consumer groups of a stream, and the consumers and pending entries of the selected one.

import {Source, changed, runAll} from "./api.js";
import {button, empty, h, pager, shown, table} from "./dom.js";
import {duration, shortened} from "./format.js";

const PAGE = 50, ROWS_MAX = 100;

// XINFO has no pages. Those with most pending entries matter most.
const busiestFirst = maps => maps.map(({map}) => Object.fromEntries(map)).sort((one, other) => other.pending - one.pending);
const number = reply => reply === null ? "unknown" : (reply.integer ?? reply).toLocaleString();
const heading = (title, note, ...rest) => h("h3", title, note && h("span.note", note), rest);
const counted = rows => rows.length > ROWS_MAX ? `the ${ROWS_MAX} of ${rows.length.toLocaleString()} with most pending entries` : String(rows.length);

export class ConsumerGroups {
  #source = new Source(() => this.#load());
  #group = null;
  #consumer = null;
  #positions = [undefined];

  constructor(database, key) {
    Object.assign(this, {database, key}).refresh();
  }

  refresh() {
    return this.#source.refresh();
  }

  async #load() {
    const groups = busiestFirst((await runAll([["XINFO", "GROUPS", this.key]], this.database))[0]);
    if (!groups.some(({name}) => name === this.#group)) [this.#group, this.#consumer, this.#positions] = [groups[0]?.name, null, [undefined]];
    if (!groups.length) return {groups};
    const group = this.#group, consumer = this.#consumer, after = this.#positions.at(-1);
    const [consumers, pending] = await runAll([["XINFO", "CONSUMERS", this.key, group],
      ["XPENDING", this.key, group, after ? `(${after}` : "-", "+", PAGE + 1, ...consumer === null ? [] : [consumer]]], this.database);
    return {groups, group, consumer, consumers: busiestFirst(consumers), pending: pending.slice(0, PAGE), next: pending.length > PAGE ? pending[PAGE - 1][0] : null};
  }

  #show(group, consumer, positions = [undefined]) {
    [this.#group, this.#consumer, this.#positions] = [group, consumer, positions];
    this.refresh();
    changed();
  }

  #tables({groups, group, consumer, consumers, pending, next}) {
    if (!groups.length) return empty("No consumer groups", "XGROUP CREATE makes one.");
    const choice = (name, isSelected, select) => button(shortened(name, 80) || "(empty name)", select, "choice code", {"aria-pressed": String(isSelected)});
    return [
      h("div.elements.groups",
        h("section", {"aria-label": "Groups"}, heading("Groups", counted(groups)),
          table(["Name", "Consumers#", "Pending#", "Lag#", "Last delivered#~"], groups.slice(0, ROWS_MAX).map(each => [
            choice(each.name, each.name === group, () => this.#show(each.name, null)),
            number(each.consumers), number(each.pending), number(each.lag), h("span.code", each["last-delivered-id"])]))),
        h("section", {"aria-label": "Consumers"}, heading(`Consumers of ${shortened(group, 80)}`, counted(consumers)),
          consumers.length > 0 && table(["Name", "Pending#", "Idle#"], consumers.slice(0, ROWS_MAX).map(each => [
            choice(each.name, each.name === consumer, () => this.#show(group, each.name === consumer ? null : each.name)), number(each.pending), duration(each.idle)]))),
        h("section", {"aria-label": "Pending entries"},
          heading(`Pending entries of ${shortened(consumer ?? group, 80)}`, !pending.length && "none", consumer !== null && button("All consumers", () => this.#show(group, null), "small")),
          pending.length > 0 && table(["ID", "Consumer", "Idle#", "Deliveries#"], pending.map(([id, owner, idle, deliveries]) => [
            h("span.code", id), h("span.code.cell", shortened(owner, 80)), duration(idle.integer ?? idle), number(deliveries)])))),
      pager(this.#positions, next, positions => this.#show(group, consumer, positions), this.#source.isLoading),
    ];
  }

  draw() {
    const {error} = this.#source;
    return shown(error ? {error} : this.#source, value => this.#tables(value));
  }
}
