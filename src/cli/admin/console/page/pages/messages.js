// Finds messages by time, content, key, id or offset. Dead letters are the messages of a topic too.

import { DEAD_LETTER_PREFIX, resendAll, resendOne } from "../acts/dead-letters.js";
import { call, needsSignIn } from "../api.js";
import { address, go, h, refresh, submitted, update } from "../dom.js";
import { exporter, goOn, progress } from "../parts/scan.js";
import { button, countField, field, link, switcher, timeField } from "../parts/small.js";
import { buttons, moment, prose, table, text } from "../parts/table.js";
import { tail } from "../parts/tail.js";
import { number, sum, t } from "../words.js";

const WAYS = [
  ["time", t("By time")],
  ["content", t("By content")],
  ["key", t("By key")],
  ["id", t("By id")],
  ["offset", t("By offset")],
  ["tail", t("Live tail")],
];
const NOTHING = { messages: [], spans: [], rest: [] };
/** What a broker group answers at most for a key. */
const BY_KEY_MAX = 64;

export default function messages(query) {
  const state = { by: query.by ?? "time" };
  const isAsked = Boolean(query.topic || query.id);
  const areDead = query.topic?.startsWith(DEAD_LETTER_PREFIX);
  const opener = (id, { queue, offset }) =>
    link("message", { ...queue, offset }, h("code.id", { title: id }, h("bdi", id)));
  const list = table(t("Found"), [
    moment(t("Stored at"), (row) => row.storedMs),
    text(t("Id"), (row) => row.id, opener),
    text(t("Tag"), (row) => row.tag),
    text(t("Key"), (row) => row.keys),
    prose(
      t("Body"),
      (row) => row.preview,
      (preview) => h("code.preview", preview),
    ),
    buttons(resendOne),
  ]);
  // The form stays, so that the search can be corrected. A group without dead letters has no such topic.
  const failed = (error) => {
    if (needsSignIn(error)) throw error;
    return { ...NOTHING, problems: areDead && error.status === 404 ? [] : [error.message] };
  };
  const isScan = query.by === "content";
  let shown = {};
  const live = isAsked && query.by === "tail" && tail(query.topic?.trim());
  const load = async () => {
    if (live) return live.load().catch(failed);
    shown.isStopped = true;
    shown = isAsked ? await call("messages", search(query)).catch(failed) : { ...NOTHING };
    if (isScan && shown.rest.length > 0) goOn(shown, search(query));
    return shown;
  };
  const beside = (found) => [
    live ? live.controls() : isScan ? progress(found, search(query)) : extent(found),
    exporter(found),
  ];
  return {
    title: areDead ? t("Dead letters") : t("Messages"),
    load,
    everyMs: live && 1000,
    actions: ({ spans }) => !isScan && resendAll(spans),
    view: (found) => [form(query, state), isAsked && list(found.messages, beside(found))],
  };
}

function search({ by = "time", topic, key, id, begin, end, text, sql, brokerName, queueId, offset }) {
  const ms = (text) => (text ? Date.parse(text) : null);
  const content = { text: text || null, sql: sql?.trim() || null };
  const place = { brokerName: brokerName?.trim() || null, queueId: Number(queueId), offset: Number(offset) };
  const common = { by, topic: topic?.trim() || null, key, id: id?.trim(), beginMs: ms(begin), endMs: ms(end) };
  return { ...common, ...content, ...place };
}

function form(query, state) {
  const { by } = state;
  const hasTimes = by === "time" || by === "content";
  const onsubmit = submitted((values) => {
    if (location.hash === address("messages", { by, ...values })) refresh();
    else go("messages", { by, ...values });
  });
  // A tail needs nothing but the topic, so it starts with its tab.
  const choose = (chosen) => {
    const topic = document.querySelector(".finder [name=topic]").value.trim();
    update(state, { by: chosen });
    if (chosen === "tail" && topic) go("messages", { by: chosen, topic });
  };
  return h(
    "form.card.finder",
    { onsubmit },
    switcher(WAYS, by, choose),
    field("topic", t("Topic"), { value: query.topic, required: by !== "id" }),
    h(
      "fieldset",
      { "data-key": by },
      by === "content" && field("text", t("Text in the body"), { value: query.text }),
      by === "content" && field("sql", t("SQL92 over properties"), { value: query.sql, placeholder: "TAGS = 'paid'" }),
      by === "offset" && field("brokerName", t("Broker group"), { value: query.brokerName }),
      by === "offset" && countField("queueId", t("Queue"), query.queueId ?? 0),
      by === "offset" && countField("offset", t("Offset"), query.offset),
      hasTimes && timeField("begin", t("From"), { value: query.begin }),
      hasTimes && timeField("end", t("Until"), { value: query.end }),
      by === "key" && field("key", t("Key"), { value: query.key, required: true }),
      by === "id" && field("id", t("Offset id, or unique id with its topic"), { value: query.id, required: true }),
    ),
    h("button.primary", t("Find")),
  );
}

/** Says so if the list is not all there is. */
function extent(found) {
  const { messages, spans, rest, isBusy } = found;
  if (spans.length === 0) return messages.length >= BY_KEY_MAX && h("span.quiet", t("There may be more."));
  const total = number(sum(spans, ({ first, end }) => end - first));
  return (
    rest.length > 0 && [
      h("span.quiet", t("The newest of each queue: {0} of {1}", number(messages.length), total)),
      button(t("Load older"), () => isBusy || loadOlder(found)),
    ]
  );
}

async function loadOlder(found) {
  update(found, { isBusy: true, problems: [] });
  try {
    const { messages, rest } = await call("messages", { by: "rest", rest: found.rest });
    update(found, { isBusy: false, messages: [...found.messages, ...messages], rest });
  } catch (error) {
    update(found, { isBusy: false, problems: [error.message] });
  }
}
