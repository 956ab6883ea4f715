// The live tail of a topic. A page cannot show all of a busy topic, so it counts what it leaves out.

import { call } from "../api.js";
import { h, update } from "../dom.js";
import { number, sum, t } from "../words.js";
import { button } from "./small.js";

const KEPT_MAX = 500;

export function tail(topic) {
  const state = { messages: [], spans: [], ends: [], skipped: 0, isPaused: false };
  const load = async () => {
    const before = state.ends;
    if (state.isPaused) return state;
    const { messages, rest, ends } = await call("messages", { by: "tail", topic, ends: before });
    // Another load may have overtaken this one.
    if (state.isPaused || state.ends !== before) return state;
    if (before.length > 0) state.skipped += sum(rest, ({ first, end }) => end - first);
    return Object.assign(state, { ends, messages: [...messages, ...state.messages].slice(0, KEPT_MAX) });
  };
  const controls = () => [
    state.skipped > 0 && h("span.quiet", t("Too fast to show: {0}", number(state.skipped))),
    button(state.isPaused ? t("Go on") : t("Pause"), () => update(state, { isPaused: !state.isPaused })),
  ];
  return { load, controls };
}
