// Shows the pool as the API tells it, live. Texts are never taken for HTML.

const API = "api/v1/";
const RETRY_MS = 2000;
const STATUS_MS = 15000;
const TREND_MS = 300000;
const HISTORY_SHOWN = 50;
const at = (id) => document.getElementById(id);

/** What is known of the pool; `status` and `trend` have the bricks of volumes that are open. */
const pool = { heard: null, volumes: new Map(), nodes: [], health: null, status: new Map(), trend: new Map() };
let secret = sessionStorage.getItem("token") ?? "";

/** An element with attributes, listeners (`onclick`) and children. */
function make(tag, about = {}, ...children) {
  const element = document.createElement(tag);
  for (const [key, value] of Object.entries(about)) {
    if (key.startsWith("on")) element.addEventListener(key.slice(2), value);
    else if (value !== false && value != null) element.setAttribute(key, value === true ? "" : value);
  }
  element.append(...children.filter((child) => child != null));
  return element;
}

async function ask(path, { method = "GET", body, headers = {}, signal } = {}) {
  if (secret) headers.Authorization = `Bearer ${secret}`;
  if (body !== undefined) headers["Content-Type"] = "application/json";
  const answer = await fetch(API + path, { method, headers, signal, body: body === undefined ? undefined : JSON.stringify(body) });
  if (answer.ok) return answer;
  const text = await answer.text();
  let error = text;
  try { error = JSON.parse(text).error; } catch { /* It is plain text. */ }
  throw Object.assign(new Error(error), { status: answer.status });
}

/** Asks for a yes, or for a token; `null` if somebody has thought better of it. */
function question(text, detail = "", wantsToken = false) {
  at("question").textContent = text;
  at("detail").textContent = detail;
  at("detail").hidden = !detail;
  at("secret-label").hidden = !wantsToken;
  at("secret").value = "";
  const dialog = at("dialog");
  dialog.returnValue = "no";
  dialog.showModal();
  return new Promise((done) => dialog.addEventListener("close", () => done(dialog.returnValue === "yes" ? at("secret").value : null), { once: true }));
}

async function change(text, path, options = {}) {
  if (await question(text) === null) return;
  try {
    await ask(path, { method: "POST", ...options });
  } catch (error) {
    await question("This was not done", error.message);
  }
}

const size = (bytes) => {
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
  let unit = 0;
  for (; bytes >= 1024 && unit < units.length - 1; unit++) bytes /= 1024;
  return `${bytes.toFixed(bytes < 10 && unit ? 1 : 0)} ${units[unit]}`;
};
const time = (seconds) => new Date(seconds * 1000).toLocaleString();
const about = (code, what) => pool.health?.findings.some((finding) => finding.code === code && finding.about === what);

function showHealth() {
  const { findings = [], more = 0, at: judged = 0 } = pool.health ?? {};
  const worst = ["error", "warning"].find((severity) => findings.some((finding) => finding.severity === severity));
  const verdict = at("verdict");
  verdict.className = judged ? worst ?? "good" : "soft";
  const count = findings.length + more;
  verdict.textContent = !judged && !count ? "Nobody has looked yet" : !count ? "Nothing is wrong" : count === 1 ? "1 finding" : `${count} findings`;
  at("findings").replaceChildren(...findings.map((finding) => make("li", { class: finding.severity, "data-code": finding.code },
    make("p", {}, make("b", {}, finding.reason)),
    make("p", {}, finding.remedy),
    make("p", { class: "soft" }, `${finding.severity} ${finding.code}, since ${time(finding.since)}`))));
  document.title = `${count ? `(${count}) ` : ""}Gluster pool`;
}

function showNodes() {
  at("nodes").replaceChildren(...pool.nodes.map((node) => make("li", { class: node.connected ? "" : "error" },
    `${node.names[0] ?? (node.local ? "this node" : node.id)} `,
    make("span", { class: node.connected ? "good" : "error" }, node.connected ? "up" : "away"))));
}

