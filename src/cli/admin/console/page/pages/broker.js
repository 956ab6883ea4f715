// One broker: what its group holds, and its settings in force.

import { brokerTable, command } from "../api.js";
import { count, prose, table, text } from "../parts/table.js";
import { t } from "../words.js";

export default function broker({ address = "" }) {
  const kinds = {
    AmqpQueues: t("Messages in queues of AMQP"),
    Delayed: t("Delayed messages and retries"),
    KeptTopics: t("Messages that outlive the log"),
    Transactions: t("Transactions without an outcome"),
    Timers: t("Messages with a delivery time"),
    Popped: t("Popped messages"),
    Backlogs: t("Unconsumed messages"),
    LogicalQueues: t("Queues of static topics"),
    MqttState: t("Sessions and retained messages of MQTT"),
    Unarchived: t("Segments that wait for the archive"),
  };
  const inventory = table(t("Inventory"), [
    text(t("Name"), ([kind]) => kinds[kind] ?? kind),
    count(t("Count"), ([, size]) => size || undefined),
    text(t("Blocks retention"), ([, , pins]) => (pins ? "✓" : "")),
  ]);
  const list = table(t("Settings"), [text(t("Name"), ([key]) => key), prose(t("Value"), ([, value]) => value)]);
  return {
    title: address,
    section: "overview",
    load: () => load(address),
    view: ({ held, settings }) => [inventory(held), list(Object.entries(settings))],
  };
}

async function load(address) {
  const settings = (await command("getBrokerConfig", { brokerAddr: address }))[address];
  const { parts } = await brokerTable("INVENTORY_TABLE");
  const own = parts.filter((part) => part.broker.name === settings.brokerName);
  const held = own.flatMap((part) => part.rows).filter(([, size, pins]) => size > 0 || pins);
  return { held, settings, problems: own.flatMap((part) => part.problem ?? []) };
}
