// Refreshes the page, reports when its data is old, and shows relative times. The page also works without this script.
"use strict";

const TIME_UNITS = [[86400, "day"], [3600, "hour"], [60, "minute"], [1, "second"]];
const REFRESH_INTERVAL_MS = 2000;
// A rate needs a second reading.
const MEASURING_TIME_MS = 1000;
// The page itself waits up to 4 s for pods that do not respond.
const STALE_AFTER_MS = 6000;
const REQUEST_TIMEOUT_MS = 60000;
const PAUSED_KEY = "refresh-paused";

const formatter = new Intl.RelativeTimeFormat("en", { numeric: "always" });
const toggle = create("input", { type: "checkbox", id: "live", autocomplete: "off" });
const notice = create("p", { id: "staleness", hidden: true });
const noticeCause = create("b", { role: "alert" });
const noticeAge = create("span");

let receivedAt = Date.now();
// The start of the pending request, or null.
let requestedAt = null;
let hasFailed = false;
let timer;

function create(tag, properties = {}) {
  return Object.assign(document.createElement(tag), properties);
}

function setText(element, text) {
  if (element.textContent !== text) element.textContent = text;
}

function relativeTime(milliseconds) {
  const seconds = Math.round((milliseconds - Date.now()) / 1000);
  const [size, unit] = TIME_UNITS.find(([size]) => Math.abs(seconds) >= size) ?? [1, "second"];
  return seconds === 0 ? "now" : formatter.format(Math.trunc(seconds / size), unit);
}

function showRelativeTimes(page) {
  for (const element of page.querySelectorAll("time[datetime]")) {
    element.title = element.dateTime;
    setText(element, relativeTime(Date.parse(element.dateTime)));
  }
}

// Changes only what differs, so that the focus, a selection, scroll positions and open details survive.
function update(current, fresh) {
  if (current.nodeName !== fresh.nodeName) {
    current.replaceWith(fresh);
    return;
  }
  if (current.nodeType !== Node.ELEMENT_NODE) {
    if (current.data !== fresh.data) current.data = fresh.data;
    return;
  }

  for (const name of current.getAttributeNames()) {
    if (name !== "open" && !fresh.hasAttribute(name)) current.removeAttribute(name);
  }
  for (const { name, value } of fresh.attributes) {
    if (current.getAttribute(name) !== value) current.setAttribute(name, value);
  }

  const children = [...current.childNodes];
  const freshChildren = [...fresh.childNodes];
  freshChildren.forEach((child, index) => (children[index] ? update(children[index], child) : current.append(child)));
  children.slice(freshChildren.length).forEach((child) => child.remove());
}

async function load() {
  const response = await fetch(location.href, { cache: "no-store", signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS) });
  if (!response.ok) throw new Error(response.statusText);

  const fresh = new DOMParser().parseFromString(await response.text(), "text/html");
  showRelativeTimes(fresh);
  document.title = fresh.title;
  const focusedLink = document.activeElement.closest("#route-list a")?.getAttribute("href");
  for (const section of document.querySelectorAll("[data-live]")) {
    const freshSection = fresh.getElementById(section.id);
    if (freshSection) update(section, freshSection);
  }
  if (focusedLink) followLink(focusedLink);
}

// Keeps the focus on a route that has moved within the list.
function followLink(target) {
  if (document.activeElement.getAttribute("href") === target) return;

  const moved = [...document.querySelectorAll("#route-list a")].find((link) => link.getAttribute("href") === target);
  (moved ?? document.getElementById("route-query")).focus({ preventScroll: true });
}

async function refresh() {
  clearTimeout(timer);
  if (!toggle.checked || document.hidden || requestedAt !== null) return;

  requestedAt = Date.now();
  try {
    await load();
    receivedAt = Date.now();
    hasFailed = false;
  } catch {
    hasFailed = true;
  }

  // The views of a large installation take at most half of the time.
  timer = setTimeout(refresh, Math.max(REFRESH_INTERVAL_MS, hasFailed ? 0 : Date.now() - requestedAt));
  requestedAt = null;
  showStaleness();
}

function showStaleness() {
  const isUnreachable = hasFailed || (requestedAt !== null && Date.now() - requestedAt > STALE_AFTER_MS);
  const isPaused = !toggle.checked && Date.now() - receivedAt > STALE_AFTER_MS;
  document.documentElement.classList.toggle("unreachable", isUnreachable);
  notice.hidden = !isUnreachable && !isPaused;
  if (notice.hidden) return;

  notice.className = isUnreachable ? "notice error" : "notice warning";
  setText(noticeCause, isUnreachable ? "haptic does not respond." : "Refresh is off.");
  setText(noticeAge, ` This page shows the state of ${relativeTime(receivedAt)}.`);
  showRelativeTimes(document);
}

// The choice lasts for the tab, so that it survives a search, a trace and the way back.
function restoreToggle() {
  toggle.checked = sessionStorage.getItem(PAUSED_KEY) === null;
}

function saveToggle() {
  if (toggle.checked) sessionStorage.removeItem(PAUSED_KEY);
  else sessionStorage.setItem(PAUSED_KEY, "true");
}

const label = create("label");
label.append(toggle, "refresh");
document.getElementById("refresh").append(label);
notice.append(noticeCause, noticeAge);
document.getElementById("notices").before(notice);
showRelativeTimes(document);
restoreToggle();

toggle.addEventListener("change", () => {
  saveToggle();
  refresh();
  showStaleness();
});
document.addEventListener("visibilitychange", refresh);
// The browser may restore the page from its cache of earlier pages, with old data.
addEventListener("pageshow", (event) => {
  restoreToggle();
  if (event.persisted) refresh();
});
setInterval(showStaleness, 1000);
timer = setTimeout(refresh, document.querySelector("[data-measuring]") ? MEASURING_TIME_MS : REFRESH_INTERVAL_MS);
