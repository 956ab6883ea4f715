// One message: its body, its properties, and what became of it.

import { DEAD_LETTER_PREFIX, resendOne } from "../acts/dead-letters.js";
import { attempt, call } from "../api.js";
import { h } from "../dom.js";
import { bodyViewer } from "../parts/body.js";
import { badge, card, facts, groupLink, topicLink } from "../parts/small.js";
import { count, moment, table, text } from "../parts/table.js";
import { t, time } from "../words.js";

/** How the command fails for a message that was not traced, which is usual. */
const NO_TRACE = /has no (trace|route)/;
const TRACKS = {
  DEAD_LETTER: ["bad", t("Dead letter")],
  RETRIED: ["warn", t("Failed and retried")],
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
      await Promise.all(tracks.answer?.tracks.map((row) => noteFailure(row, found)) ?? []);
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

/** A group's offset also passes a message that failed. Only the group's own topics show that. */
async function noteFailure(row, { id, offsetId, storedMs, queue }) {
  // A message without a unique id is in no index.
  const search =
    id === offsetId ? { by: "content", sql: `ORIGIN_MESSAGE_ID = '${offsetId}'`, beginMs: storedMs } : { by: "id", id };
  const retries = `%RETRY%${row.consumerGroup}`;
  for (const [topic, type] of [
    [DEAD_LETTER_PREFIX + row.consumerGroup, "DEAD_LETTER"],
    [retries, "RETRIED"],
    [`${retries}_${queue.topic}`, "RETRIED"],
  ]) {
    const { messages = [], error } = await call("messages", { ...search, topic }).catch((error) => ({ error }));
    if (topic !== queue.topic && messages.some((it) => it.storedMs >= storedMs))
      return Object.assign(row, { trackType: type });
    if (error && error.status !== 404 && type === "DEAD_LETTER" && row.trackType === "CONSUMED")
      row.trackType = error.message;
  }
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
