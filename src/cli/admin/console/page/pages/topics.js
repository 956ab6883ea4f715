// All topics, each summed over the broker groups that have it.

import { createTopic, permissionName } from "../acts/topics.js";
import { brokerTable } from "../api.js";
import { topicLink } from "../parts/small.js";
import { count, tableWithInternal, text } from "../parts/table.js";
import { t } from "../words.js";

export default function topics() {
  const list = tableWithInternal(t("All topics"), [
    text(t("Name"), (row) => row.name, topicLink),
    text(t("Permission"), (row) => permissionName(row.perm)),
    count(t("Broker groups"), (row) => row.places),
    count(t("Queues"), (row) => row.queues),
    count(t("Messages so far"), (row) => row.stored),
    count(t("In per second"), (row) => row.rate),
  ]);
  return { title: t("Topics"), everyMs: 5000, load, actions: createTopic, view: ({ rows }) => list(rows) };
}

async function load() {
  const { parts, problems } = await brokerTable("TOPIC_TABLE");
  const rows = new Map();
  for (const [name, isInternal, queues, perm, stored, rate] of parts.flatMap((part) => part.rows)) {
    const row = rows.get(name) ?? { name, isInternal, places: 0, queues: 0, perm: 0, stored: 0, rate: 0 };
    row.places += 1;
    row.queues += queues;
    row.perm |= perm;
    row.stored += stored;
    row.rate += rate;
    rows.set(name, row);
  }
  return { rows: [...rows.values()], brokers: parts.map((part) => part.broker), problems };
}
