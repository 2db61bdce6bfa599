// Draws what bulkhead/dashboard/data.py returns. The selection is in the URL's fragment, so Back works.
// Labels come from hosts and applications: they reach the page only as text nodes.

const REFRESH_MS = 15_000;
const TIMEOUT_MS = 60_000;
const RANGES = { 900: "15 minutes", 3600: "hour", 21600: "6 hours", 86400: "24 hours", 604800: "7 days" };
const PALETTE = ["#3987e5", "#e8821e", "#1fa58f", "#d85fa8", "#9a9a1c", "#2bb3d9", "#a9744f", "#8592a6"];
const [GREEN, AMBER, RED] = ["#2e9e54", "#d99a00", "#e5484d"];
const colours = new Map(Object.entries({
  "2xx": GREEN, "3xx": PALETTE[0], "4xx": AMBER, "5xx": RED, other: PALETTE[7],
  succeeded: GREEN, retried: AMBER, failed: RED,
}));

const $ = (selector) => document.querySelector(selector);
const theme = (name) => getComputedStyle(document.body).getPropertyValue(`--${name}`);
const byName = new Intl.Collator("en", { numeric: true }).compare;

function element(tag, properties, ...children) {
  const node = Object.assign(document.createElement(tag), properties);
  node.append(...children.filter(Boolean));
  return node;
}

// Replaces the children only if they differ, so that a refresh keeps selected text and open menus.
function fill(parent, children) {
  const old = parent.children;
  if (old.length !== children.length || children.some((child, index) => !child.isEqualNode(old[index]))) {
    parent.replaceChildren(...children);
  }
}

// --- Numbers and times

const BYTES = ["B", "KiB", "MiB", "GiB", "TiB"].map((name, power) => [1024 ** power, ` ${name}`]);
const SHORT = [[1, ""], [1e3, "k"], [1e6, "M"], [1e9, "G"]];
const SCALES = {
  short: SHORT,
  ops: SHORT.map(([size, name]) => [size, `${name}/s`]),
  percentunit: [[0.01, "%"]],
  s: [[1e-3, " ms"], [1, " s"], [60, " min"], [3600, " h"], [86400, " d"]],
  bytes: BYTES,
  Bps: BYTES.map(([size, name]) => [size, `${name}/s`]),
};
// Ticks at round values of the unit that is shown.
const BINARY = Array.from({ length: 50 }, (_, power) => 2 ** power);
const DURATIONS = [1e-4, 2e-4, 5e-4, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1, 2, 5, 10, 30, 60,
  120, 300, 600, 1800, 3600, 7200, 21600, 43200, ...BINARY.map((days) => days * 86400)];
const TICKS = { bytes: BINARY, Bps: BINARY, s: DURATIONS };

function format(value, unit) {
  if (value == null) return "–";
  if (value === 0) return "0";
  const [size, name] = SCALES[unit].findLast(([size]) => Math.abs(value) >= size) ?? SCALES[unit][0];
  const scaled = value / size;
  return `${scaled >= 100 ? Math.round(scaled) : Number(scaled.toPrecision(scaled < 1 ? 2 : 3))}${name}`;
}

const iso = (seconds) => new Date(seconds * 1000).toISOString();
const day = (seconds) => iso(seconds).slice(0, 10);

function moment(seconds, withSeconds = false) {
  const date = day(seconds) === day(Date.now() / 1000) ? "" : `${day(seconds)} `;
  return date + iso(seconds).slice(11, withSeconds ? 19 : 16);
}

// --- Requests and problems

const problems = new Map();

function report(source, message) {
  problems.set(source, message);
  fill($("#problems"), [...new Set(problems.values())].filter(Boolean).map((text) => element("p", {}, text)));
}

async function get(path) {
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  const response = await fetch(path, { signal }).catch(() => null);
  if (signal.aborted) throw new Error("This page is out of date. No monitor has responded within a minute.");
  if (!response || response.status === 403) {
    throw new Error("The connection is lost, and this page is out of date. Run `bulkhead dashboard` again.");
  }
  if (response.status === 400) throw new Error(await response.text());
  if (!response.ok) throw new Error(`This page is out of date. ${await response.text()}`);
  return response.json();
}

// --- Alerts

