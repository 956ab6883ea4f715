// Finds messages by time, key or id. Dead letters are the messages of a topic too.

import { DEAD_LETTER_PREFIX, resendAll, resendOne } from "../acts/dead-letters.js";
import { call, needsSignIn } from "../api.js";
import { address, go, h, refresh, submitted, update } from "../dom.js";
import { button, field, link, switcher, timeField } from "../parts/small.js";
import { buttons, moment, prose, table, text } from "../parts/table.js";
import { number, sum, t } from "../words.js";

const WAYS = [
  ["time", t("By time")],
  ["key", t("By key")],
  ["id", t("By id")],
];
const NOTHING = { messages: [], spans: [], rest: [] };
/** What a broker group answers at most for a key. */
const BY_KEY_MAX = 64;

export default function messages(query) {
  const state = { by: query.by ?? "time" };
  const isAsked = Boolean(query.topic || query.id);
  const areDead = query.topic?.startsWith(DEAD_LETTER_PREFIX);
  const opener = (id, { queue, offset }) => link("message", { ...queue, offset }, h("code", id));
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
  return {
    title: areDead ? t("Dead letters") : t("Messages"),
    load: async () => (isAsked ? call("messages", search(query)).catch(failed) : NOTHING),
    actions: ({ spans }) => resendAll(spans),
    view: (found) => [form(query, state), isAsked && list(found.messages, extent(found))],
  };
}

function search({ by = "time", topic, key, id, begin, end }) {
  const ms = (text) => (text ? Date.parse(text) : null);
  return { by, topic: topic?.trim() || null, key, id: id?.trim(), beginMs: ms(begin), endMs: ms(end) };
}

function form(query, state) {
  const { by } = state;
  const onsubmit = submitted((values) => {
    if (location.hash === address("messages", { by, ...values })) refresh();
    else go("messages", { by, ...values });
  });
  return h(
    "form.card.finder",
    { onsubmit },
    switcher(WAYS, by, (chosen) => update(state, { by: chosen })),
    field("topic", t("Topic"), { value: query.topic, required: by !== "id" }),
    h(
      "fieldset",
      { "data-key": by },
      by === "time" && timeField("begin", t("From"), { value: query.begin }),
      by === "time" && timeField("end", t("Until"), { value: query.end }),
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
