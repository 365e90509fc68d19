// Keeps the page current. The server renders and escapes all tables; this only swaps the sections that have changed.

import { clockTime, drawPlots } from "./plots.js";

const REFRESH_MILLIS = 5_000;
const TIMEOUT_MILLIS = 15_000;

const stale = document.getElementById("stale");
const plots = document.getElementById("plots");
let history = null;
let updated = Date.now();
let failure = null;

async function get(path) {
  const reply = await fetch(path, { signal: AbortSignal.timeout(TIMEOUT_MILLIS) })
    .catch(() => Promise.reject(new Error("bfs metrics does not answer")));
  if (!reply.ok) {
    throw new Error(await reply.text());
  }
  return reply.text();
}

function showLocalTimes(root) {
  for (const time of root.querySelectorAll("time")) {
    const date = new Date(time.dateTime);
    const isToday = date.toDateString() === new Date().toDateString();
    time.textContent = isToday ? clockTime(date) : date.toLocaleString();
  }
}

// Unchanged sections stay, so that a remedy can be selected and copied.
function update(html) {
  const page = new DOMParser().parseFromString(html, "text/html");
  showLocalTimes(page);
  document.title = page.title;
  for (const section of page.querySelectorAll("[data-live]")) {
    const shown = document.getElementById(section.id);
    if (shown && !shown.isEqualNode(section)) {
      shown.replaceWith(section);
    }
  }
}

// By the clock as well: a browser suspends the timers of a hidden tab.
function showStaleness() {
  stale.hidden = failure === null && Date.now() - updated < REFRESH_MILLIS + TIMEOUT_MILLIS;
  stale.textContent = stale.hidden ? ""
    : `Stale: this page shows the state of ${clockTime(updated)}; ${failure ?? "waiting for bfs metrics"}`;
  if (!stale.hidden) {
    document.title = "stale · BFS";
  }
}

async function refresh(isFirst) {
  try {
    if (!isFirst) {
      update(await get("./"));
      updated = Date.now();
    }
    history = JSON.parse(await get("history.json"));
    drawPlots(plots, history);
    failure = null;
  } catch (error) {
    failure = error.message;
  }
  showStaleness();
  setTimeout(refresh, REFRESH_MILLIS, false);
}

let width = innerWidth;
addEventListener("resize", () => {
  if (history && width !== innerWidth) {
    width = innerWidth;
    drawPlots(plots, history);
  }
});
document.addEventListener("visibilitychange", showStaleness);
showLocalTimes(document);
refresh(true);
