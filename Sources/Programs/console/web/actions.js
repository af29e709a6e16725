// Dialogs, and the changes of the cluster: each asks first, and then shows its progress.

import {Source, changed, request, status} from "./api.js";
import {badge, button, card, h, meter, update} from "./dom.js";
import {clock} from "./format.js";

export function toast(text, tone = "good") {
  const element = h("div.toast", {class: tone}, text);
  document.getElementById("toasts").append(element);
  setTimeout(() => element.remove(), 4000);
}

// A field is {name, label, hint} and either `options`, `rows` for a text area, or attributes of an input.
function field({label, hint, options, value = "", rows, ...attributes}) {
  const control = options ? h("select", attributes, options.map(option => h("option", option)))
    : rows ? h("textarea", {rows, spellcheck: "false", ...attributes}, value)
    : h("input", {value, autocomplete: "off", autocapitalize: "off", spellcheck: "false", ...attributes});
  return h("label", h("span", label), control, hint && h("small", hint));
}

// Asks, and calls `act` with the fields' values by name. The dialog stays open if that throws.
export function ask({title, text, fields = [], confirm, isDangerous, act}) {
  const problem = h("p.problem", {role: "alert"});
  const submit = h("button", {type: "submit", class: isDangerous ? "danger solid" : "primary"}, confirm);
  const onsubmit = async event => {
    event.preventDefault();
    submit.disabled = true;
    update(problem, []);
    try {
      await act(Object.fromEntries([...event.target.elements].filter(control => control.name).map(control => [control.name, control.value])));
      dialog.close();
    } catch (error) {
      update(problem, error.message);
    }
    submit.disabled = false;
    changed();
  };
  const dialog = h("dialog", {"aria-label": title, onclose: () => dialog.remove()},
    h("form", {onsubmit}, h("h2", title), text && h("p", text), fields.map(field), problem,
      h("footer", button("Cancel", () => dialog.close()), submit)));
  document.body.append(dialog);
  dialog.showModal();
}

const operations = new Source(async old => {
  const fresh = (await request("admin/operations")).operations;
  for (const operation of fresh) {
    if (operation.state !== "running" && old?.find(known => known.id === operation.id)?.state === "running") {
      toast(operation.message, operation.state === "done" ? "good" : "bad");
    }
  }
  return fresh;
});

async function begin(path, method, body) {
  const operation = await request(`admin/${path}`, method, body);
  operations.value = [operation, ...operations.value ?? []];
  if (operation.warning) toast(operation.warning, "warn");
  operations.refresh();
}

export const running = () => (operations.value ?? []).filter(operation => operation.state === "running");

// Call on every page, so that a change is reported wherever its user has gone.
export const followOperations = () => operations.every(running().length ? 400 : 10000);

// The latest changes whose titles pass `filter`; nothing if there are none.
export function operationList(filter) {
  const shown = (operations.value ?? []).filter(operation => filter(operation.title)).slice(0, 4);
  return shown.length > 0 && card("Your changes", {key: "operations"}, h("ul.rows", shown.map(operation => h("li.operation", {key: operation.id},
    h("div.split", h("strong", operation.title), badge(operation.state, {running: "info", done: "good", failed: "bad"}[operation.state])),
    meter(operation.done / operation.total, {done: "good", failed: "bad"}[operation.state]),
    h("small", `${clock(operation.begun)} · ${operation.message || "beginning"}`)))));
}

const node = name => `nodes/${encodeURIComponent(name)}`;

export const addNode = () => ask({
  title: "Add a node", confirm: "Add",
  text: "Start it first, with an empty directory, the cluster's secret and “join yes”. Groups then move to it by themselves.",
  fields: [{name: "address", label: "Its address for clients", placeholder: "10.0.0.4:6379", required: true},
    {name: "port", label: "Its cluster port", type: "number", min: 1, max: 65535, placeholder: "The port above + 10000"}],
  act: ({address, port}) => begin("nodes", "POST", {address: address.trim(), cluster_port: port ? +port : undefined}),
});

export const drain = name => ask({
  title: `Drain ${name}?`, confirm: "Drain",
  text: "Its replicas and leaderships move to other nodes. It stays a member, and still serves clients.",
  act: () => begin(`${node(name)}/drain`, "POST"),
});

export const undrain = name => ask({
  title: `Use ${name} again?`, confirm: "Use again", text: "It gets its share of the groups back.",
  act: () => begin(`${node(name)}/drain`, "DELETE"),
});

export const removeNode = name => ask({
  title: `Remove ${name}?`, confirm: "Remove", isDangerous: true,
  text: "It leaves every group and the cluster for good, and refuses clients even after a restart.",
  fields: [{name: "name", label: `Type ${name} to confirm`, required: true}],
  act: values => {
    if (values.name !== name) throw new Error("That is another name.");
    return begin(node(name), "DELETE");
  },
});

export const transfer = group => ask({
  title: `Transfer the leadership of group ${group.number}?`, confirm: "Transfer",
  text: "Its commands wait for a moment. The balancer may move the leadership again later.",
  fields: [{name: "node", label: "New leader", required: true,
    options: group.replicas.filter(replica => replica.role === "follower" && !replica.problem).map(replica => replica.node)}],
  act: async ({node}) => {
    await begin(`groups/${group.number}/transfer`, "POST", {node});
    status.refresh();
  },
});

export function split(group) {
  const [first, last] = group.slots.split("-").map(Number);
  ask({
    title: `Split group ${group.number}?`, confirm: "Split",
    text: "A new group takes its upper slots. Commands with keys in both become slower.",
    fields: [{name: "at", label: "First slot of the new group", type: "number", min: first + 128, max: last, step: 128, placeholder: "The middle"}],
    act: ({at}) => begin(`groups/${group.number}/split`, "POST", {at: at ? +at : undefined}),
  });
}

export const merge = (group, neighbors) => ask({
  title: `Merge group ${group.number}?`, confirm: "Merge",
  text: "A new group takes the slots of both. If they are on different nodes, the smaller one moves first.",
  fields: [{name: "other", label: "With its neighbor", required: true, options: neighbors.map(each => String(each.number))}],
  act: ({other}) => begin(`groups/${group.number}/merge`, "POST", {with: +other}),
});

export const backUp = () => ask({
  title: "Take a backup?", confirm: "Back up",
  text: "It holds every write acknowledged so far, and goes into this node's backup-dir.",
  act: () => begin("backups", "POST"),
});
