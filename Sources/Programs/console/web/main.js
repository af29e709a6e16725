// The frame around the pages: navigation, login and theme. A page is a function from the address to its elements, and is
// called again whenever something has changed.

import {followOperations, running} from "./actions.js";
import {changed, events, request, status, token, tone} from "./api.js";
import {measure} from "./chart.js";
import {data} from "./data.js";
import {badge, button, h, icon, update} from "./dom.js";
import {etcdPage} from "./etcd.js";
import {eventPage} from "./events.js";
import {indexPage} from "./indexes.js";
import {load} from "./load.js";
import {overview} from "./overview.js";
import {backupPage, settings} from "./settings.js";
import {terminal} from "./terminal.js";
import {topology} from "./topology.js";

const PAGES = [
  ["Overview", overview, "M3 12h4l3-8 4 16 3-8h4"],
  ["Topology", topology, "M9 3h6v5H9zM3 16h6v5H3zM15 16h6v5h-6zM12 8v4M6 16v-4h12v4"],
  ["Load", load, "M5 20v-8M10 20V5M15 20v-5M20 20V9"],
  ["Data", data, "M4 6c0-4 16-4 16 0s-16 4-16 0v12c0 4 16 4 16 0V6M4 12c0 4 16 4 16 0"],
  ["Commands", terminal, "M4 6l6 6-6 6M13 18h7"],
  ["Backups", backupPage, "M3 4h18v5H3zM5 9v11h14V9M10 13h4"],
  ["Settings", settings, "M4 7h9M17 7h3M4 17h3M11 17h9M13 4h4v6h-4zM7 14h4v6H7z"],
  ["Events", eventPage, "M12 3a9 9 0 1 0 0 18 9 9 0 0 0 0-18zM12 7v5l3 3"],
  ["etcd", etcdPage, "M12 3l9 5-9 5-9-5zM3 12l9 5 9-5M3 16l9 5 9-5", "tenants"],
  ["Indexes", indexPage, "M10.5 4a6.5 6.5 0 1 0 0 13 6.5 6.5 0 0 0 0-13zM15.5 15.5L21 21", "search"],
];
// The last ones are of use only if the status has their field.
const offeredPages = () => PAGES.filter(([title, , , field]) => !field || status.value?.[field] || location.hash.startsWith(`#${title.toLowerCase()}`));
const app = document.getElementById("app");
// Undefined until the gateway has said who we are; null if it wants a login.
let user, problem = "", usesToken = false, isDrawingDue = false;

function setTheme(theme) {
  if (theme) document.documentElement.dataset.theme = theme;
}

function toggleTheme() {
  const isDark = (document.documentElement.dataset.theme ?? (matchMedia("(prefers-color-scheme: dark)").matches && "dark")) === "dark";
  localStorage.setItem("theme", isDark ? "light" : "dark");
  setTheme(localStorage.getItem("theme"));
}

// Starting over also forgets everything that the last user has seen.
function restart(newToken) {
  token.set(newToken);
  location.reload();
}

async function logIn(event) {
  event.preventDefault();
  const {name, password, jwt} = event.target.elements;
  try {
    token.set(jwt?.value.trim());
    const session = await (jwt ? request("session") : request("session", "POST", {user: name.value, password: password.value}));
    restart(session.token ?? token.get());
  } catch (error) {
    token.set(null);
    problem = error.status !== 401 ? error.message : jwt ? `The token is refused: ${error.message}` : "The user or the password is wrong.";
    changed();
  }
}

const logOut = () => request("session", "DELETE").catch(() => {}).then(() => restart(null));
const brand = () => h("div.brand", h("img", {src: "console/icon.svg", alt: "", width: 26, height: 26}), h("span", "Skein"));

function loginPage() {
  return h("main.login", {key: "login"}, h("form.card", {onsubmit: logIn}, brand(), h("p", "Log in as a user of this cluster."),
    usesToken ? h("label", {key: "token"}, h("span", "JSON Web Token"),
      h("input", {name: "jwt", type: "password", required: true, pattern: /\s*[\w\-]+(\.[\w\-]+){2}\s*/.source, title: "Three parts, separated by dots", autocomplete: "off"})) : [
      h("label", h("span", "User"), h("input", {name: "name", placeholder: "default", autocomplete: "username", autocapitalize: "off"})),
      h("label", h("span", "Password"), h("input", {name: "password", type: "password", autocomplete: "current-password", autofocus: true}))],
    h("p.problem", {role: "alert"}, problem), h("button.primary", {type: "submit"}, "Log in"),
    button(usesToken ? "Use a password" : "Use a token", () => { [usesToken, problem] = [!usesToken, ""]; changed(); }, "plain")));
}

