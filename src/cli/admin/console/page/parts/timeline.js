// Puts the histories of members together. Each member takes its samples at moments of its own.

import { brokerTable } from "../api.js";
import { memberName, sum, t } from "../words.js";

export const SAMPLE_MS = 10_000;
const LAG_SAMPLE_MS = 30_000;
/** Six hours of samples. It also bounds the work when a member's clock is far off. */
const STEPS_MAX = 2160;

const total = (values) => sum(values, (value) => value);
const highest = (values) => Math.max(...values);

/** What members have told this tab, by address. So the past of one that dies stays on the screen. */
const told = new Map();

export async function loadTimeline(spanMs) {
  const beginMs = Date.now() - spanMs;
  const [{ parts, problems }, copies] = await Promise.all(
    ["TIMELINE", "LEADER_TIMELINE"].map((name) => brokerTable(name, beginMs, true)),
  );
  for (const { broker, rows } of parts) {
    const earlier = told.get(broker.address)?.rows.filter((row) => row.atMs < (rows[0]?.atMs ?? Infinity)) ?? [];
    told.set(broker.address, { broker, rows: [...earlier, ...rows].slice(-STEPS_MAX) });
  }
  const within = ({ broker, rows }) => ({ broker, rows: rows.filter((row) => row.atMs >= beginMs) });
  const own = [...told.values()].map(within);
  return { parts: [...own, ...ofFormerLeaders(own, copies.parts)], problems };
}

/** Followers copy their leader's samples. Those that no member has told as its own count as one more member. */
function ofFormerLeaders(own, copies) {
  const parts = byBrokerGroup(copies).map(([name, members]) => {
    const rows = new Map(members.flatMap((part) => part.rows).map((row) => [row.atMs, row]));
    const known = own.filter((part) => part.broker.name === name).flatMap((part) => part.rows);
    for (const row of known) if (row.isLeader) rows.delete(row.atMs);
    return { broker: { name }, rows: [...rows.values()].sort((a, b) => a.atMs - b.atMs) };
  });
  return parts.filter((part) => part.rows.length > 0);
}

/** One line from many: at each step, `join` gets the value that each line had last, unless that is too old. */
function joined(lines, join, stepMs) {
  const known = lines.filter((line) => line.length > 0);
  const beginMs = Math.min(...known.map((line) => line[0][0]));
  const endMs = Math.max(...known.map((line) => line.at(-1)[0]));
  const [left, points] = [known.map((line) => [...line]), []];
  for (let ms = endMs; ms >= beginMs && points.length < STEPS_MAX; ms -= stepMs) {
    const values = left.flatMap((line) => {
      while (line.at(-1)?.[0] > ms) line.pop();
      return line.at(-1)?.[0] > ms - 1.5 * stepMs ? (line.at(-1)[1] ?? []) : [];
    });
    points.push([ms, values.length > 0 ? join(values) : null]);
  }
  return points.reverse();
}

const byBrokerGroup = (parts) => [...Map.groupBy(parts, (part) => part.broker.name)];

const ofMembers = (parts, value, join) =>
  joined(
    parts.map(({ rows }) => rows.map((row) => [row.atMs, value(row)])),
    join,
    SAMPLE_MS,
  );

/** All members of a broker group know the same lag, so each group counts once, and only a whole sum is shown. */
function lagLine(parts, point, stepMs) {
  const ofGroup = ([, members]) =>
    joined(
      members.map(({ rows }) => rows.map(point)),
      highest,
      stepMs,
    );
  const lines = byBrokerGroup(parts)
    .map(ofGroup)
    .filter((line) => line.length > 0);
  return joined(lines, (values) => (values.length === lines.length ? total(values) : null), stepMs);
}

/** Without the samples of a leader the sum is unknown. Those of its followers alone would show a time of no traffic. */
function rate(parts, key) {
  const lines = parts.map(({ broker, rows }) => rows.map((row) => [row.atMs, { ...row, group: broker.name }]));
  const hasLeader = (rows) => rows.some((row) => row.isLeader || !row.leader);
  const split = (rows, field) => [...Map.groupBy(rows, (row) => row[field]).values()];
  const isWhole = (rows) => parts.length === 1 || split(rows, "group").every(hasLeader);
  // A dead leader's last sample and its successor's first cover different times. Their sum would be a false peak.
  const ofGroup = (rows) => highest(split(rows, "term").map((same) => sum(same, (row) => row[key])));
  return joined(lines, (rows) => (isWhole(rows) ? sum(split(rows, "group"), ofGroup) : null), SAMPLE_MS);
}

export const throughput = (parts) => [
  { label: t("In"), points: rate(parts, "inTps") },
  { label: t("Out"), points: rate(parts, "outTps") },
];

export const latency = (parts) => [
  { label: "p99 ≤", points: ofMembers(parts, (row) => row.commitP99Us && row.commitP99Us / 1000, highest) },
];

export const lag = (parts) => [{ label: t("Lag"), points: lagLine(parts, (row) => [row.atMs, row.lag], SAMPLE_MS) }];

export const lagOfGroup = (parts) => lagLine(parts, (row) => row, LAG_SAMPLE_MS);

/** The terms that began within these samples, each with the time at which a member first noted its leader. */
export function elections(parts) {
  return byBrokerGroup(parts).flatMap(([group, members]) => {
    const rows = members.flatMap((member) => member.rows).filter((row) => row.leader);
    const terms = Map.groupBy(
      rows.sort((a, b) => a.atMs - b.atMs),
      (row) => row.term,
    );
    return [...terms.values()].slice(1).map(([first]) => ({ ...first, group, leader: memberName(first.leader) }));
  });
}
