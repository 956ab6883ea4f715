// What operators have changed, here or with any other tool.

import { lacksClusterRight, listed } from "../api.js";
import { h } from "../dom.js";
import { empty } from "../parts/small.js";
import { moment, prose, table, text } from "../parts/table.js";
import { NONE, t } from "../words.js";

export default function audit() {
  const above = (first, second) => [h("p", first || NONE), h("p.quiet", second)];
  const list = table(t("The last 100 changes of each broker group"), [
    moment(t("Time"), (row) => row.timestamp),
    text(
      t("User"),
      (row) => `${row.user} ${row.address}`,
      (_, row) => above(row.user, row.address),
    ),
    text(t("Broker group"), (row) => row.brokerName),
    prose(
      t("Resource"),
      (row) => `${row.resource} ${row.request}`,
      (_, row) => above(row.resource, row.request),
    ),
    prose(t("Before → after"), difference, (change) => h("code.change", change)),
  ]);
  const view = ({ rows }) => (rows ? list(rows) : empty(t("The audit log needs the right List on the cluster.")));
  return { title: t("Audit log"), everyMs: 10_000, load, view };
}

const load = () => listed("auditLog").catch((error) => (lacksClusterRight(error) ? {} : Promise.reject(error)));

/** Of settings in JSON those that changed; of anything else both texts. */
function difference({ before, after }) {
  const [old, now] = [settings(before), settings(after)];
  const arrow = (from, to) => `${from || NONE} → ${to || NONE}`;
  if (!old || !now) return before || after ? arrow(before, after) : NONE;
  const changes = Object.keys({ ...old, ...now }).flatMap((key) => {
    // Records hold no password. The broker says in words what has happened to it.
    if (key === "password") return `${key}: ${now[key]}`;
    const [from, to] = [JSON.stringify(old[key]), JSON.stringify(now[key])];
    return from === to ? [] : `${key}: ${arrow(from, to)}`;
  });
  return changes.join(", ") || t("Unchanged");
}

function settings(text) {
  try {
    return text.startsWith("{") && JSON.parse(text);
  } catch {
    // Brokers shorten long records.
    return null;
  }
}
