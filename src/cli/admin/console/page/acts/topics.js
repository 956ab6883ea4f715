// What an operator does with topics.

import { clustersOf, command } from "../api.js";
import { go, h } from "../dom.js";
import { act } from "../parts/act.js";
import { choice, countField, field, link, yesOrNo } from "../parts/small.js";
import { t } from "../words.js";

const PERMISSIONS = new Map([
  [6, t("Read and write")],
  [4, t("Read only")],
  [2, t("Write only")],
  [0, t("Closed")],
]);
/** Bits of `topicSysFlag`. */
const [UNIT, UNIT_SUBSCRIBED] = [1, 2];

export const permissionName = (perm) => PERMISSIONS.get(perm & 6);

const settings = (config) => [
  countField("writeQueueNums", t("Write queues"), config.writeQueueNums),
  countField("readQueueNums", t("Read queues"), config.readQueueNums),
  choice("perm", t("Permission"), [...PERMISSIONS], config.perm),
  field("attributes", t("Changes of attributes"), { placeholder: "+message.type=FIFO,-dedup" }),
];

/** The field for a name. The commands that create would replace the settings of one that is taken. */
export function newName(flag, rows) {
  const oninput = ({ target }) =>
    target.setCustomValidity(rows.some((row) => row.name === target.value) ? t("This name is taken.") : "");
  return field(flag, t("Name"), { required: true, oninput });
}

export function createTopic({ brokers, rows }) {
  const describe = () => ({
    fields: [
      newName("topic", rows),
      choice("clusterName", t("Cluster"), clustersOf(brokers)),
      settings({ writeQueueNums: 8, readQueueNums: 8, perm: 6 }),
    ],
    commands: (values) => [["updateTopic", values]],
  });
  return act(t("Create topic"), describe, "primary");
}

/** Only the broker groups that have the topic are changed, and each keeps what the operator did not touch. */
export function changeTopic(topic, places) {
  const first = places[0].config;
  const at = ({ broker, config }, { attributes, ...values }) => {
    const kept = ([flag, value]) => [flag, value === String(first[flag]) ? config[flag] : value];
    return {
      topic,
      brokerAddr: broker.address,
      ...Object.fromEntries(Object.entries(values).map(kept)),
      attributes,
      order: config.order || null,
      unit: (config.topicSysFlag & UNIT) > 0 || null,
      hasUnitSub: (config.topicSysFlag & UNIT_SUBSCRIBED) > 0 || null,
    };
  };
  return act(t("Change topic"), () => ({
    fields: settings(first),
    commands: (values) => places.map((place) => ["updateTopic", at(place, values)]),
  }));
}

export function deleteTopic(topic, places) {
  const clusters = clustersOf(places.map((place) => place.broker));
  const describe = () => ({
    warning: t("All messages of this topic become unreadable. This cannot be undone."),
    toType: topic,
    commands: () => clusters.map((clusterName) => ["deleteTopic", { clusterName, topic }]),
    after: () => go("topics"),
  });
  return act(t("Delete topic"), describe, "danger");
}

export function sendMessage(topic) {
  return act(t("Send a message"), () => ({
    warning: t("The consumers of this topic get it like any other message. It cannot be taken back."),
    fields: [
      h("label.wide", t("Body"), h("textarea", { name: "body", rows: 4, required: true, spellcheck: "false" })),
      field("tags", t("Tag")),
      field("key", t("Key")),
      yesOrNo("msgTraceEnable", t("Trace"), false),
    ],
    commands: (values) => [["sendMessage", { topic, ...values }]],
    async run([only]) {
      const { brokerName, queueId, queueOffset: offset, msgId } = await command(...only);
      return [t("Done."), " ", link("message", { topic, brokerName, queueId, offset }, msgId)];
    },
  }));
}
