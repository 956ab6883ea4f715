// Each broker group's archive and master key, as its leader sees them.

import { attempt } from "../api.js";
import { h } from "../dom.js";
import { card, empty, facts, problem } from "../parts/small.js";
import { bytes, NONE, t, time } from "../words.js";

export default function archive() {
  return { title: t("Archive"), everyMs: 5000, load, view: ({ groups }) => groups.map(brokerGroup) };
}

async function load() {
  const { answer, failure } = await attempt("raftStatus");
  if (!answer) throw new Error(failure);
  const ofGroup = async (name) => {
    const leader = answer.find(({ status }) => status.brokerName === name && status.role === "Leader");
    if (!leader) return { name, failure: t("No leader") };
    const asked = await attempt("brokerStatus", { brokerAddr: leader.address });
    return { name, said: asked.answer?.[leader.address], failure: asked.failure };
  };
  const names = [...new Set(answer.map(({ status }) => status.brokerName))].sort();
  return { groups: await Promise.all(names.map(ofGroup)) };
}

function brokerGroup({ name, said, failure }) {
  if (!said) return card(name, problem(failure));
  const key = [t("Key in use"), said.encryptionKey && `${said.encryptionKey}, ${said.encryptionCipher}`];
  if (!said.archiveIntervalMs) return card(name, [empty(t("Its leader has no archive.")), facts([key])]);
  const troubles = [said.archiveDamage, said.archiveFailure, said.archiveReadFailure].filter(Boolean);
  const summary = facts([
    [t("Last restore point"), time(Number(said.archiveLastStoredMs))],
    [t("Last read"), t("{0} s ago", said.archiveUnseenSeconds ?? NONE)],
    [t("Last complete check"), time(Number(said.archiveScrubbedMs))],
    [t("Only in the archive"), bytes(Number(said.tieredBytes ?? 0))],
    key,
    [t("Newest runs"), said.archiveRuns?.split(",").map((run) => h("div", h("code", run)))],
  ]);
  return card(name, [...troubles.map(problem), summary]);
}
