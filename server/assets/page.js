// Live updates, countdowns and keys. Everything else works without this script.
"use strict";

const $ = (selector, within = document) => within.querySelector(selector);
const $$ = (selector, within = document) => [...within.querySelectorAll(selector)];

// Times

let renderedAt = performance.now();

// The same words as the server's.
function duration(seconds) {
  const whole = Math.max(0, Math.floor(seconds));
  const two = (big, bigUnit, small, smallUnit) =>
    `${Math.floor(big)} ${bigUnit}` + (small >= 1 ? ` ${Math.floor(small)} ${smallUnit}` : "");
  if (whole < 60) return `${whole} s`;
  if (whole < 3600) return two(whole / 60, "min", whole < 120 ? whole % 60 : 0, "s");
  if (whole < 86400) return two(whole / 3600, "h", (whole % 3600) / 60, "min");
  return two(whole / 86400, "d", (whole % 86400) / 3600, "h");
}

// Counts on from the server's figures, so this machine's clock does not matter.
function tick() {
  const passed = (performance.now() - renderedAt) / 1000;
  for (const time of $$("time[data-age], time[data-left]")) {
    if (time.closest("[data-stale]")) continue;
    const { age, left, speed = 1 } = time.dataset;
    const text = duration(age ? Number(age) + passed * speed : left - passed * speed);
    if (time.textContent !== text) time.textContent = text;
  }
}

document.addEventListener("mouseover", ({ target }) => {
  if (!target.matches("time[datetime]")) return;
  const at = new Date(target.dateTime);
  const local = at.toLocaleString([], { dateStyle: "medium", timeStyle: "long" });
  target.title = `${local} (your zone)\n${at.toISOString().slice(0, 19).replace("T", " ")} UTC`;
});

// Changing the page in place, which keeps focus, scroll, typed text and open details

const isTypedIn = (form) => $$("textarea", form).some((field) => field.value !== "");
const hasDraft = () => $$("[data-guard]").some(isTypedIn);
const isReleased = (form) => "released" in form.dataset;

function markStale(form) {
  form.dataset.stale = "";
  $(".stale", form).hidden = false;
}

// A form keeps the digest that its reader saw: a gate always, others once there is text in them.
function mustStay(form, fresh) {
  if (!form.matches("[data-guard]") || isReleased(form)) return false;
  if (form.dataset.digest === fresh.dataset.digest) return false;
  return form.dataset.guard === "gate" || isTypedIn(form);
}

function remove(node) {
  const forms = node instanceof Element ? [node, ...$$("[data-guard]", node)] : [];
  const inUse = forms.filter((form) =>
    form.matches("[data-guard]") && isTypedIn(form) && !isReleased(form));
  if (inUse.length === 0) node.remove();
  else node.dataset.stale = "";
  inUse.forEach(markStale);
}

function morph(node, fresh) {
  if (node.isEqualNode(fresh)) return;
  if (!(node instanceof Element)) {
    node.nodeValue = fresh.nodeValue;
    return;
  }
  if (node.matches("textarea") || (node.matches("select") && node.matches(":focus"))) return;
  if (mustStay(node, fresh)) {
    markStale(node);
    return;
  }
  for (const name of new Set([...node.getAttributeNames(), ...fresh.getAttributeNames()])) {
    const value = fresh.getAttribute(name);
    if (name === "open" || value === node.getAttribute(name)) continue;
    if (value === null) node.removeAttribute(name);
    else node.setAttribute(name, value);
  }
  morphChildren(node, fresh);
}

// Children are paired by id, or else in order among those of their kind.
function morphChildren(parent, fresh) {
  const key = (node) => `${node.nodeName} ${node.id || node.classList?.[0] || ""}`;
  const unpaired = new Map();
  for (const node of parent.childNodes) {
    if (!unpaired.has(key(node))) unpaired.set(key(node), []);
    unpaired.get(key(node)).push(node);
  }
  const pairs = [...fresh.childNodes].map((next) => [unpaired.get(key(next))?.shift(), next]);
  const gone = new Set([...unpaired.values()].flat());
  gone.forEach(remove);
  let place = parent.firstChild;
  for (const [node, next] of pairs) {
    while (gone.has(place)) place = place.nextSibling;
    if (node) morph(node, next);
    if (node && node === place) place = place.nextSibling;
    else parent.insertBefore(node ?? next, place);
  }
}

function show(fresh) {
  if (fresh.body.dataset.version !== document.body.dataset.version && !hasDraft()) location.reload();
  const focused = document.activeElement;
  document.title = fresh.title;
  for (const part of ["#icon", "#nav", "#main"]) morph($(part), $(part, fresh));
  if (focused.isConnected && focused !== document.activeElement) {
    focused.focus({ preventScroll: true });
  }
  renderedAt = performance.now();
}

// Fetching

// A few changes in a row are shown at once; a busy run then gets one fetch a second.
const BURST = 8;
// Milliseconds between fetches: after a change, and without one.
const VISIBLE = { changed: 50, unchanged: 10_000 };
const HIDDEN = { changed: 15_000, unchanged: 60_000 };
const RETRY = 1000;
const TIMEOUT = 10_000;

let credit = BURST;
let fetchedAt = performance.now();
let took = 0;
let isChanged = false;
let isFetching = false;
let timer;

