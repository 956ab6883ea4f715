// One topic: its queues, its settings, and who consumes it.

import { changeTopic, deleteTopic, permissionName, sendMessage } from "../acts/topics.js";
import { brokerTable, call, command } from "../api.js";
import { go, h } from "../dom.js";
import { button, figures, groupLink } from "../parts/small.js";
import { count, moment, prose, table, text } from "../parts/table.js";
import { bytes, sum, t } from "../words.js";

const kept = (queue) => queue.maxOffset - queue.minOffset;
const attributes = ({ config }) => Object.entries(config.attributes ?? {}).map((pair) => pair.join("="));

/** The figures that only some topics have. Each row is the TOPIC_SIZE of one broker group. */
function keptFigures(rows) {
  const total = (column) => sum(rows, (row) => row[column] ?? 0);
  const has = (column) => rows.some((row) => (row[column] ?? null) !== null);
  return [
    has(1) && [t("Kept beyond the log"), bytes(total(1))],
    has(2) && [t("Keys"), total(2)],
    has(3) && [t("Newest values"), bytes(total(3))],
    has(4) && [t("Logical queues"), sum(rows, (row) => row[4]?.length ?? 0)],
    total(5) > 0 && [t("Exactly-once pipelines"), Math.max(...rows.map((row) => row[5] ?? 0))],
  ].filter(Boolean);
}

export default function topic({ name = "" }) {
  const queueList = table(t("Queues"), [
    text(t("Queue"), (row) => `${row.brokerName} / ${row.queueId}`),
    moment(t("Last message"), (row) => row.lastUpdateTimestamp),
    count(t("First offset"), (row) => row.minOffset),
    count(t("Next offset"), (row) => row.maxOffset),
    count(t("Messages kept"), kept),
  ]);
  const placeList = table(
    t("Settings"),
    [
      text(t("Broker group"), (row) => row.broker.name),
      text(t("Permission"), (row) => permissionName(row.config.perm)),
      text(t("Write / read queues"), ({ config }) => `${config.writeQueueNums} / ${config.readQueueNums}`),
      prose(t("Attributes"), (row) => attributes(row).join(" ")),
    ],
    { hasSearch: false },
  );
  const groupList = table(t("Consumer groups"), [
    text(t("Name"), (row) => row.name, groupLink),
    count(t("Lag"), (row) => row.lag),
  ]);
  return {
    title: name,
    section: "topics",
    everyMs: 3000,
    async load() {
      const [places, status] = await Promise.all([call("topic", name), command("topicStatus", { topic: name })]);
      const sizes = (await brokerTable("TOPIC_SIZE", name)).parts.filter((part) =>
        places.some(({ broker }) => broker.name === part.broker.name),
      );
      const sizeBytes = sum(sizes, (part) => part.rows[0] ?? Number.NaN);
      const names = [...new Set(places.flatMap((place) => place.groups))];
      const lagAt = (place, group) =>
        place.groups.includes(group) ? (place.lags[place.groups.indexOf(group)] ?? Number.NaN) : 0;
      const groups = names.map((group) => ({ name: group, lag: sum(places, (place) => lagAt(place, group)) }));
      return { places, sizeBytes, sizeRows: sizes.map((part) => part.rows), ...status, groups };
    },
    actions: ({ places }) => [
      button(t("Messages"), () => go("messages", { topic: name })),
      button(t("Live tail"), () => go("messages", { by: "tail", topic: name })),
      places.length > 0 && [sendMessage(name), changeTopic(name, places), deleteTopic(name, places)],
    ],
    view: ({ places, queues, groups, topicPutTps, sizeBytes, sizeRows }) => [
      figures(
        [t("In per second"), topicPutTps],
        [t("Messages kept"), sum(queues, kept)],
        [t("Size, about"), bytes(sizeBytes)],
        [t("Queues"), queues.length],
        [t("Consumer groups"), groups.length],
        ...keptFigures(sizeRows),
      ),
      queueList(queues),
      h("div.columns", placeList(places), groupList(groups)),
    ],
  };
}
