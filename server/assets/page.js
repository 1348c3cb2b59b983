// Live updates, forms that stay on the page, countdowns and keys.
// Everything else works without this script.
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

// Forms in use. `page/form.rs` writes them all, each with an id that names its object.

const FORMS = "form[data-kind]:not([data-kind=LogOut])";
const FIELDS = "textarea, select, input:not([type=hidden])";

// The form that is on its way to the server, and those that the server has accepted.
let sending = null;
const accepted = new WeakSet();

// A field with the name "id" hides a form's property.
const idOf = (node) => node.getAttribute?.("id");

function isEntered(field) {
  if (field.matches("select")) return field.selectedIndex > 0;
  return field.type === "checkbox" ? field.checked : field.value !== "";
}

const entries = (form) => (accepted.has(form) ? [] : $$(FIELDS, form).filter(isEntered));
const formsInUse = () => $$(FORMS).filter((form) => entries(form).length > 0);
const hasDraft = () => formsInUse().length > 0;

function clear(form, fields = FIELDS) {
  for (const field of $$(fields, form)) {
    if (field.matches("select")) field.selectedIndex = 0;
    else if (field.type === "checkbox") field.checked = false;
    else field.value = "";
  }
}

function element(name, properties, ...children) {
  const made = Object.assign(document.createElement(name), properties);
  made.append(...children);
  return made;
}

function markStale(form, text) {
  if (form === sending) return;
  form.dataset.stale = "";
  const known = $(".stale", form);
  if (known?.firstChild.nodeValue === text) return;
  known?.remove();
  const button = element("button", { type: "button" }, "Show the current state");
  button.dataset.release = "";
  const notice = element("p", { className: "stale", role: "alert" }, text, button);
  const place = $(".answer, label", form);
  if (place) place.before(notice);
  else ($("aside", form) ?? form).append(notice);
}

// Returns what has changed, if the form must keep what its reader saw or entered.
function whyItStays(form, fresh) {
  if ("released" in form.dataset) return "";
  const entered = entries(form);
  const isRead = "question" in form.dataset && form.checkVisibility();
  if (form.dataset.digest !== fresh.dataset.digest && (isRead || entered.length > 0)) {
    return form.dataset.subject;
  }
  const isOffered = (field) => {
    const twin = $(`[name="${field.name}"]`, fresh);
    if (!twin?.matches("select")) return Boolean(twin);
    return [...twin.options].some((option) => option.value === field.value);
  };
  return entered.every(isOffered) ? "" : "What you have chosen";
}

// Changing the page in place, which keeps focus, scroll, what was entered, and open details

function remove(node) {
  const isKept = node instanceof Element && (node.matches("[data-gone]") || $("[data-gone]", node));
  if (isKept) node.dataset.stale = "";
  else node.remove();
}

// The choice is found again by its name, never by its position. If it is gone, it stays chosen and
// the server refuses it: the first line may mean all. An open list is left alone.
function morphSelect(select, fresh) {
  if (select.matches(":focus")) return;
  const name = (option) => option.dataset.name ?? option.value;
  const chosen = select.selectedIndex > 0 && select.selectedOptions[0];
  select.replaceChildren(...fresh.childNodes);
  if (!chosen) {
    select.selectedIndex = 0;
    return;
  }
  const twin = [...select.options].find((option) => name(option) === name(chosen));
  if (!twin) {
    chosen.text = `${name(chosen)} (no longer offered)`;
    select.append(chosen);
  }
  (twin ?? chosen).selected = true;
}

function morph(node, fresh) {
  if (node.isEqualNode(fresh)) return;
  if (!(node instanceof Element)) {
    node.nodeValue = fresh.nodeValue;
    return;
  }
  const changedPart = node.matches(FORMS) && whyItStays(node, fresh);
  if (changedPart) {
    node.inert = false;
    markStale(node, `${changedPart} has changed since it was shown.`);
    return;
  }
  for (const name of new Set([...node.getAttributeNames(), ...fresh.getAttributeNames()])) {
    const value = fresh.getAttribute(name);
    if (["open", "checked"].includes(name) || value === node.getAttribute(name)) continue;
    if (value === null) node.removeAttribute(name);
    else node.setAttribute(name, value);
  }
  if (node.matches("select")) morphSelect(node, fresh);
  else if (!node.matches("textarea")) morphChildren(node, fresh);
}

