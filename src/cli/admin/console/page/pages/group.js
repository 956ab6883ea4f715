// One consumer group: its lag over time, by member and by queue.

import { DEAD_LETTER_PREFIX } from "../acts/dead-letters.js";
import { changeGroup, deleteGroup, resetOffsets, skipBacklog } from "../acts/groups.js";
import { brokerTable, call } from "../api.js";
import { go, h } from "../dom.js";
import { chart } from "../parts/chart.js";
import { badge, button, card, facts, figures, link, topicLink } from "../parts/small.js";
import { buttons, count, moment, prose, table, text } from "../parts/table.js";
import { lagOfGroup } from "../parts/timeline.js";
import { sum, t } from "../words.js";

const TYPES = { CONSUME_PASSIVELY: "Push", CONSUME_ACTIVELY: "Pull", CONSUME_POP: "POP" };

const lag = ({ offsets }) => Math.max(0, offsets.brokerOffset - offsets.consumerOffset);
const isRetry = (topic) => topic.startsWith("%RETRY%");

export default function group({ name = "" }) {
  const lagChart = chart(t("Consumer lag"));
  const memberList = table(t("Consumers"), [
    prose(t("Client"), (row) => row.clientId),
    text(t("Address"), (row) => row.clientAddr),
    text(t("Language"), (row) => row.language),
    count(t("Queues"), (row) => row.queues?.length),
    count(t("Lag"), (row) => row.queues && sum(row.queues, lag)),
  ]);
  const queueList = table(t("Queues"), [
    text(t("Topic"), (row) => row.queue.topic, topicLink),
    text(t("Queue"), ({ queue }) => `${queue.brokerName} / ${queue.queueId}`),
    prose(t("Client"), (row) => row.reader),
    moment(t("Consumed up to"), (row) => row.offsets.lastTimestamp),
    count(t("Offset"), (row) => row.offsets.consumerOffset),
    count(t("Lag"), lag),
    buttons(
      ({ queue, stuckAt }) =>
        stuckAt !== undefined && link("message", { ...queue, offset: stuckAt }, badge("bad", t("Stuck"))),
    ),
  ]);
  return {
    title: name,
    section: "groups",
    everyMs: 3000,
    async load() {
      const [found, { parts }] = await Promise.all([call("group", name), brokerTable("GROUP_TIMELINE", name, true)]);
      await markStuck(name, found.queues);
      return { ...found, points: [...lagOfGroup(parts), [Date.now(), sum(found.queues, lag)]] };
    },
    actions(found) {
      const topics = [...new Set(found.queues.map((row) => row.queue.topic))].sort((a, b) => isRetry(a) - isRetry(b));
      return [
        button(t("Dead letters"), () => go("messages", { topic: DEAD_LETTER_PREFIX + name })),
        topics.length > 0 && [resetOffsets(name, topics), skipBacklog(name, topics)],
        changeGroup(found),
        deleteGroup(found),
      ];
    },
    view({ config, members, queues, rate, points }) {
      const read = Map.groupBy(queues, (row) => row.reader);
      const clients = (members?.connectionSet ?? []).map((client) => ({
        ...client,
        queues: read.get(client.clientId),
      }));
      return [
        figures(
          [t("Lag"), sum(queues, lag)],
          [t("Out per second"), rate],
          [t("Consumers"), clients.length],
          [t("Queues"), queues.length],
        ),
        h("div.columns", lagChart([{ label: t("Lag"), points }]), settings(config, members)),
        memberList(clients),
        queueList(queues),
      ];
    },
  };
}

/** Gives each queue that does not move the offset of the message that blocks it. */
async function markStuck(name, queues) {
  for (const { broker, rows } of (await brokerTable("STUCK_TABLE")).parts) {
    for (const [group, topic, queueId, offset] of rows) {
      const isMeant = ({ queue }) =>
        queue.brokerName === broker.name && queue.topic === topic && queue.queueId === queueId;
      if (group === name) Object.assign(queues.find(isMeant) ?? {}, { stuckAt: offset });
    }
  }
}

function settings(config, members) {
  const said = (is) => (is ? t("Yes") : t("No"));
  const subscription = ({ topic, subString }) => !isRetry(topic) && h("p", topicLink(topic), " ", h("code", subString));
  return card(
    t("Settings"),
    facts([
      [t("May consume"), said(config.consumeEnable)],
      [t("In order"), said(config.consumeMessageOrderly)],
      [t("May broadcast"), said(config.consumeBroadcastEnable)],
      [t("Retries before a dead letter"), config.retryMaxTimes],
      [t("Type"), members && `${TYPES[members.consumeType]}, ${members.messageModel.toLowerCase()}`],
      [t("Subscriptions"), members && Object.values(members.subscriptionTable).map(subscription)],
    ]),
  );
}
