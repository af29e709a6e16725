// Finds the keys for the key browser, a batch at a time, and groups them into folders.
//
// A prefix is read from the index of names (SKEIN.RANGE), which is in order, so a tree can skip from one folder to the next however many
// keys lie between. Other patterns and types use SCAN, which filters on the nodes. Each replaces the other where it is refused.
// Drawing drives all loading: it ends when the page is left or hidden, or the search changes.

import {changed, refusal, run} from "./api.js";
import {Glob} from "./glob.js";

export const PAGE = 100;
const SEPARATOR = ":";
const RANGE_COUNT = 500, SCAN_COUNT_MAX = 10000;
// How many names one click may load. Names from SCAN cost a TYPE each, and a line in the audit log if the user may not read them.
const QUOTA = 1000, QUOTA_OF_PREFIX = 50000;
// The gateway takes 1000 commands and 8 MB in a request.
const BATCH_KEYS = 300, BATCH_BYTES = 1e6;

// The first name behind all that begin with the prefix; empty if there is none.
const endOf = prefix => prefix.replace(/\xff*$/, "").replace(/.$/s, last => String.fromCharCode(last.charCodeAt(0) + 1));
const isDenied = reply => /^NOPERM .*\bkey\b/.test(reply?.error);

// The first keys that fit into one request.
function batchOf(keys) {
  let bytes = 0;
  return keys.slice(0, BATCH_KEYS).filter((key, at) => (bytes += key.length) <= BATCH_BYTES || at === 0);
}

export const factCommands = key => [["TYPE", key], ["PTTL", key], ["MEMORY", "USAGE", key]];

// From the reply to PTTL: a time of `performance.now()`, Infinity for never, or null if it is unknown.
export const expiryOf = ttl => ttl === -1 ? Infinity : ttl >= 0 ? performance.now() + ttl : ttl?.integer ? performance.now() + Number(ttl.integer) : null;

export const factsOf = ([type, ttl, bytes]) => ({type, expiresAt: expiryOf(ttl), bytes: typeof bytes === "number" ? bytes : null});

// The entries of a folder whose own name has `offset` bytes: keys as {name}, and folders as {name, members}. `names` are sorted.
function entriesOf(names, offset) {
  const entries = [];
  for (const name of names) {
    const folder = name.slice(0, name.indexOf(SEPARATOR, offset) + 1);
    if (!folder) entries.push({name});
    else if (entries.at(-1)?.members && entries.at(-1).name === folder) entries.at(-1).members.push(name);
    else entries.push({name: folder, members: [name]});
  }
  return entries;
}

// The entries of a folder whose keys are known.
export const contentsOf = folder => folder.entries ??= entriesOf(folder.members, folder.name.length);

// The keys that match a pattern and a type, as far as they have been loaded.
class Listing {
  names = new Set();
  // Folders that have more keys than are in `names`.
  skipped = new Set();
  isDone = false;
  error = null;
  #isLoading = false;
  #entries = null;
  #start;
  #cursor = "0";
  #scanCount = PAGE;
  #quota;
  #methods;

  constructor(database, glob, type, isTree) {
    Object.assign(this, {database, glob, type, isTree, isPrefix: glob.isPrefix && !type, offset: glob.prefix.lastIndexOf(SEPARATOR) + 1});
    this.#start = glob.prefix;
    this.#methods = this.isPrefix ? [this.#range, this.#scan] : [this.#scan, this.#range];
    this.resume();
  }

  get entries() {
    return this.#entries ??= entriesOf([...this.names].sort(), this.isTree ? this.offset : Infinity);
  }

  // Whether the folders' numbers of keys are final, but for those that are `skipped`.
  get isCounted() {
    return this.isDone || this.#skips;
  }