function summarise(text, tone) {
  Object.assign($("#summary"), { textContent: text, className: tone });
  document.title = `${text} · ${site.environment}`;
}

function alertRow({ severity, muted, summary, since, command, runbook }) {
  return element("li", { className: muted ? "muted" : severity === "critical" ? "critical" : "warning" },
    element("b", {}, muted || severity),
    element("span", {}, summary),
    element("time", {}, `since ${moment(Date.parse(since) / 1000)}`),
    /^https?:\/\//.test(runbook)
      ? element("a", { href: runbook, target: "_blank", rel: "noreferrer" }, "Runbook")
      : element("small", {}, runbook),
    command && element("code", {}, command));
}

async function refreshAlerts() {
  try {
    const { alerts, operations, heartbeat } = await get("api/alerts");
    const counts = new Map();
    for (const alert of alerts) {
      const state = alert.muted || alert.severity || "other";
      counts.set(state, (counts.get(state) ?? 0) + 1);
    }
    const states = [...counts].map(([state, count]) => `${count} ${state}`).join(", ");
    const running = operations.map((name) => ` · operation: ${name}`).join("");
    const rows = alerts.map(alertRow);
    summarise((states || (heartbeat ? "No alerts" : "Alerts unknown")) + running,
      heartbeat ? rows[0]?.className ?? "good" : "critical");
    fill($("#alerts"), rows);
    $("#alerts").className = "";
    report("alerts", heartbeat ? "" : "Alerts may be missing: Alertmanager has no heartbeat from Prometheus.");
  } catch (error) {
    summarise("Alerts unknown", "critical");
    $("#alerts").className = "outdated";
    report("alerts", error.message);
  }
  setTimeout(refreshAlerts, REFRESH_MS);
}

// --- Panels

let operations = [];

function drawOperations(plot) {
  const { ctx, bbox } = plot;
  const ratio = devicePixelRatio;
  const x = (time) => Math.min(Math.max(plot.valToPos(time, "x", true), bbox.left), bbox.left + bbox.width);
  ctx.save();
  Object.assign(ctx, { fillStyle: theme("operation"), font: `${11 * ratio}px system-ui, sans-serif` });
  Object.assign(ctx, { textAlign: "left", textBaseline: "bottom" });
  const labels = []; // they never overlap: deploys get a place first, then the latest operations
  const isDeploy = ({ name }) => name === "deploy";
  for (const { name, start, end } of operations.toReversed().sort((a, b) => isDeploy(b) - isDeploy(a))) {
    ctx.globalAlpha = 0.12;
    ctx.fillRect(x(start), bbox.top, x(end) - x(start), bbox.height);
    ctx.globalAlpha = 1;
    ctx.fillRect(x(start), bbox.top, ratio, bbox.height);
    const width = ctx.measureText(name).width;
    const left = Math.min(x(start), bbox.left + bbox.width - width);
    const right = left + width + 4 * ratio;
    if (labels.every((label) => right <= label.left || left >= label.right)) {
      ctx.fillText(name, left, bbox.top - 2 * ratio);
      labels.push({ left, right });
    }
  }
  ctx.restore();
}

function zoom(plot) {
  const { left, width } = plot.select;
  if (width < 8) return;
  const [start, end] = [left, left + width].map((position) => Math.round(plot.posToVal(position, "x")));
  plot.setSelect({ width: 0, height: 0 }, false);
  location.hash = link({ range: Math.max(60, end - start), end });
}

// A name has the same colour in all charts, unless another line of this chart has that colour too.
function coloursOf(names) {
  const chosen = names.map((name) => colours.get(name));
  names.forEach((name, index) => {
    if (!chosen[index] || chosen.indexOf(chosen[index]) < index) {
      chosen[index] = PALETTE.find((colour) => !chosen.includes(colour));
    }
    if (!colours.has(name)) colours.set(name, chosen[index]);
  });
  return chosen;
}

