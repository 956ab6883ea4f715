// What an operator does with the queues of AMQP, and with the sessions and retained messages of MQTT.

import { act } from "../parts/act.js";
import { choice, field } from "../parts/small.js";
import { t } from "../words.js";

function remove(title, command, flags, more) {
  const describe = () => ({
    warning: t("The messages are lost. This cannot be undone."),
    commands: (values) => [[command, { ...flags, ...values }]],
    ...more(),
  });
  return act(title, describe, "danger");
}

export function queueActs({ protocol, brokerName, virtualHost, name }) {
  if (protocol !== "amqp") return [];
  const [flags, more] = [{ brokerName, virtualHost, queue: name }, () => ({ toType: name })];
  return [remove(t("Purge queue"), "purgeQueue", flags, more), remove(t("Delete queue"), "deleteQueue", flags, more)];
}

export function deleteSession({ protocol, brokerName, name }) {
  if (protocol !== "mqtt") return [];
  return remove(t("Delete session"), "deleteSession", { brokerName, clientId: name }, () => ({ toType: name }));
}

export function deleteRetained(brokerNames) {
  const more = () => ({
    fields: [
      field("filter", t("MQTT topic or filter"), { required: true, placeholder: "home/+/temperature" }),
      choice("brokerName", t("Broker group"), brokerNames),
    ],
  });
  return brokerNames.length > 0 && remove(t("Delete retained messages"), "deleteRetained", {}, more);
}
