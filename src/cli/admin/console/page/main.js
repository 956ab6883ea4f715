// Shows the page that the address names, and keeps it current while somebody can see it.
//
// A page is a function of the address's query. It returns `title`, `load` and `view`, and may have `actions`,
// `everyMs`, and the `section` that it belongs to.

import { needsSignIn, resume, session } from "./api.js";
import { h, patch } from "./dom.js";
import { frame, signInForm } from "./frame.js";
import accounts from "./pages/accounts.js";
import archive from "./pages/archive.js";
import audit from "./pages/audit.js";
import broker from "./pages/broker.js";
import clients from "./pages/clients.js";
import gateways from "./pages/gateways.js";
import group from "./pages/group.js";
import groups from "./pages/groups.js";
import history from "./pages/history.js";
import message from "./pages/message.js";
import messages from "./pages/messages.js";
import overview from "./pages/overview.js";
import topic from "./pages/topic.js";
import topics from "./pages/topics.js";
import { language } from "./words.js";

const PAGES = {
  accounts,
  archive,
  audit,
  broker,
  clients,
  gateways,
  group,
  groups,
  history,
  message,
  messages,
  overview,
  topic,
  topics,
};
const RETRY_MS = 3000;

/** The page on the screen, with its `data` or its `error`. */
let shown;
let timer;
/** Counts loads, so that a late answer does not replace a newer one. */
let loads = 0;

function open() {
  const [wanted, query] = location.hash.slice(1).split("?");
  const name = Object.hasOwn(PAGES, wanted) ? wanted : "overview";
  shown = { section: name, ...PAGES[name](Object.fromEntries(new URLSearchParams(query))) };
  document.title = `${shown.title} · raftmq`;
  draw();
  load();
}

async function load() {
  clearTimeout(timer);
  const turn = ++loads;
  const outcome = await fetchData(shown).catch((error) => ({ error }));
  if (turn !== loads) return;
  Object.assign(shown, outcome);
  const pauseMs = shown.error ? RETRY_MS : shown.everyMs;
  if (pauseMs && !isSignedOut()) timer = setTimeout(() => document.hidden || load(), pauseMs);
  draw();
}

async function fetchData(page) {
  if (!session.isOpen) await resume();
  const data = await page.load().catch(async (error) => {
    if (!needsSignIn(error)) throw error;
    // The console was restarted, or the session's time is over.
    await resume();
    return page.load();
  });
  return { data, loadedMs: Date.now(), error: null };
}

const isSignedOut = () => shown.error && needsSignIn(shown.error);

function draw() {
  patch(document.getElementById("app"), h("div", { id: "app" }, isSignedOut() ? signInForm(open) : frame(shown)));
}

addEventListener("hashchange", () => {
  open();
  scrollTo(0, 0);
  document.querySelector("h1").focus();
});
addEventListener("keydown", (event) => {
  if (event.key !== "/" || event.target.closest("input, textarea, select")) return;
  event.preventDefault();
  document.querySelector("input[type=search]")?.focus();
});
addEventListener("redraw", draw);
addEventListener("refresh", load);
document.addEventListener("visibilitychange", () => {
  if (!document.hidden && (shown.everyMs || shown.error)) load();
});
document.documentElement.lang = language;
document.documentElement.dataset.theme = localStorage.theme ?? "";
open();
