// A message's body as text, as JSON or as bytes.
//
// Invariant: JSON is only indented. Parsing and writing it would round long numbers, and drop repeated keys.

import { h, update } from "../dom.js";
import { number, t } from "../words.js";
import { button, card, empty, switcher } from "./small.js";

const SHOWN_BYTES_MAX = 256 * 1024;
const LINE_BYTES = 16;
const INDENTS_MAX = 20;

/** Makes the viewer of a body in Base64. The result draws it. */
export function bodyViewer(base64) {
  const whole = Uint8Array.from(atob(base64), (character) => character.charCodeAt(0));
  const bytes = whole.subarray(0, SHOWN_BYTES_MAX);
  // As a stream, so that a character that was cut in two is no error.
  const decoded = (charset) => new TextDecoder(charset).decode(bytes, { stream: bytes.length < whole.length });
  const text = decoded("utf-8");
  const forms = { json: () => indented(text), text: () => text, gbk: () => decoded("gbk"), bytes: () => dump(bytes) };
  const offered = [
    ["text", t("Text")],
    ["gbk", "GBK"],
    ["bytes", t("Bytes")],
  ];
  if (isJson(text)) offered.unshift(["json", "JSON"]);
  const state = { form: text.includes("\uFFFD") || text.includes("\0") ? "bytes" : offered[0][0] };
  return () =>
    card(
      t("Body"),
      [
        h("pre.body", { class: state.form, tabindex: 0 }, forms[state.form]()),
        bytes.length < whole.length && empty(t("This is the beginning. The download has all of it.")),
      ],
      [
        h("span.quiet", t("{0} bytes", number(whole.length))),
        switcher(offered, state.form, (form) => update(state, { form })),
        button(t("Download"), () => download(whole)),
      ],
    );
}

function isJson(text) {
  try {
    return typeof JSON.parse(text) === "object";
  } catch {
    return false;
  }
}

function indented(json) {
  let depth = 0;
  const newLine = (change) => {
    depth += change;
    return `\n${"  ".repeat(Math.min(depth, INDENTS_MAX))}`;
  };
  return json.replace(/"(?:[^"\\]|\\.)*"|\{\}|\[\]|[{}[\],:]|\s+/g, (token) => {
    if (token === "{" || token === "[") return token + newLine(1);
    if (token === "}" || token === "]") return newLine(-1) + token;
    if (token === ",") return token + newLine(0);
    return token === ":" ? ": " : token.trim();
  });
}

function dump(bytes) {
  const hex = (value, digits) => value.toString(16).padStart(digits, "0");
  const lines = [];
  for (let at = 0; at < bytes.length; at += LINE_BYTES) {
    const line = [...bytes.subarray(at, at + LINE_BYTES)];
    const codes = line.map((byte) => hex(byte, 2)).join(" ");
    const letters = String.fromCharCode(...line).replace(/[^ -~]/g, ".");
    lines.push(`${hex(at, 8)}  ${codes.padEnd(3 * LINE_BYTES)} ${letters}`);
  }
  return lines.join("\n");
}

function download(bytes) {
  const href = URL.createObjectURL(new Blob([bytes], { type: "application/octet-stream" }));
  h("a", { href, download: "body.bin" }).click();
  URL.revokeObjectURL(href);
}