/** A line of the last hours; `most` is the height of the picture. */
function line(kind, label, at, values, most) {
  const [first, last] = [at[0], at[at.length - 1]];
  const drawn = (name, about) => {
    const element = document.createElementNS("http://www.w3.org/2000/svg", name);
    for (const [key, value] of Object.entries(about)) element.setAttribute(key, value);
    return element;
  };
  const points = values.map((value, index) => `${(100 * (at[index] - first)) / (last - first || 1)},${(23 - (22 * value) / (most || 1)).toFixed(1)}`);
  const picture = drawn("svg", { class: `trend ${kind}`, viewBox: "0 0 100 24", preserveAspectRatio: "none", "aria-hidden": true });
  picture.append(drawn("polyline", { points: points.join(" ") }));
  return make("figure", {}, picture, make("figcaption", { class: "soft" }, label));
}

/** Space and backlog, where there is more than one moment to show. */
function trends(volume, name) {
  const { at = [], used = [], to_heal: waiting = [] } = pool.trend.get(volume.name)?.find((one) => one.brick === name) ?? {};
  if (at.length < 2) return [];
  const hours = Math.max(1, Math.round((at[at.length - 1] - at[0]) / 3600));
  const [before, now, most] = [used[0], used[used.length - 1], Math.max(...waiting)];
  const space = `Space of the last ${hours} h: from ${Math.round(before / 10)} % to ${Math.round(now / 10)} % used`;
  return [line("space", space, at, used, 1000),
    most ? line("healing", `Files to heal of the last ${hours} h: ${most} at most, ${waiting[waiting.length - 1]} now`, at, waiting, most) : null];
}

function brick(volume, { host, path }, index) {
  const name = `${host}:${path}`;
  const seen = pool.status.get(volume.name)?.[index];
  const isDown = about("brick-down", name) || (volume.status === "Started" && seen?.online === false);
  const isAway = pool.nodes.some((node) => node.id === volume.bricks[index].node && !node.connected);
  const state = volume.status !== "Started" ? ["soft", "not started"] : isDown ? ["error", "down"] : isAway ? ["error", "node away"] : ["good", "up"];
  const used = seen?.total ? seen.total - seen.free : null;
  return make("li", { class: state[0] === "error" ? "error" : "", "data-brick": name },
    `${name} `, make("span", { class: state[0] }, state[1]),
    about("heal-waits", name) ? make("span", { class: "warning" }, ", heals others") : null,
    used === null ? null : make("meter", { min: 0, max: seen.total, value: used, high: seen.total * 0.9, optimum: 0, title: "space" }),
    used === null ? null : make("div", { class: "soft" }, `${size(used)} of ${size(seen.total)} used`),
    ...trends(volume, name));
}

function buttons(volume) {
  const { name } = volume;
  const path = `volumes/${encodeURIComponent(name)}/`;
  const headers = () => ({ "If-Match": `"${volume.version}"` });
  const button = (label, act) => make("button", { type: "button", onclick: act }, label);
  if (volume.status !== "Started") {
    return [button("Start", () => change(`Start ${name}?`, `${path}start`, { headers: headers() }))];
  }
  return [
    button("Start missing bricks", () => change(`Start the bricks of ${name} that are down?`, `${path}start?force=true`)),
    volume.kind === "distribute" ? null : button("Heal", () => change(`Heal ${name} now?`, `${path}heal`)),
    button("Stop", () => change(`Stop ${name}? Its clients lose it.`, `${path}stop`, { headers: headers() })),
  ].filter(Boolean);
}

