// All consumer groups, each summed over the broker groups.

import { DEAD_LETTER_PREFIX } from "../acts/dead-letters.js";
import { createGroup } from "../acts/groups.js";
import { brokerTable } from "../api.js";
import { badge, groupLink, link } from "../parts/small.js";
import { count, tableWithInternal, text } from "../parts/table.js";
import { number, t } from "../words.js";

const [ONLINE, OFFLINE] = [t("Online"), t("Offline")];

export default function groups() {
  const state = (label, row) => badge(row.members > 0 ? "good" : row.lag > 0 ? "warn" : "plain", label);
  const letters = (dead, { name }) => dead && link("messages", { topic: DEAD_LETTER_PREFIX + name }, number(dead));
  const list = tableWithInternal(t("All groups"), [
    text(t("Name"), (row) => row.name, groupLink),
    text(t("State"), (row) => (row.members > 0 ? ONLINE : OFFLINE), state),
    count(t("Consumers"), (row) => row.members),
    count(t("Lag"), (row) => row.lag),
    count(t("Out per second"), (row) => row.rate),
    count(t("Dead letters so far"), (row) => row.dead, letters),
  ]);
  return {
    title: t("Consumer groups"),
    everyMs: 5000,
    load: loadGroups,
    actions: createGroup,
    view: ({ rows }) => list(rows),
  };
}

export async function loadGroups() {
  const { parts, problems } = await brokerTable("GROUP_TABLE");
  const rows = new Map();
  for (const [name, isInternal, members, lag, rate, dead] of parts.flatMap((part) => part.rows)) {
    const row = rows.get(name) ?? { name, isInternal, members: 0, lag: 0, rate: 0, dead: 0 };
    // A consumer is connected to every broker group.
    row.members = Math.max(row.members, members);
    row.lag += lag;
    row.rate += rate;
    row.dead += dead;
    rows.set(name, row);
  }
  return { rows: [...rows.values()], brokers: parts.map((part) => part.broker), problems };
}
