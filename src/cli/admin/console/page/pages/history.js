// The last hours, as the running members remember them.

import { h, refresh, update } from "../dom.js";
import { chart } from "../parts/chart.js";
import { switcher } from "../parts/small.js";
import { count, moment, table, text } from "../parts/table.js";
import { elections, lag, latency, loadTimeline, SAMPLE_MS, throughput } from "../parts/timeline.js";
import { t } from "../words.js";

const SPANS = [
  [15, t("15 minutes")],
  [60, t("1 hour")],
  [360, t("6 hours")],
];

export default function history() {
  const state = { minutes: 60, source: "" };
  const charts = [
    [chart(t("Messages per second")), throughput],
    [chart(t("Commit latency, ms")), latency],
    [chart(t("Consumer lag")), lag],
  ];
  const list = table(
    t("Elections"),
    [
      moment(t("Noted at"), (row) => row.atMs),
      text(t("Broker group"), (row) => row.group),
      text(t("New leader"), (row) => row.leader),
      count(t("Term"), (row) => row.term),
    ],
    { hasSearch: false },
  );
  const chooseSpan = (minutes) => {
    update(state, { minutes });
    refresh();
  };
  return {
    title: t("History"),
    everyMs: SAMPLE_MS / 2,
    load: () => loadTimeline(state.minutes * 60_000),
    actions: ({ parts }) => [sources(parts, state), switcher(SPANS, state.minutes, chooseSpan)],
    view({ parts }) {
      const chosen = parts.filter(({ broker }) => ["", broker.name, broker.address].includes(state.source));
      const elected = elections(chosen);
      const marks = elected.map((election) => election.atMs);
      return [
        h(
          "div.columns",
          charts.map(([draw, lines]) => draw(lines(chosen), marks)),
          list(elected),
        ),
        h("p.quiet", t("Each member remembers its own traffic while it runs. Dashed lines are elections.")),
      ];
    },
  };
}

function sources(parts, state) {
  const names = [...new Set(["", ...parts.flatMap(({ broker }) => [broker.name, broker.address]), state.source])];
  const option = (value) => h("option", { value, selected: value === state.source }, value || t("All members"));
  const onchange = (event) => update(state, { source: event.target.value });
  return h("select", { "aria-label": t("Members"), "data-key": names.join(), onchange }, names.map(option));
}