function volumeCard(volume, isOpen, showsOptions = false) {
  const wrong = pool.health?.findings.filter((finding) => finding.volume === volume.name).length ?? 0;
  const kind = volume.kind === "distribute" ? "distributed" : `${volume.kind} ${volume.subvolume_bricks}`;
  const options = Object.entries(volume.options);
  return make("details", { class: "volume", "data-volume": volume.name, open: isOpen, ontoggle: (event) => event.target.open && opened(volume.name) },
    make("summary", {}, make("b", {}, volume.name),
      make("span", { class: volume.status === "Started" ? "good" : "soft" }, volume.status.toLowerCase()),
      make("span", { class: "soft" }, `${kind}, ${volume.bricks.length} brick${volume.bricks.length === 1 ? "" : "s"}`),
      wrong ? make("span", { class: "error" }, `${wrong} to look at`) : null),
    make("ul", { class: "bricks" }, ...volume.bricks.map((one, index) => brick(volume, one, index))),
    options.length ? make("details", { class: "options", open: showsOptions },
      make("summary", { class: "soft" }, `${options.length} options`),
      make("dl", {}, ...options.flatMap(([key, value]) => [make("dt", {}, key), make("dd", {}, value)]))) : null,
    secret ? make("div", { class: "buttons" }, ...buttons(volume)) : null);
}

/** Cards that have not changed stay, with whatever has the keyboard in them. */
function showVolumes(changed = null) {
  const box = at("volumes");
  const cards = new Map([...box.children].map((card) => [card.dataset.volume, card]));
  const wanted = at("filter").value.toLowerCase();
  const names = [...pool.volumes.keys()].sort().filter((name) => name.toLowerCase().includes(wanted));
  const shown = names.map((name) => {
    const old = cards.get(name);
    if (old && changed && !changed.has(name)) return old;
    const card = volumeCard(pool.volumes.get(name), old?.open ?? pool.volumes.size <= 5, old?.querySelector(".options")?.open);
    if (old?.contains(document.activeElement)) {
      const label = document.activeElement.textContent;
      const same = [...card.querySelectorAll("button, summary")].find((one) => one.textContent === label);
      queueMicrotask(() => (same ?? card.querySelector("summary")).focus());
    }
    return card;
  });
  if (shown.length !== box.children.length || shown.some((card, index) => card !== box.children[index])) box.replaceChildren(...shown);
  at("filter").parentElement.hidden = pool.volumes.size <= 5;
  if (!pool.volumes.size) box.replaceChildren(make("p", { class: "soft" }, "There are no volumes"));
}

function showTasks() {
  const tasks = [...pool.volumes.values()].map((volume) => volume.task).filter(Boolean);
  const rows = tasks.map((task) => make("li", {}, `${task.kind} of ${task.volume}: `, make("span", { class: task.status === "failed" ? "error" : "" }, task.status)));
  at("tasks").replaceChildren(...(rows.length ? rows : [make("li", { class: "soft" }, "None")]));
}

/** The bricks of a volume that is open, as their nodes see them. */
async function look(name) {
  if (pool.volumes.get(name)?.status !== "Started") return;
  try {
    const seen = await (await ask(`volumes/${encodeURIComponent(name)}/status`)).json();
    if (JSON.stringify(seen) === JSON.stringify(pool.status.get(name))) return;
    pool.status.set(name, seen);
    showVolumes(new Set([name]));
  } catch { /* It is asked again soon. */ }
}

/** The last hours of the bricks of a volume that is open. */
async function remember(name) {
  const known = pool.trend.get(name) ?? [];
  pool.trend.set(name, known);
  try {
    const seen = await (await ask(`volumes/${encodeURIComponent(name)}/trend`)).json();
    if (JSON.stringify(seen) === JSON.stringify(known)) return;
    pool.trend.set(name, seen);
    showVolumes(new Set([name]));
  } catch { /* It is asked again later. */ }
}

/** A card that is drawn anew is opened anew. */
function opened(name) {
  if (!pool.status.has(name)) look(name);
  if (!pool.trend.has(name)) remember(name);
}

async function undo(entry) {
  try {
    const plan = await (await ask(`history/${entry.revision}/undo`, { method: "POST" })).json();
    const text = plan.commands.map((command) => `${command.startsWith("node ") ? "glusterd" : "gluster"} ${command}`).join("\n");
    if (await question("This would be done:", text) === null) return;
    await ask(`history/${entry.revision}/undo?yes=true`, { method: "POST" });
  } catch (error) {
    await question("This was not done", error.message);
  }
}

const historyRequest = { isUnderWay: false, isDue: false };

