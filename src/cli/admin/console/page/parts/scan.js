// A search by content, which goes through a topic a step at a time, and the export of what was found.

import { call } from "../api.js";
import { h, update } from "../dom.js";
import { number, sum, t } from "../words.js";
import { button } from "./small.js";

/** The search pauses after so many more messages, so that the page stays small. */
const FOUND_AT_A_TIME = 1000;

const size = (spans) => sum(spans, ({ first, end }) => Math.max(0, end - first));

/** Goes on until the end, an error or a stop, or until another page is opened. */
export async function goOn(found, search) {
  if (found.isBusy) return update(found, { isStopped: false });
  const [page, enough] = [location.hash, found.messages.length + FOUND_AT_A_TIME];
  update(found, { isBusy: true, isStopped: false, problems: [] });
  try {
    while (found.rest.length > 0 && !found.isStopped && found.messages.length < enough && location.hash === page) {
      const { messages, rest } = await call("messages", { ...search, rest: found.rest });
      update(found, { messages: [...found.messages, ...messages], rest });
    }
  } catch (error) {
    found.problems = [error.message];
  }
  update(found, { isBusy: false });
}

export function progress(found, search) {
  const [max, isRunning] = [size(found.spans), found.isBusy && !found.isStopped];
  const value = max - size(found.rest);
  return [
    h("span.quiet", { role: "status" }, t("Searched {0} of {1}", number(value), number(max))),
    isRunning && h("progress", { value, max }),
    isRunning && button(t("Stop"), () => update(found, { isStopped: true })),
    !isRunning && found.rest.length > 0 && button(t("Go on"), () => goOn(found, search)),
  ];
}

/** Saves the listed messages whole, one line of JSON each. */
export const exporter = (found) =>
  found.messages.length > 0 && button(t("Export"), () => save(found), { disabled: found.isSaving });

async function save(found) {
  update(found, { isSaving: true, problems: [] });
  try {
    const lines = [];
    for (const { queue, offset } of found.messages) {
      const { body, preview: _, ...whole } = await call("message", { queue, offset });
      lines.push(`${JSON.stringify({ ...whole, ...asText(body) })}\n`);
    }
    const href = URL.createObjectURL(new Blob(lines, { type: "application/jsonl" }));
    h("a", { href, download: "messages.jsonl" }).click();
    URL.revokeObjectURL(href);
  } catch (error) {
    found.problems = [error.message];
  }
  update(found, { isSaving: false });
}

function asText(bodyBase64) {
  const bytes = Uint8Array.from(atob(bodyBase64), (character) => character.charCodeAt(0));
  try {
    return { body: new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes) };
  } catch {
    return { body: null, bodyBase64 };
  }
}
