// Warnings about consumer groups. `doctor` judges the brokers, which can be well while orders pile up.

import { DEAD_LETTER_PREFIX } from "../acts/dead-letters.js";
import { attempt, brokerTable } from "../api.js";
import { loadGroups } from "../pages/groups.js";
import { number, sum, t } from "../words.js";
import { groupLink } from "./small.js";

/** Each group takes a request of its own. */
const GROUPS_MAX = 10;
/** Consumers commit every few seconds, so a lag of less work than this is usual. */
const USUAL_LAG_S = 30;
/** A lag is compared with the one this many samples ago, which is two minutes. */
const SAMPLES = 4;

const warning = (name, what, todo) => ({ severity: "warning", where: groupLink(name), what, todo });

async function deadLetters({ name, dead }) {
  const { answer } = await attempt("topicStatus", { topic: DEAD_LETTER_PREFIX + name });
  const kept = answer ? sum(answer.queues, (queue) => queue.maxOffset - queue.minOffset) : dead;
  return (
    kept > 0 &&
    warning(
      name,
      t("dead letters: {0}", number(kept)),
      t("Fix the consumer and resend them. They count until they expire or their topic is deleted."),
    )
  );
}

async function growingLag({ name, lag }) {
  const { parts } = await brokerTable("GROUP_TIMELINE", name);
  const before = sum(parts, ({ rows }) => rows.at(-SAMPLES)?.[1]);
  return (
    lag > before &&
    warning(
      name,
      t("the lag has grown from {0} to {1}", number(before), number(lag)),
      t("Start more consumers, or find out what slows them."),
    )
  );
}

export async function consumerFindings() {
  const groups = (await loadGroups()).rows.filter((row) => !row.isInternal);
  const worst = (value) =>
    groups
      .filter((row) => value(row) > 0)
      .sort((a, b) => value(b) - value(a))
      .slice(0, GROUPS_MAX);
  const asked = [
    ...worst((row) => row.dead).map(deadLetters),
    ...worst((row) => row.lag - USUAL_LAG_S * row.rate).map(growingLag),
  ];
  return (await Promise.all(asked)).filter(Boolean);
}
