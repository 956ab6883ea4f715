// Calls the console's server. The token of the session is kept for this tab alone.

import { t } from "./words.js";

/** Longer than the server takes for any call. */
const PATIENCE_MS = 70_000;

/** `user`, `isReadOnly` and `nameServers`, while `isOpen`. */
export const session = { isOpen: false };

export const needsSignIn = (error) => error.status === 401;

export async function call(name, body = null) {
  const headers = { "Content-Type": "application/json", Authorization: `Bearer ${sessionStorage.token}` };
  const request = { method: "POST", headers, body: JSON.stringify(body), signal: AbortSignal.timeout(PATIENCE_MS) };
  const response = await fetch(`api/${name}`, request).catch(() => {
    throw new Error(t("The console does not answer."));
  });
  const answer = await response.json();
  if (response.ok) return answer;
  const error = Object.assign(new Error(answer.error), { status: response.status });
  if (needsSignIn(error)) session.isOpen = false;
  throw error;
}

/** Goes on with this tab's session, or opens one without a user if the cluster has no accounts. */
export async function resume() {
  try {
    await describeSession();
  } catch (error) {
    if (!needsSignIn(error)) throw error;
    await signIn(null);
  }
}

export async function signIn(credentials) {
  sessionStorage.token = (await call("sign-in", credentials)).token;
  await describeSession();
}

export async function signOut() {
  try {
    await call("sign-out");
  } finally {
    sessionStorage.clear();
    location.reload();
  }
}

async function describeSession() {
  Object.assign(session, await call("session"), { isOpen: true });
}

/** The flags that have a value, as pairs of texts. */
export const given = (flags) =>
  Object.entries(flags)
    .map(([flag, value]) => [flag, String(value ?? "")])
    .filter(([, value]) => value !== "");

/** Runs a command of `raftmq admin`, and returns its `answer` and its `failure`. It may have both. */
export const attempt = (name, flags = {}) => call("command", { name, flags: Object.fromEntries(given(flags)) });

/** The answer of a command that has to succeed. */
export async function command(name, flags) {
  const { answer, failure } = await attempt(name, flags);
  if (failure) throw new Error(failure);
  return answer;
}

/** A table that brokers keep: the `parts` of those that were asked, and the `problems` of those that gave none. */
export async function brokerTable(name, key = "", ofAllMembers = false) {
  const parts = await call("table", { name, key: String(key), ofAllMembers });
  return { parts, problems: parts.flatMap((part) => part.problem ?? []) };
}

export const clustersOf = (brokers) => [...new Set(brokers.map((broker) => broker.cluster))];

/** The `rows` that a command lists in all `clusters`, each with its `clusterName`. */
export async function listed(name, flags = {}) {
  const clusters = clustersOf(await call("brokers"));
  const ofCluster = async (clusterName) =>
    (await command(name, { clusterName, ...flags })).map((row) => ({ ...row, clusterName }));
  return { clusters, rows: (await Promise.all(clusters.map(ofCluster))).flat() };
}

/** Whether a broker has refused a command because the user lacks a right on the cluster. */
export const lacksClusterRight = (error) => error.message.includes("has no permission to access Cluster:");