  get #skips() {
    return this.isPrefix && this.#methods[0] === this.#range;
  }

  resume() {
    [this.error, this.#quota] = [null, this.#skips ? QUOTA_OF_PREFIX : QUOTA];
  }

  stop() {
    this.#quota = 0;
  }

  forget(key) {
    if (this.names.delete(key)) this.#entries = null;
  }

  // Call while drawing. Loads until there are more than `count` entries, and returns whether it is still at it.
  load(count) {
    if (this.isDone || this.error || this.#quota <= 0 || this.entries.length > count) return false;
    if (!this.#isLoading && !document.hidden) this.#loadBatch();
    return true;
  }

  async #loadBatch() {
    this.#isLoading = true;
    try {
      await this.#methods[0].call(this);
    } catch (error) {
      if ((error.status === 403 || error.status === 400) && this.#methods.length > 1) {
        this.#methods.shift();
        this.#quota = Math.min(this.#quota, QUOTA);
      } else {
        this.error = error;
      }
    }
    [this.#isLoading, this.#entries] = [false, null];
    changed();
  }

  async #call(...words) {
    const [reply] = await run([words], this.database);
    if (reply.error) throw refusal(reply);
    return reply;
  }

  async #range() {
    const count = this.isPrefix && !this.isTree ? PAGE + 1 : RANGE_COUNT;
    const names = await this.#call("SKEIN.RANGE", this.#start, endOf(this.glob.prefix), "LIMIT", count);
    await this.#add(names.filter(name => this.glob.matches(name)), Boolean(this.type));
    this.isDone = names.length < count;
    if (this.isDone) return;
    const last = names.at(-1), folder = this.isTree && this.isPrefix && last.slice(0, last.indexOf(SEPARATOR, this.offset) + 1);
    if (folder) this.skipped.add(folder);
    this.#start = folder ? endOf(folder) : last + "\0";
  }

  async #scan() {
    const [cursor, names] = await this.#call("SCAN", this.#cursor, "MATCH", this.glob.source, "COUNT", this.#scanCount, ...this.type ? ["TYPE", this.type] : []);
    // SCAN also returns the names of keys that the user may not read.
    await this.#add(names, true);
    [this.#cursor, this.isDone] = [cursor, cursor === "0"];
    this.#scanCount = names.length < PAGE ? Math.min(SCAN_COUNT_MAX, 4 * this.#scanCount) : Math.max(PAGE, this.#scanCount >> 1);
  }

  async #add(names, checksTypes) {
    this.#quota -= names.length;
    if (!checksTypes) return names.forEach(name => this.names.add(name));
    for (let rest = names, batch; (batch = batchOf(rest)).length; rest = rest.slice(batch.length)) {
      (await run(batch.map(name => ["TYPE", name]), this.database)).forEach((type, at) => {
        if (isDenied(type)) return;
        if (type.error) throw refusal(type);
        if (this.type ? type === this.type : type !== "none") this.names.add(batch[at]);
      });
    }
  }
}

// One search: its listing, those of the large folders that were opened, and the facts of the keys that were drawn.
export class Search {
  facts = new Map();
  #folders = new Map();
  #isDescribing = false;

  constructor(database, text, type, isTree) {
    Object.assign(this, {database, text, type, isTree, root: new Listing(database, Glob.parse(text), type, isTree)});
  }

  listingOf(folder) {
    if (!this.#folders.has(folder)) this.#folders.set(folder, new Listing(this.database, Glob.beginningWith(folder), "", true));
    return this.#folders.get(folder);
  }

  note(key, facts) {
    // An expiry may have been renewed, so it is asked for again when it has passed.
    this.facts.set(key, {staleAt: (facts.expiresAt ?? Infinity) + 1000, ...facts});
    if (facts.type === "none") for (const listing of [this.root, ...this.#folders.values()]) listing.forget(key);
  }

  // Call while drawing, with the keys that are drawn.
  async describe(keys) {
    const batch = batchOf(keys.filter(key => !(this.facts.get(key)?.staleAt > performance.now())));
    if (this.#isDescribing || document.hidden || !batch.length) return;
    this.#isDescribing = true;
    const replies = await run(batch.flatMap(factCommands), this.database).catch(() => null);
    batch.forEach((key, at) => {
      const type = replies?.[3 * at];
      this.note(key, typeof type === "string" ? factsOf(replies.slice(3 * at, 3 * at + 3)) : isDenied(type) ? {type: "none"}
        : {staleAt: /^NOPERM/.test(type?.error) ? Infinity : performance.now() + 5000});
    });
    this.#isDescribing = false;
    changed();
  }
}
