// Users and their rights.

import {
  changeUser,
  createUser,
  DECISIONS,
  deleteUser,
  removeRight,
  STATES,
  setRight,
  TYPES,
} from "../acts/accounts.js";
import { lacksClusterRight, listed, session } from "../api.js";
import { badge, empty } from "../parts/small.js";
import { buttons, table, text } from "../parts/table.js";
import { t } from "../words.js";

export default function accounts() {
  const state = (label, row) => badge(row.userStatus === "enable" ? "good" : "plain", label);
  const decision = (label, row) => badge(row.decision === "Allow" ? "good" : "bad", label);
  const userList = table(t("Users"), [
    text(t("Name"), (row) => row.username),
    text(t("Cluster"), (row) => row.clusterName),
    text(t("Type"), (row) => TYPES.get(row.userType)),
    text(t("State"), (row) => STATES.get(row.userStatus), state),
    buttons((user) => [setRight(user), changeUser(user), deleteUser(user)]),
  ]);
  const rightList = table(t("Rights"), [
    text(t("User"), (row) => row.subject),
    text(t("Cluster"), (row) => row.clusterName),
    text(t("Resource"), (row) => row.resource),
    text(t("Actions"), (row) => row.actions.join(", ")),
    text(t("From addresses"), (row) => row.sourceIps?.join(", ") || t("Everywhere")),
    text(t("Decision"), (row) => DECISIONS.get(row.decision), decision),
    buttons(removeRight),
  ]);
  return {
    title: t("Accounts"),
    everyMs: 10_000,
    load,
    actions: ({ clusters }) => createUser(clusters),
    view: ({ users, rights, isOwn }) => [
      isOwn && empty(t("Seeing other users needs the right List on the cluster.")),
      userList(users),
      rightList(rights),
    ],
  };
}

async function load() {
  const own = (error) => {
    if (!lacksClusterRight(error)) throw error;
    const { user } = session;
    return Promise.all([listed("getUser", { username: user }), listed("getAcl", { subject: `User:${user}` }), true]);
  };
  const [users, acls, isOwn] = await Promise.all([listed("listUser"), listed("listAcl")]).catch(own);
  const rules = ({ policies, ...whose }) =>
    policies.flatMap(({ entries }) => entries.map((entry) => ({ ...whose, ...entry })));
  return { clusters: users.clusters, users: users.rows, rights: acls.rows.flatMap(rules), isOwn };
}