function schedule() {
  if (isFetching) return;
  // No event announces the end of a plan.
  if ($("[data-busy]")) isChanged = true;
  const pace = document.hidden ? HIDDEN : VISIBLE;
  const wait = isChanged ? Math.max(pace.changed, (1 - credit) * 1000, took) : pace.unchanged;
  clearTimeout(timer);
  timer = setTimeout(refresh, fetchedAt + wait - performance.now());
}

function changed() {
  isChanged = true;
  schedule();
}

function report(problem) {
  if ($("#away").textContent !== problem) $("#away").textContent = problem;
  $("#away").hidden = !problem;
  $("#pulse").textContent = problem ? "Offline" : "Live";
  document.body.classList.toggle("offline", Boolean(problem));
  if (problem && !document.title.startsWith("Offline")) {
    document.title = `Offline · ${document.title}`;
  }
}

// Nothing may move while a person aims at a gate's buttons: the click could land on another gate.
const AIMING = 1000;
let aimedAt = -Infinity;

document.addEventListener("pointermove", ({ target }) => {
  if (target.closest(".answer")) aimedAt = performance.now();
});

async function untilPointerRests() {
  while (performance.now() - aimedAt < AIMING) await new Promise((go) => setTimeout(go, 100));
}

// Returns what is wrong, if anything.
async function fetchPage() {
  const away = "The server is not answering, so this page may be out of date. Reconnecting…";
  const request = fetch(location.href, { cache: "no-store", signal: AbortSignal.timeout(TIMEOUT) });
  const text = await request.then((answer) => answer.text()).catch(() => "");
  const fresh = new DOMParser().parseFromString(text, "text/html");
  if ($(".login", fresh)) return "You are logged out. Reload the page to log in.";
  if (!$("#main", fresh)) return away;
  await untilPointerRests();
  show(fresh);
  return "";
}

async function refresh() {
  const began = performance.now();
  credit = Math.min(BURST, credit + (began - fetchedAt) / 1000) - 1;
  isChanged = false;
  isFetching = true;
  try {
    const problem = await fetchPage();
    report(problem);
    if (problem) setTimeout(changed, RETRY);
  } finally {
    fetchedAt = performance.now();
    took = Math.min(fetchedAt - began, RETRY);
    isFetching = false;
    schedule();
  }
}

// The event stream. A browser opens only six connections to a host, so its tabs share one.

const tabs = new BroadcastChannel("windlass");

// `run` is null if anything may have changed.
function onChange(run) {
  const own = document.body.dataset.run;
  if (!run || !own || run === own) changed();
}

function listen() {
  const announce = (run) => {
    tabs.postMessage(run);
    onChange(run);
  };
  const stream = new EventSource("/events");
  stream.addEventListener("change", ({ data }) => announce(JSON.parse(data).run));
  stream.addEventListener("reload", () => announce(null));
  // A browser gives up on a stream after a proxy's error page.
  stream.addEventListener("error", () => {
    stream.close();
    announce(null);
    setTimeout(listen, RETRY);
  });
}

tabs.addEventListener("message", ({ data }) => onChange(data));
if (navigator.locks) {
  // The lock passes to another tab when this one closes.
  navigator.locks.request("windlass-events", () => new Promise(listen));
} else {
  // Plain HTTP beyond loopback has no locks.
  setInterval(changed, 2000);
}
document.addEventListener("visibilitychange", changed);

// Keys and clicks

function move(by) {
  const items = $$("[data-nav]");
  const index = items.indexOf(document.activeElement);
  const inView = items.find((item) => item.getBoundingClientRect().top > 0);
  const next = index < 0 ? inView : items[index + by];
  next?.focus();
}

function goBack(target) {
  const control = $("details.control[open]");
  if (control) {
    control.open = false;
    $("summary", control).focus();
  } else if (target.matches("input, textarea, select")) {
    target.blur();
  } else if (!$("#keys").matches(":popover-open") && !hasDraft()) {
    const parts = location.pathname.split("/");
    const top = parts[1] === "files" && parts[2] ? "/files" : "/";
    if (parts[1]) location.assign(parts.length > 3 ? parts.slice(0, 3).join("/") : top);
  }
}

const KEYS = {
  "/": () => ($("#search") ? $("#search").focus() : hasDraft() || location.assign("/runs#search")),
  "?": () => $("#keys").togglePopover(),
  j: () => move(1),
  k: () => move(-1),
};

document.addEventListener("keydown", (event) => {
  if (event.ctrlKey || event.metaKey || event.altKey || event.isComposing) return;
  if (event.key === "Escape") goBack(event.target);
  if (!KEYS[event.key] || event.target.matches("input, textarea, select")) return;
  event.preventDefault();
  KEYS[event.key]();
});

document.addEventListener("click", ({ target }) => {
  if (!target.matches("[data-release]")) return;
  target.closest("[data-guard]").dataset.released = "";
  changed();
});

// Reloading must neither repeat a form nor its confirmation.
if ($("[data-address], .toast")) {
  history.replaceState(null, "", $("[data-address]")?.dataset.address ?? location.pathname);
}
$("#pulse").hidden = false;
$("#help").hidden = false;
setInterval(() => document.hidden || tick(), 1000);
// Something may have changed while this page was loading.
changed();
