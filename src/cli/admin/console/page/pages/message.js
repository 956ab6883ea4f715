// One message: its body, its properties, and what became of it.

import { resendOne } from "../acts/dead-letters.js";
import { attempt, call } from "../api.js";
import { h } from "../dom.js";
import { bodyViewer } from "../parts/body.js";
import { badge, card, facts, groupLink, topicLink } from "../parts/small.js";
import { count, moment, table, text } from "../parts/table.js";
import { t, time } from "../words.js";

/** How the command fails for a message that was not traced, which is usual. */
const NO_TRACE = /has no (trace|route)/;
const TRACKS = {
  CONSUMED: ["good", t("Consumed")],
  CONSUMED_BUT_FILTERED: ["plain", t("Filtered out")],
  NOT_CONSUME_YET: ["warn", t("Not consumed yet")],
  NOT_ONLINE: ["plain", t("Offline")],
};

export default function message({ topic, brokerName, queueId, offset }) {
  const queue = { topic, brokerName, queueId: Number(queueId) };
  const track = (type) => badge(...(TRACKS[type] ?? ["plain", `${t("Unknown")} (${type})`]));
  const outcome = (status) => (status === "success" ? badge("good", t("Succeeded")) : badge("bad", t("Failed")));
  const trackList = table(
    t("Consumer groups"),
    [text(t("Name"), (row) => row.consumerGroup, groupLink), text(t("State"), (row) => row.trackType, track)],
    { hasSearch: false },
  );
  const traceList = table(
    t("Trace"),
    [
      moment(t("Time"), (row) => row.timestamp),
      text(t("Type"), (row) => (row.type === "Pub" ? t("Producer") : t("Consumer"))),
      text(t("Group"), (row) => row.group),
      text(t("Address"), (row) => row.clientHost),
      text(t("State"), (row) => row.status, outcome),
      count(t("Duration, ms"), (row) => row.costTime),
    ],
    { hasSearch: false, none: t("Only clients that have tracing switched on leave a trace.") },
  );
  return {
    title: t("Message"),
    section: "messages",
    async load() {
      const found = await call("message", { queue, offset: Number(offset) });
      const [tracks, trace] = await Promise.all([
        attempt("queryMsgByOffset", { ...queue, offset }),
        attempt("queryMsgTraceById", { msgId: found.id }),
      ]);
      return { ...found, tracks, trace, drawBody: bodyViewer(found.body) };
    },
    actions: resendOne,
    view: (found) => [
      h("div.columns", origin(found), card(t("Properties"), facts(Object.entries(found.properties)))),
      found.drawBody(),
      trackList(found.tracks.answer?.tracks ?? [], h("span.quiet", found.tracks.failure)),
      traceList(found.trace.answer ?? [], h("span.quiet", !NO_TRACE.test(found.trace.failure) && found.trace.failure)),
    ],
  };
}

function origin({ id, offsetId, queue, offset, bornMs, bornHost, storedMs, attempts }) {
  return card(
    t("Origin"),
    facts([
      [t("Id"), h("code", id)],
      [t("Offset id"), h("code", offsetId)],
      [t("Topic"), topicLink(queue.topic)],
      [t("Queue"), `${queue.brokerName} / ${queue.queueId}`],
      [t("Offset"), offset],
      [t("Producer"), bornHost],
      [t("Sent at"), time(bornMs)],
      [t("Stored at"), time(storedMs)],
      [t("Failed attempts"), attempts],
    ]),
  );
}
