// Requests to the gateway that served this page.

// The gateway tells the console of failures with the status 200, and the real one in the body. 0 means no connection.
export class Failure extends Error {
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

// "change": something should be drawn again. "login": the gateway wants a login.
export const events = new EventTarget();
export const changed = () => events.dispatchEvent(new Event("change"));

export const token = {
  get: () => sessionStorage.getItem("token"),
  set: value => value ? sessionStorage.setItem("token", value) : sessionStorage.removeItem("token"),
};

export async function request(path, method = "GET", body) {
  const headers = {"Skein-Console": "1", "Content-Type": "application/json"};
  if (token.get()) headers.Authorization = `Bearer ${token.get()}`;
  let reply;
  try {
    const response = await fetch(`api/${path}`, {method, headers, body: JSON.stringify(body), cache: "no-store", signal: AbortSignal.timeout(20000)});
    reply = await response.json();
  } catch {
    throw new Failure(0, "The gateway does not reply.");
  }
  if (typeof reply.status !== "number") return reply;
  if (reply.status === 401 && path !== "session") events.dispatchEvent(new Event("login"));
  throw new Failure(reply.status, reply.error);
}

// Runs commands in a pipeline. Words and replies are byte strings; an error reply is an object with `error`.
export async function run(commands, database = 0) {
  const decode = reply =>
    typeof reply === "string" ? atob(reply) : Array.isArray(reply) ? reply.map(decode) : reply?.map ? {map: decode(reply.map)} : reply;
  const all = database ? [["SELECT", database], ...commands] : commands;
  const {replies} = await request("commands?encoding=base64", "POST", {commands: all.map(words => words.map(word => btoa(word)))});
  const selected = database ? replies.shift() : null;
  if (selected?.error) throw refusal(selected);
  return decode(replies);
}

export const refusal = reply =>
  new Failure(/^NOPERM/.test(reply.error) ? 403 : /^(CLUSTERDOWN|TRYAGAIN|LOADING)/.test(reply.error) ? 503 : 400, reply.error);

// The same, but it throws the first error.
export async function runAll(commands, database) {
  const replies = await run(commands, database);
  const failed = replies.flat().find(reply => reply?.error);
  if (failed) throw refusal(failed);
  return replies;
}

// A report that is polled while the page draws it: the latest `value`, and the `error` since then.
export class Source {
  value = null;
  error = null;
  #isLoading = false;
  #loads = 0;
  #loadedAt = -Infinity;
  #timer;

  constructor(load) {
    this.load = typeof load === "string" ? () => request(load) : load;
  }

  // Call while drawing. Loads the report if it is older than `interval` milliseconds, and asks for a drawing when it will be.
  every(interval) {
    // Each refusal would be a line in ACL LOG.
    if (this.#isLoading || document.hidden || this.error?.status === 403) return this;
    const wait = this.#loadedAt + (this.error ? Math.max(interval, 2000) : interval) - performance.now();
    clearTimeout(this.#timer);
    if (wait > 0) this.#timer = setTimeout(changed, wait);
    else this.refresh();
    return this;
  }

  get isLoading() {
    return this.#isLoading;
  }

  async refresh() {
    const number = ++this.#loads;
    this.#isLoading = true;
    this.#loadedAt = performance.now();
    const outcome = await this.load(this.value).then(value => ({value, error: null}), error => ({error}));
    // A slow reply must not replace the reply to a later request.
    if (number !== this.#loads) return;
    Object.assign(this, outcome);
    this.#isLoading = false;
    changed();
  }
}

export const status = new Source("admin/status");

// The last five minutes. After the first time, only the new seconds are fetched.
export const metrics = new Source(async old => {
  const seconds = Math.min(300, Math.ceil((performance.now() - (old?.at ?? -Infinity)) / 1000) + 2);
  const at = performance.now(), fresh = await request(`admin/metrics?seconds=${seconds}`);
  const kept = (old?.samples ?? []).filter(sample => sample.time < (fresh.samples[0]?.time ?? Infinity));
  return {...fresh, at, samples: [...kept, ...fresh.samples].slice(-300)};
});

// The colour of a verdict, or of a node's state.
export const tone = state => ({healthy: "good", up: "good", unavailable: "bad", down: "bad", unreachable: "bad", "disk-full": "bad"})[state] ?? "warn";
