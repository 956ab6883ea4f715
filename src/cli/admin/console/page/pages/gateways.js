// The clients and queues of MQTT and AMQP.

import { deleteRetained, deleteSession, queueActs } from "../acts/gateways.js";
import { brokerTable } from "../api.js";
import { buttons, count, prose, table, text } from "../parts/table.js";
import { t } from "../words.js";

export default function gateways() {
  const protocol = text(t("Protocol"), (row) => row.protocol.toUpperCase());
  const messages = [count(t("Waiting"), (row) => row.waiting), count(t("Unacknowledged"), (row) => row.inFlight)];
  const queues = table(t("Queues and shared subscriptions"), [
    prose(t("Queue"), (row) => row.name),
    protocol,
    text(t("Virtual host"), (row) => row.virtualHost),
    count(t("Consumers"), (row) => row.consumers),
    ...messages,
    buttons(queueActs),
  ]);
  const clients = table(t("Sessions and connections"), [
    prose(t("Client"), (row) => row.name),
    protocol,
    text(t("User"), (row) => row.user),
    text(t("Address"), (row) => row.address),
    count(t("Subscriptions"), (row) => row.subscriptions),
    ...messages,
    buttons(deleteSession),
  ]);
  const view = (data) => [queues(data.queues), clients(data.clients)];
  return { title: t("MQTT and AMQP"), everyMs: 5000, load, actions: (data) => deleteRetained(data.mqttGroups), view };
}

async function load() {
  const { parts, problems } = await brokerTable("GATEWAY_TABLE");
  const reports = parts.flatMap(({ broker, rows }) => rows.map((report) => ({ brokerName: broker.name, ...report })));
  const all = (list) =>
    reports.flatMap(({ brokerName, protocol, [list]: rows }) => rows.map((row) => ({ brokerName, protocol, ...row })));
  const mqttGroups = reports.filter((it) => it.protocol === "mqtt").map((it) => it.brokerName);
  return { queues: all("queues"), clients: all("clients"), mqttGroups, problems };
}