// When this node is gone, its console is, too. The others have one each.
function lostConnection() {
  const isOwn = node => node.http_port === +location.port && node.address.startsWith(`${location.hostname.replace("localhost", "127.0.0.1")}:`);
  const others = (status.value?.nodes ?? []).filter(node => node.http_port && !isOwn(node)).map(node =>
    [node.name, `${location.protocol}//${node.address.replace(/\d+$/, node.http_port)}/${location.hash}`]);
  return h("div.lost", {role: "alert", key: "lost"}, h("strong", "This is not current. "), status.error.message, others.length > 0 && " Consoles: ",
    others.length > 0 && others.map(([name, href]) => [h("a", {href}, name), " "]));
}

function frame() {
  const [name, ...rest] = location.hash.slice(1).split("/");
  const [title, page] = PAGES.find(([title]) => title.toLowerCase() === name) ?? PAGES[0];
  const contents = page(rest), report = status.every(1000).value, isLost = status.error && status.error.status !== 403;
  const busy = running()[0];
  followOperations();
  document.title = `${title} · ${report && report.verdict !== "healthy" ? `${report.verdict} · ` : ""}Skein`;
  return [
    h("nav", {"aria-label": "Pages"}, brand(), offeredPages().map(([each, , path], at) =>
      h("a", {href: `#${each.toLowerCase()}`, "aria-current": each === title && "page", "aria-keyshortcuts": at < 9 && at + 1}, icon(path), h("span", each), at < 9 && h("kbd", at + 1)))),
    h("div.page",
      h("header.top", h("h1", title),
        busy && h("a.wide", {href: busy.title === "backup" ? "#backups" : "#topology"}, badge(`${busy.title}: ${Math.floor(100 * busy.done / busy.total)} %`, "info")),
        report?.relaxed_syncs && h("a", {href: "#overview", title: report.summary, key: "syncs"}, badge("relaxed syncs", tone("degraded"))),
        h("a", {href: "#overview", title: report?.summary, key: "verdict"}, isLost ? badge("no connection", "bad") : report && badge(report.verdict, tone(report.verdict))),
        button(icon("M12 3a9 9 0 1 0 0 18 9 9 0 0 0 0-18zM12 3v18M12 8h8M12 12h9M12 16h8"), toggleTheme, "plain", {"aria-label": "Switch between light and dark", title: "Light or dark"}),
        token.get() ? button([h("span.wide", user), icon("M10 4H5v16h5M15 8l4 4-4 4M19 12H9")], logOut, "plain", {"aria-label": `Log out ${user}`, title: "Log out"})
          // A client certificate names its user without a login.
          : button(user && user !== "default" ? user : "Log in", () => { user = null; changed(); }, "plain", {title: "Log in as another user"})),
      h("main", {key: title, class: isLost && report ? "outdated" : ""}, contents), isLost && lostConnection()),
  ];
}

function draw() {
  isDrawingDue = false;
  if (user === undefined) return;
  update(app, user === null ? loginPage() : frame());
  // Pictures need their widths before the browser paints them.
  if (user !== null && measure()) update(app, frame());
}

events.addEventListener("change", () => {
  if (!isDrawingDue) requestAnimationFrame(draw);
  isDrawingDue = true;
});
events.addEventListener("login", () => {
  // Unlike a reload, this cannot loop.
  if (token.get()) return restart(null);
  user = null;
  changed();
});
for (const name of ["hashchange", "resize", "visibilitychange"]) addEventListener(name, changed);
addEventListener("keydown", event => {
  if (event.ctrlKey || event.metaKey || event.altKey || event.target.closest("input, textarea, select, dialog")) return;
  if (offeredPages()[event.key - 1]) location.hash = offeredPages()[event.key - 1][0].toLowerCase();
  if (event.key === "/" && document.getElementById("search")) {
    event.preventDefault();
    document.getElementById("search").focus();
  }
});

setTheme(localStorage.getItem("theme"));
try {
  user = (await request("session")).user;
} catch (error) {
  if (error.status === 401) token.set(null);
  // Any other failure is shown by the page, which keeps trying.
  user = error.status === 401 ? null : "";
}
changed();
