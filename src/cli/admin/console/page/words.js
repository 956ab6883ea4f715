// The page's language, and how numbers and times are written.

import chinese from "./chinese.js";

export const language = (localStorage.language ?? navigator.language).startsWith("zh") ? "zh-CN" : "en";

/** An English text in the page's language, with values for `{0}`, `{1}` and so on. */
export function t(english, ...values) {
  const text = language === "en" ? english : (chinese[english] ?? english);
  return text.replace(/\{(\d)\}/g, (_, at) => values[at]);
}

export const NONE = "–";
const WHOLE = new Intl.NumberFormat(language, { maximumFractionDigits: 0 });
const FINE = new Intl.NumberFormat(language, { maximumFractionDigits: 2 });
const SHORT = new Intl.NumberFormat(language, { notation: "compact", maximumSignificantDigits: 3 });

export const number = (value) => (Number.isFinite(value) ? (value < 10 ? FINE : WHOLE).format(value || 0) : NONE);
export const shortNumber = (value) => SHORT.format(value);
export const sum = (rows, value) => rows.reduce((total, row) => total + (value(row) ?? 0), 0);

const UNITS = ["B", "KiB", "MiB", "GiB", "TiB"];

export function bytes(count) {
  if (!Number.isFinite(count)) return NONE;
  const power = Math.min(Math.floor(Math.log2(Math.max(count, 1)) / 10), UNITS.length - 1);
  return `${number(count / 1024 ** power)} ${UNITS[power]}`;
}

/** `2026-01-31 23:59:59` in the browser's time zone. */
export function time(ms) {
  const local = new Date(ms - new Date(ms).getTimezoneOffset() * 60_000);
  return ms > 0 && local.getTime() ? local.toISOString().slice(0, 19).replace("T", " ") : NONE;
}

export const timeOfDay = (ms) => time(ms).slice(11);

/** Raft ids count from 1, the names of members from 0. */
export const memberName = (raftId) => `n${raftId - 1}`;
