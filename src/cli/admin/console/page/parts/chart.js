// Lines over time. Where a value is unknown, the line has a gap.

import { h, update } from "../dom.js";
import { number, shortNumber, t, timeOfDay } from "../words.js";
import { card, empty } from "./small.js";

/** Width and height of the drawing, which is stretched to its place. */
const SIZE = 1000;

/** Makes a chart. The result draws it, for lines with `label` and `points`, and for times to mark. */
export function chart(title) {
  /** Where the pointer is, from 0 to 1. */
  const state = { pointer: null };
  const onpointerleave = () => update(state, { pointer: null });
  const onpointermove = (event) => {
    const box = event.currentTarget.getBoundingClientRect();
    update(state, { pointer: (event.clientX - box.left) / box.width });
  };
  return (lines, marksMs = []) => {
    const scale = scaleOf(lines.flatMap((line) => line.points));
    if (!scale) return card(title, empty(t("No samples yet.")));
    const readMs = scale.timeAt(state.pointer ?? 1);
    const upright = (ms) => `M${scale.x(ms)} 0V${SIZE}`;
    const shape = { viewBox: `0 0 ${SIZE} ${SIZE}`, preserveAspectRatio: "none", role: "img", "aria-label": title };
    const drawing = h(
      "svg",
      { ...shape, onpointermove, onpointerleave },
      h("path.grid", { d: [0, SIZE / 2, SIZE].map((y) => `M0 ${y}H${SIZE}`).join("") }),
      h("path.mark", { d: marksMs.map(upright).join("") }),
      lines.map((line, at) => h(`path.line.series-${at}`, { d: path(line.points, scale) })),
      state.pointer !== null && h("path.grid", { d: upright(readMs) }),
    );
    const values = h(
      "div.values",
      [1, 0.5, 0].map((part) => h("span", shortNumber(part * scale.top))),
    );
    const times = h(
      "div.times",
      [0, 0.5, 1].map((part) => h("span", timeOfDay(scale.timeAt(part)))),
    );
    const reading = (line, at) =>
      h(`span.series-${at}`, `${line.label} `, h("b", number(valueAt(line.points, readMs))));
    const legend = h("div.legend", state.pointer !== null && timeOfDay(readMs), lines.map(reading));
    return card(title, h("div.chart", values, drawing, times), legend);
  };
}

function scaleOf(points) {
  if (points.length === 0) return null;
  const endMs = Math.max(...points.map(([ms]) => ms));
  const spanMs = Math.max(endMs - Math.min(...points.map(([ms]) => ms)), 60_000);
  const highest = Math.max(1, ...points.map(([, value]) => value ?? 0));
  const unit = 10 ** Math.floor(Math.log10(highest));
  const top = unit * [1, 2, 3, 4, 6, 8, 10].find((times) => times * unit >= highest);
  return {
    top,
    timeAt: (part) => endMs - (1 - part) * spanMs,
    x: (ms) => (SIZE * (1 - (endMs - ms) / spanMs)).toFixed(1),
    y: (value) => (SIZE * (1 - value / top)).toFixed(1),
  };
}

function path(points, { x, y }) {
  const step = ([ms, value], at) => {
    if (value === null) return "";
    // `h0` makes a dot of a point without neighbours.
    return at > 0 && points[at - 1][1] !== null ? `L${x(ms)} ${y(value)}` : `M${x(ms)} ${y(value)}h0`;
  };
  return points.map(step).join("");
}

const valueAt = (points, wantedMs) => points.findLast(([ms]) => ms <= wantedMs)?.[1];