function createChart(section, panel, data) {
  const grid = { stroke: () => theme("line"), width: 1 };
  const axis = { stroke: () => theme("faint"), font: "11px system-ui, sans-serif", grid, ticks: { show: false } };
  const strokes = coloursOf(panel.lines.map(({ name }) => name));
  const showTime = ({ cursor, data }) => {
    section.querySelector("time").textContent = cursor.idx == null ? "" : moment(data[0][cursor.idx], true);
  };
  const body = section.querySelector(".body");
  return new uPlot({
    width: body.clientWidth,
    height: 170,
    padding: [16, 14, 0, 0],
    tzDate: (seconds) => uPlot.tzDate(new Date(seconds * 1000), "Etc/UTC"),
    cursor: {
      y: false,
      drag: { setScale: false },
      sync: { key: "all", filters: { pub: (type) => type === "mousemove" } },
    },
    legend: { markers: { width: 0, fill: (plot, index) => plot.series[index].stroke() } },
    scales: { y: { range: (_plot, _min, max) => [0, max > 0 ? max * 1.08 : 1] } },
    axes: [
      { ...axis, size: 26, space: 64, values: (_plot, ticks, _axis, _space, step) =>
        ticks.map((tick) => step >= 86400 ? day(tick).slice(5) : iso(tick).slice(11, step < 60 ? 19 : 16)) },
      { ...axis, size: 68, ...(TICKS[panel.unit] && { incrs: TICKS[panel.unit] }),
        values: (_plot, ticks) => ticks.map((tick) => format(tick, panel.unit)) },
    ],
    series: [{}, ...panel.lines.map(({ name }, index) => ({
      label: name,
      stroke: strokes[index],
      width: 1.5,
      // A sample between two gaps has no line, so it gets a point.
      points: { show: false, size: 4, fill: strokes[index], filter: (plot, series) => plot.data[series]
        .flatMap((value, at, all) => value != null && all[at - 1] == null && all[at + 1] == null ? [at] : []) },
      value: (plot, value, series, at) => format(at == null ? plot.data[series].at(-1) : value, panel.unit),
    }))],
    hooks: { drawAxes: [drawOperations], setSelect: [zoom], setCursor: [showTime] },
  }, data, body);
}

function drawTable(section, panel) {
  const sorted = section.sorted ?? panel.columns.findIndex(({ unit }) => unit);
  const order = (a, b) => panel.columns[sorted].unit ? b[sorted] - a[sorted] : byName(a[sorted], b[sorted]);
  const headings = panel.columns.map(({ name, unit }, index) => element("th",
    { className: unit ? "number" : "", ariaSort: index !== sorted ? null : unit ? "descending" : "ascending" },
    element("button", { value: index }, name + (index === sorted ? " ▾" : ""))));
  const cell = (value, index) => {
    const { name, unit } = panel.columns[index];
    if (!unit) return element("td", { className: name.toLowerCase() }, value);
    const failing = value > 0 && /^Failed|down$/.test(name);
    return element("td", { className: failing ? "number critical" : "number" }, format(value, unit));
  };
  const rows = panel.rows.toSorted(order).map((row) => element("tr", {}, ...row.map(cell)));
  const body = section.querySelector(".body");
  const head = element("thead", {}, element("tr", {}, ...headings));
  fill(body, [element("table", {}, head, element("tbody", {}, ...rows))]);
  body.onclick = ({ target }) => {
    if (!target.matches("button")) return;
    section.sorted = Number(target.value);
    drawTable(section, panel);
  };
}

function drawPanel(section, panel, times) {
  const body = section.querySelector(".body");
  const lines = panel.lines?.sort((a, b) => byName(a.name, b.name)) ?? [];
  const data = [times, ...lines.map(({ values }) => values)];
  const names = JSON.stringify(lines.map(({ name }) => name));
  section.querySelector("small").textContent = panel.note ?? "";
  // An existing chart keeps its cursor, and the lines that the operator has hidden.
  if (section.plot && section.names === names) return section.plot.setData(data);
  section.plot?.destroy();
  Object.assign(section, { plot: null, names });
  if (lines.length) {
    body.replaceChildren();
    section.plot = createChart(section, panel, data);
  } else if (panel.rows?.length) {
    const copying = !getSelection().isCollapsed && body.contains(getSelection().anchorNode);
    if (!copying || $("main").ariaBusy === "true") drawTable(section, panel);
  } else {
    const className = panel.error ? "empty critical" : "empty";
    fill(body, [element("p", { className }, panel.error ?? "No data in this time range.")]);
  }
}

// --- Pages

