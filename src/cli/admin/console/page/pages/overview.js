// Whether all is well: what `doctor` finds, the traffic, and each broker group with its members.

import { attempt } from "../api.js";
import { h } from "../dom.js";
import { act } from "../parts/act.js";
import { chart } from "../parts/chart.js";
import { consumerFindings } from "../parts/consumer-findings.js";
import { badge, card, choice, facts, figures, link } from "../parts/small.js";
import { elections, lag, latency, loadTimeline, SAMPLE_MS, throughput } from "../parts/timeline.js";
import { language, memberName, NONE, number, sum, t, timeOfDay } from "../words.js";

const SPAN_MS = 30 * 60_000;
/** `doctor` looks at every topic, so it runs less often than `status`. */
const DOCTOR_EVERY_MS = 15_000;
const FINDINGS = { language: language.slice(0, 2) };
const SEVERITIES = { error: ["bad", t("Error")], warning: ["warn", t("Warning")], info: ["plain", t("Note")] };
const ROLES = {
  Leader: ["accent", t("Leader")],
  Follower: ["plain", t("Follower")],
  Candidate: ["warn", t("Candidate")],
  Recovering: ["warn", t("Recovering")],
  Learner: ["warn", t("Learner")],
  Joining: ["warn", t("Joining")],
  Removed: ["plain", t("Removed")],
  Fenced: ["warn", t("Fenced")],
  Silent: ["bad", t("No answer")],
};

export default function overview() {
  const [rates, commits] = [chart(t("Messages per second")), chart(t("Commit latency, ms"))];
  /** By broker group: its last `leader`, and the `change` that this page saw. */
  const seen = new Map();
  let consumers = [];
  let timeline = { parts: [], askedMs: 0 };
  const renewTimeline = async () => {
    if (Date.now() - timeline.askedMs < SAMPLE_MS / 2) return;
    // If name servers are silent, the findings say so.
    [timeline, consumers] = await Promise.all([
      loadTimeline(SPAN_MS).catch(() => timeline),
      consumerFindings().catch(() => consumers),
    ]);
    timeline.askedMs = Date.now();
  };
  let closer = { findings: [], askedMs: 0 };
  const renewCloser = async () => {
    if (Date.now() - closer.askedMs < DOCTOR_EVERY_MS) return;
    closer.askedMs = Date.now();
    const { answer } = await attempt("doctor", FINDINGS).catch(() => ({}));
    closer = { findings: answer?.findings.filter((finding) => finding.doctorOnly) ?? [], askedMs: Date.now() };
  };
  return {
    title: t("Overview"),
    everyMs: 1000,
    async load() {
      renewCloser();
      const [status, raft] = await Promise.all([attempt("status", FINDINGS), attempt("raftStatus"), renewTimeline()]);
      if (!status.answer) throw new Error(status.failure);
      for (const group of status.answer.groups) noteLeader(seen, group);
      return { ...status.answer, answers: raft.answer ?? [] };
    },
    view(status) {
      const [{ groups, answers }, { parts }] = [status, timeline];
      const marks = elections(parts).map((election) => election.atMs);
      return [
        verdict([...status.findings, ...closer.findings, ...consumers]),
        figures(
          [t("In per second"), sum(groups, (group) => group.inTps)],
          [t("Out per second"), sum(groups, (group) => group.outTps)],
          [t("Consumer lag"), lag(parts)[0].points.at(-1)?.[1]],
          [t("Members that answer"), `${sum(groups, (it) => it.membersAnswered)} / ${sum(groups, (it) => it.members)}`],
        ),
        h(
          "div.stack",
          groups.map((group) => brokerGroup(group, answers, seen.get(group.brokerName)?.change)),
        ),
        h("div.columns", rates(throughput(parts), marks), commits(latency(parts), marks)),
      ];
    },
  };
}

function noteLeader(seen, { brokerName, leader }) {
  const before = seen.get(brokerName)?.leader;
  if (!leader || leader === before) return;
  const change = before && t("{0} took over from {1} at {2}", leader, before, timeOfDay(Date.now()));
  seen.set(brokerName, { leader, change });
}

function verdict(findings) {
  const [errors, warnings] = ["error", "warning"].map((kind) => findings.filter((it) => it.severity === kind).length);
  const well = errors + warnings === 0;
  const finding = ({ severity, where, what, todo, message }) =>
    h(
      "li",
      badge(...SEVERITIES[severity]),
      h(
        "div",
        h("b", where),
        `: ${what} `,
        message && link("message", message, t("Show the message")),
        h("p.quiet", todo),
      ),
    );
  return h(
    "section.card.verdict",
    { class: well ? "good" : errors > 0 ? "bad" : "warn" },
    h("h2", { "aria-live": "polite" }, well ? t("All is well") : t("Errors: {0}, warnings: {1}", errors, warnings)),
    h("ul", findings.map(finding)),
  );
}

/** Those that answered, and those of whom only the others speak. */
function membersOf(group, answers) {
  const own = answers.filter(({ status }) => status.brokerName === group.brokerName);
  const members = new Map(own.map(({ address, lag, status }) => [status.member, { ...status, address, lag }]));
  const leader = own.find(({ member }) => member === group.leader);
  for (const { member, clientAddr } of (leader ? [leader] : own).flatMap(({ status }) => status.peers)) {
    if (!members.has(member)) members.set(member, { member, address: clientAddr, role: "Silent" });
  }
  return [...members.values()].sort((a, b) => a.member - b.member);
}

function brokerGroup(group, answers, change) {
  const members = membersOf(group, answers);
  const used = group.diskUsedPercent;
  const gauge = h("meter", { value: used, max: 100, low: 75, high: 90, optimum: 0, "aria-label": t("Fullest disk") });
  const summary = facts([
    [t("In / out per second"), `${number(group.inTps)} / ${number(group.outTps)}`],
    [t("Clients"), number(group.clients)],
    [t("Fullest disk"), used === null ? NONE : [`${Math.round(used)} % `, gauge]],
  ]);
  const hasLeader = members.some(({ role }) => role === "Leader");
  const news = hasLeader ? change && badge("accent", change) : badge("bad", t("No leader"));
  const beside = [h("span", { role: "status" }, news), handOver(group.brokerName, members)];
  return card(group.brokerName, h("div.members", members.map(memberTile), summary), beside);
}

function memberTile({ member, role, address, term, lag }) {
  const [tone, label] = ROLES[role] ?? ["plain", role];
  return h(
    `div.member.${tone}`,
    h("header", h("h3", memberName(member)), badge(tone, label)),
    address && role !== "Silent" ? link("broker", { address }, h("code", address)) : h("code", address ?? NONE),
    h("p.quiet", t("Term {0} · entries behind: {1}", number(term), number(lag))),
  );
}

function handOver(brokerName, members) {
  const followers = members.filter(({ role }) => role === "Follower").map(({ member }) => memberName(member));
  const describe = () => ({
    fields: choice("member", t("New leader"), [["", t("The most advanced member")], ...followers]),
    commands: ({ member }) => [["transferLeader", { brokerName, member }]],
  });
  return followers.length > 0 && act(t("Hand over leadership"), describe);
}