// Children are paired by id, or else in order among those of their kind.
function morphChildren(parent, fresh) {
  const key = (node) => `${node.nodeName} ${idOf(node) ?? node.classList?.[0] ?? ""}`;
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
  const inUse = formsInUse();
  for (const form of $$(FORMS)) {
    const isGone = inUse.includes(form) && !fresh.getElementById(idOf(form));
    form.toggleAttribute("data-gone", isGone);
    const why = form.dataset.answer ?? "The run has moved on, or someone else was first.";
    if (isGone) markStale(form, why);
  }
  for (const part of ["#icon", "#nav", "#user", "#main"]) morph($(part), $(part, fresh));
  // What surrounded such a form was replaced, so it takes the place of its new copy.
  for (const form of inUse.filter((form) => !form.isConnected)) {
    const twin = document.getElementById(idOf(form));
    twin.replaceWith(form);
    morph(form, twin);
    for (const details of $$(`details:has(#${idOf(form)})`)) details.open = true;
  }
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

for (const type of ["pointermove", "pointerdown"]) {
  document.addEventListener(type, ({ target }) => {
    if (target.closest(".answer")) aimedAt = performance.now();
  });
}

async function untilPointerRests() {
  while (performance.now() - aimedAt < AIMING) await new Promise((go) => setTimeout(go, 100));
}

async function load(address) {
  const request = fetch(address, { cache: "no-store", signal: AbortSignal.timeout(TIMEOUT) });
  const text = await request.then((answer) => answer.text()).catch(() => "");
  return new DOMParser().parseFromString(text, "text/html");
}

// The page of a run says who has answered a gate whose form is gone.
async function findAnswers(fresh) {
  for (const form of formsInUse()) {
    if (form.dataset.kind !== "Gate" || form.dataset.answer || fresh.getElementById(idOf(form))) continue;
    const page = await load(form.getAttribute("action").replace(/\/approve$/, ""));
    const answer = $(`[data-answers="${idOf(form)}"]`, page);
    if (answer) form.dataset.answer = `Gate ${answer.textContent}`;
  }
}

// Returns what is wrong, if anything.
async function fetchPage() {
  const away = "The server is not answering, so this page may be out of date. Reconnecting…";
  const fresh = await load(location.href);
  if ($(".login", fresh)) return "You are logged out. Reload the page to log in.";
  if (!$("#main", fresh)) return away;
  const error = $("#error h1", fresh);
  if (error && !$("#error")) return `This page can't be updated: ${error.textContent}`;
  await findAnswers(fresh);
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
  } catch (error) {
    report("This page can't be updated, so it may be out of date. Reload it.");
    reportError(error);
  } finally {
    fetchedAt = performance.now();
    took = Math.min(fetchedAt - began, RETRY);
    isFetching = false;
    schedule();
  }
}

// Sending a form. The page stays, so that no answer, and no lack of one, loses what was entered.

// Longer than the server waits for its runner.
const SEND_TIMEOUT = 90_000;

function announce(...nodes) {
  $("#notice").replaceChildren(...nodes);
  $("#notice > .refusal")?.scrollIntoView({ block: "center" });
}

async function send(form, action) {
  const body = new URLSearchParams(new FormData(form));
  const signal = AbortSignal.timeout(SEND_TIMEOUT);
  const answer = await fetch(action, { method: "POST", body, signal }).catch(() => null);
  const text = (await answer?.text().catch(() => "")) ?? "";
  const fresh = new DOMParser().parseFromString(text, "text/html");
  const notice = $("#notice", fresh);
  if (!notice || $("#error", fresh)) {
    let why = "No answer has come, so check whether it is recorded before you send it again.";
    if ($(".login", fresh)) why = "Nothing was recorded: you are logged out.";
    else if (notice) why = `Refused: ${$("#error h1", fresh).textContent}`;
    else if (text.startsWith("error: ")) why = text;
    announce(element("p", { className: "refusal", role: "alert" }, why));
    return;
  }
  announce(...notice.childNodes);
  if (!answer.ok) return;
  if ("leads" in form.dataset) {
    // A start that takes long can still fail, so its reason stays in the form.
    if (new URL(answer.url).pathname !== location.pathname || !hasDraft()) location.assign(answer.url);
    accepted.add(form);
  } else {
    clear(form);
    form.closest("details.control")?.removeAttribute("open");
    $("details.control[open]", form)?.removeAttribute("open");
  }
  // The next update lifts this. Until then, a second click must not send the form again.
  form.inert = true;
}

document.addEventListener("submit", async (event) => {
  const form = event.target;
  if (!form.matches(FORMS)) return;
  event.preventDefault();
  if (form === sending) return;
  sending = form;
  announce(element("p", { className: "toast waiting" }, "Sending…"));
  try {
    await send(form, event.submitter?.getAttribute("formaction") ?? form.getAttribute("action"));
  } finally {
    if (form === sending) sending = null;
    changed();
  }
});

document.addEventListener("input", ({ target }) => accepted.delete(target.form));

// The event stream. A browser opens only six connections to a host, so its tabs share one.

const tabs = new BroadcastChannel("windlass");

// `run` is null if anything may have changed.
function onChange(run) {
  const own = document.body.dataset.run;
  if (!run || !own || run === own) changed();
}

function listen() {
  const tell = (run) => {
    tabs.postMessage(run);
    onChange(run);
  };
  const stream = new EventSource("/events");
  stream.addEventListener("change", ({ data }) => tell(JSON.parse(data).run));
  stream.addEventListener("reload", () => tell(null));
  // A browser gives up on a stream after a proxy's error page.
  stream.addEventListener("error", () => {
    stream.close();
    tell(null);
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
  const form = target.closest("form");
  // A tick has accepted only what was shown with it.
  if ("gone" in form.dataset) clear(form);
  else clear(form, "[type=checkbox]");
  form.dataset.released = "";
  changed();
});

$("#pulse").hidden = false;
$("#help").hidden = false;
setInterval(() => document.hidden || tick(), 1000);
// Something may have changed while this page was loading.
changed();