function selection() {
  const given = Object.fromEntries(new URLSearchParams(location.hash.slice(1)));
  const page = Object.hasOwn(site.pages, given.page) ? given.page : Object.keys(site.pages)[0];
  return { page, range: given.range || "3600", end: given.end ?? "", only: given.only ?? "" };
}

function link(changes) {
  return new URLSearchParams(Object.entries({ ...selection(), ...changes }).filter(([, value]) => value)).toString();
}

function offer(menu, options, selected) {
  fill(menu, options.map(([value, text]) => element("option", { value }, text)));
  menu.value = selected;
}

const choices = {}; // of the filter, by page

function drawControls() {
  const { page, range, end, only } = selection();
  fill($("nav"), Object.keys(site.pages).map((name) =>
    element("a", { href: `#${link({ page: name, only: "" })}`, ariaCurrent: name === page ? "page" : null }, name)));
  const values = [...new Set([...(choices[page] ?? []), only])].filter(Boolean).sort(byName);
  offer($("#only"), [["", `All ${site.pages[page]}s`], ...values.map((value) => [value, value])], only);
  $("#only").hidden = !site.pages[page];
  const ranges = Object.entries(RANGES).map(([seconds, name]) => [seconds, `Last ${name}`]);
  const zoomed = /^\d{1,10}$/.test(end) && /^\d{1,9}$/.test(range);
  if (zoomed) ranges.unshift(["", `${moment(end - range)} to ${moment(end)} (paused)`]);
  offer($("#range"), ranges, zoomed ? "" : range);
}

function drawPage(page) {
  const main = $("main");
  operations = page.operations;
  choices[selection().page] = page.choices;
  drawControls();
  $("#updated").textContent = `From ${page.monitor} at ${moment(page.now, true)} · times in UTC`;
  fill($("#operations"), operations.slice(-5).reverse().map(({ name, summary, start }) =>
    element("span", {}, element("time", {}, moment(start)), " ", element("b", {}, name), ` ${summary}`)));
  if (main.dataset.page !== selection().page) {
    main.dataset.page = selection().page;
    for (const section of main.children) section.plot?.destroy();
    main.replaceChildren(...page.panels.map(({ title, table }) =>
      element("section", { className: table ? "wide" : "" },
        element("h2", {}, title, element("span", {}, element("time", {}), " ", element("small", {}))),
        element("div", { className: "body" }))));
  }
  page.panels.forEach((panel, index) => drawPanel(main.children[index], panel, page.times));
}

let latest = 0;
let timer;

async function refreshPage() {
  clearTimeout(timer);
  const request = ++latest;
  const page = await get(`api/page?${link({})}`).catch((error) => ({ error }));
  if (request !== latest) return; // the operator has selected something else
  // A long range is expensive and changes slowly. A hidden tab refreshes when it is shown again.
  const { range, end } = selection();
  const delay = page.error || page.stale ? REFRESH_MS : Math.min(Math.max(range * 4, REFRESH_MS), 300_000);
  if (page.error || page.stale || !end) timer = setTimeout(() => document.hidden || refreshPage(), delay);
  const stale = `The charts are out of date: ${page.monitor} has collected no metrics for over a minute.`;
  report("page", page.error?.message ?? (page.stale ? stale : ""));
  if (!page.error) drawPage(page);
  Object.assign($("main"), { ariaBusy: "false", className: page.error ? "outdated" : "" });
}

function navigate() {
  $("main").ariaBusy = "true";
  drawControls();
  refreshPage();
}

const plots = () => [...$("main").children].map(({ plot }) => plot).filter(Boolean);
const site = await get("api/site");
$("#environment").textContent = site.environment;
$("#only").onchange = ({ target }) => { location.hash = link({ only: target.value }); };
$("#range").onchange = ({ target }) => { location.hash = link({ range: target.value, end: "" }); };
addEventListener("hashchange", navigate);
document.addEventListener("visibilitychange", () => document.hidden || navigate());
matchMedia("(prefers-color-scheme: dark)").onchange = () => plots().forEach((plot) => plot.redraw(false, true));
new ResizeObserver(() => plots().forEach((plot) => {
  plot.setSize({ width: plot.root.parentElement.clientWidth, height: plot.height });
})).observe($("main"));
navigate();
refreshAlerts();
