// What is around every page, and the form that stands in its place until somebody has signed in.

import { needsSignIn, session, signIn, signOut } from "./api.js";
import { address, h, submitted, update } from "./dom.js";
import { badge, button, empty, field, problem } from "./parts/small.js";
import { language, t, timeOfDay } from "./words.js";

/** Page, label, and the path of its icon. */
const SECTIONS = [
  ["overview", t("Overview"), "M3 3h6v8H3zM12 3h5v4h-5zM12 10h5v7h-5zM3 14h6v3H3z"],
  ["history", t("History"), "M3 3v14h14M6 13l3-5 3 3 5-6"],
  ["topics", t("Topics"), "M10 3l7 3.5-7 3.5-7-3.5zM3 10l7 3.5 7-3.5M3 13.5l7 3.5 7-3.5"],
  ["groups", t("Consumer groups"), "M3 10h14M7 10V4h10M7 10v6h10"],
  ["clients", t("Clients"), "M3 4h14v9H3zM7 17h6M10 13v4"],
  ["gateways", t("MQTT and AMQP"), "M3 7h13l-3-3M17 13H4l3 3"],
  ["messages", t("Messages"), "M3 4h14v12H3zM3 6l7 5 7-5"],
  ["archive", t("Archive"), "M3 4h14v4H3zM4 8v8h12V8M8 11h4"],
  ["accounts", t("Accounts"), "M4 9h12v8H4zM7 9V6a3 3 0 0 1 6 0v3"],
  ["audit", t("Audit log"), "M4 3h12v14H4zM7 7h6M7 10h6M7 13h3"],
];

const brand = () => h("div.brand", h("img", { src: "logo.svg", alt: "" }), "raftmq");

export function frame(page) {
  const { title, data, error } = page;
  const problems = error ? [error.message] : (data?.problems ?? []);
  return h(
    "div.frame",
    h("aside", brand(), navigation(page.section), settings()),
    h(
      "main",
      { "data-key": location.hash, "aria-busy": String(!data && !error) },
      h("header", h("h1", { tabindex: -1 }, title), freshness(page), h("div.actions", data && page.actions?.(data))),
      h("div.stack", problems.map(problem)),
      h("div.stack", { class: error && "stale" }, data ? page.view(data) : !error && empty(t("Loading…"))),
    ),
  );
}

function navigation(current) {
  const entry = ([name, label, icon]) =>
    h(
      "a",
      { href: address(name), "aria-current": name === current && "page" },
      h("svg", { viewBox: "0 0 20 20", "aria-hidden": "true" }, h("path", { d: icon })),
      label,
    );
  return h("nav", SECTIONS.filter(([name]) => name !== "accounts" || session.user).map(entry));
}

function freshness({ loadedMs, error }) {
  const text = loadedMs && t("As of {0}", timeOfDay(loadedMs));
  return h("span.quiet", error && text ? badge("bad", text) : text);
}

function settings() {
  return h(
    "div.settings",
    h("span", session.nameServers?.replaceAll(";", " ")),
    h("span", session.isReadOnly && t("Read only")),
    languageButton(),
    button(t("Light / dark"), switchTheme),
    session.user && button(t("Sign out {0}", session.user), signOut),
  );
}

function languageButton() {
  return button(language === "en" ? "中文" : "English", () => {
    localStorage.language = language === "en" ? "zh" : "en";
    location.reload();
  });
}

function switchTheme() {
  const root = document.documentElement.dataset;
  const isDark = root.theme ? root.theme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
  root.theme = isDark ? "light" : "dark";
  localStorage.theme = root.theme;
}

const lastAttempt = { refusal: null };

export function signInForm(proceed) {
  const refused = (error) => {
    const unknown = t("Wrong user or password, or the user lacks the right Get on the cluster.");
    update(lastAttempt, { refusal: needsSignIn(error) ? unknown : error.message });
  };
  const onsubmit = submitted((credentials) => {
    update(lastAttempt, { refusal: null });
    signIn(credentials).then(proceed, refused);
  });
  return h(
    "main.sign-in",
    h(
      "form.card.stack",
      { onsubmit },
      brand(),
      h("h1", t("Sign in")),
      field("username", t("User"), { required: true, autocomplete: "username", autofocus: true }),
      field("password", t("Password"), { required: true, type: "password", autocomplete: "current-password" }),
      h("div.actions", languageButton(), h("button.primary", t("Sign in"))),
      lastAttempt.refusal && problem(lastAttempt.refusal),
    ),
  );
}