async function showHistory() {
  const entries = await (await ask(`history?limit=${HISTORY_SHOWN}`)).json();
  at("history").replaceChildren(...entries.map((entry) => make("li", {},
    secret ? make("button", { type: "button", onclick: () => undo(entry) }, "Undo …") : null,
    make("b", {}, entry.command),
    make("p", { class: "soft" }, `${time(entry.at)}, ${entry.name || "somebody"}${entry.address ? ` from ${entry.address}` : ""} on ${entry.node || "this node"}`),
    ...entry.differences.map((one) => make("p", {}, `${one.volume || "pool"}: ${one.what}: ${one.before ?? "(nothing)"} → ${one.after ?? "(nothing)"}`)))));
  if (!entries.length) at("history").replaceChildren(make("li", { class: "soft" }, "Nothing was changed yet"));
}

/** The daemon reads the whole history for each request, so the changes that come during one share the next. */
async function refreshHistory() {
  historyRequest.isDue = true;
  if (historyRequest.isUnderWay) return;
  historyRequest.isUnderWay = true;
  while (historyRequest.isDue) {
    historyRequest.isDue = false;
    await showHistory().catch(() => {});
  }
  historyRequest.isUnderWay = false;
}

function take(event) {
  if (event.complete) pool.volumes.clear();
  for (const volume of event.volumes) pool.volumes.set(volume.name, volume);
  for (const name of event.deleted) pool.volumes.delete(name);
  pool.nodes = event.nodes ?? pool.nodes;
  pool.health = event.health ?? pool.health;
  showHealth();
  showNodes();
  showTasks();
  // Findings and nodes colour bricks of any volume.
  showVolumes(event.complete || event.health || event.nodes ? null : new Set(event.volumes.map((volume) => volume.name)));
  if (event.complete || event.volumes.length || event.deleted.length) refreshHistory();
  document.querySelectorAll("details.volume[open]").forEach((card) => {
    look(card.dataset.volume);
    if (!pool.trend.has(card.dataset.volume)) remember(card.dataset.volume);
  });
}

/** Reads events for as long as the connection lasts. `EventSource` can send no token. */
async function follow() {
  const headers = pool.heard === null ? {} : { "Last-Event-ID": pool.heard };
  const reader = (await ask("watch", { headers })).body.pipeThrough(new TextDecoderStream()).getReader();
  at("link").textContent = "Live";
  for (let text = ""; ;) {
    const { value, done } = await reader.read();
    if (done) return;
    const events = (text + value).split("\n\n");
    text = events.pop();
    for (const event of events) {
      const field = (name) => event.split("\n").filter((line) => line.startsWith(`${name}:`)).map((line) => line.slice(name.length + 1).trim()).join("\n");
      if (!field("data")) continue;
      take(JSON.parse(field("data")));
      pool.heard = field("id");
    }
  }
}

async function run() {
  for (;;) {
    try {
      await follow();
      at("link").textContent = "The connection has ended, trying again …";
    } catch (error) {
      at("link").textContent = error.status === 401 ? "A token is needed to read here" : `Not connected: ${error.message}`;
      if (error.status === 401) await newToken("This node wants a token");
    }
    await new Promise((done) => setTimeout(done, RETRY_MS));
  }
}

async function newToken(text) {
  const given = await question(text, "It is kept until this tab is closed.", true);
  if (given === null) return;
  secret = given.trim();
  sessionStorage.setItem("token", secret);
  showVolumes();
  showHistory().catch(() => {});
}

// No button of the form: the Enter key means the other one.
at("no").addEventListener("click", () => at("dialog").close("no"));
at("token").addEventListener("click", () => newToken("Token for changes, or to read from elsewhere"));
at("filter").addEventListener("input", () => showVolumes(new Set()));
setInterval(() => document.querySelectorAll("details.volume[open]").forEach((card) => look(card.dataset.volume)), STATUS_MS);
setInterval(() => document.querySelectorAll("details.volume[open]").forEach((card) => remember(card.dataset.volume)), TREND_MS);
run();
