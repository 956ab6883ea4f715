// What an operator does with consumer groups.

import { clustersOf } from "../api.js";
import { go } from "../dom.js";
import { act } from "../parts/act.js";
import { choice, countField, timeField, yesOrNo } from "../parts/small.js";
import { t, time } from "../words.js";
import { newName } from "./topics.js";

const USUAL = { consumeEnable: true, consumeMessageOrderly: false, consumeBroadcastEnable: false, retryMaxTimes: 16 };
const HOUR_MS = 3_600_000;

const settings = (config) => [
  yesOrNo("consumeEnable", t("May consume"), config.consumeEnable),
  countField("retryMaxTimes", t("Retries before a dead letter"), config.retryMaxTimes, -1),
  yesOrNo("consumeMessageOrderly", t("In order"), config.consumeMessageOrderly),
  yesOrNo("consumeBroadcastEnable", t("May broadcast"), config.consumeBroadcastEnable),
];

export function createGroup({ brokers, rows }) {
  const describe = () => ({
    fields: [newName("groupName", rows), choice("clusterName", t("Cluster"), clustersOf(brokers)), settings(USUAL)],
    commands: (values) => [["updateSubGroup", values]],
  });
  return act(t("Create group"), describe, "primary");
}

export function changeGroup({ broker, config }) {
  // The command resets what it is not told.
  const kept = {
    consumeFromMinEnable: config.consumeFromMinEnable,
    retryQueueNums: config.retryQueueNums,
    groupRetryPolicy: JSON.stringify(config.groupRetryPolicy),
    brokerId: config.brokerId,
    whichBrokerWhenConsumeSlowly: config.whichBrokerWhenConsumeSlowly,
    notifyConsumerIdsChanged: config.notifyConsumerIdsChangedEnable,
  };
  const which = { clusterName: broker.cluster, groupName: config.groupName };
  return act(t("Change group"), () => ({
    fields: settings(config),
    commands: (values) => [["updateSubGroup", { ...which, ...values, ...kept }]],
  }));
}

export function deleteGroup({ broker, config: { groupName } }) {
  const describe = () => ({
    warning: t("The group's offsets, retries and dead letters are deleted with it. This cannot be undone."),
    toType: groupName,
    commands: () => [["deleteSubGroup", { clusterName: broker.cluster, groupName, removeOffset: true }]],
    after: () => go("groups"),
  });
  return act(t("Delete group"), describe, "danger");
}

export function resetOffsets(group, topics) {
  return act(t("Reset offsets"), () => ({
    warning: t("The group goes on at this time. It gets later messages again, and skips earlier ones."),
    fields: [
      choice("topic", t("Topic"), topics),
      timeField("at", t("Time"), { required: true, value: time(Date.now() - HOUR_MS) }),
    ],
    commands: ({ topic, at }) => [["resetOffsetByTime", { group, topic, timestamp: at && Date.parse(at) }]],
  }));
}

export function skipBacklog(group, topics) {
  return act(t("Skip to the end"), () => ({
    warning: t("The group skips all messages of this topic that it has not consumed yet."),
    fields: choice("topic", t("Topic"), topics),
    commands: ({ topic }) => [["skipAccumulatedMessage", { group, topic }]],
  }));
}
