// What an operator does with users and their rights.

import { act } from "../parts/act.js";
import { choice, field } from "../parts/small.js";
import { t } from "../words.js";

export const TYPES = new Map([
  ["Normal", t("Normal user")],
  ["Super", t("Super user")],
]);
export const STATES = new Map([
  ["enable", t("Enabled")],
  ["disable", t("Disabled")],
]);
export const DECISIONS = new Map([
  ["Allow", t("Allow")],
  ["Deny", t("Deny")],
]);

const password = (label, required) =>
  field("password", label, { type: "password", autocomplete: "new-password", required });

export function createUser(clusters) {
  const describe = () => ({
    fields: [
      field("username", t("Name"), { required: true }),
      password(t("Password"), true),
      choice("userType", t("Type"), [...TYPES]),
      choice("clusterName", t("Cluster"), clusters),
    ],
    commands: (values) => [["createUser", values]],
  });
  return act(t("Create user"), describe, "primary");
}

export function changeUser({ clusterName, username, userType, userStatus }) {
  return act(t("Change user"), () => ({
    fields: [
      choice("userType", t("Type"), [...TYPES], userType),
      choice("userStatus", t("State"), [...STATES], userStatus),
      password(t("New password, if any"), false),
    ],
    commands: (values) => [["updateUser", { clusterName, username, ...values }]],
  }));
}

export function deleteUser({ clusterName, username }) {
  const describe = () => ({
    warning: t("The user's rights are deleted with it, and its clients are refused. This cannot be undone."),
    toType: username,
    commands: () => [["deleteUser", { clusterName, username }]],
  });
  return act(t("Delete user"), describe, "danger");
}

export function setRight({ clusterName, username }) {
  return act(t("Set a right"), () => ({
    fields: [
      field("resources", t("Resource"), { required: true, placeholder: "Topic:Orders,Group:shop*" }),
      field("actions", t("Actions"), { required: true, placeholder: "Pub,Sub,Get" }),
      choice("decision", t("Decision"), [...DECISIONS]),
      field("sourceIp", t("From addresses"), { placeholder: t("Everywhere") }),
    ],
    commands: (values) => [["updateAcl", { clusterName, subject: `User:${username}`, ...values }]],
  }));
}

export function removeRight({ clusterName, subject, resource }) {
  const describe = () => ({
    warning: t("The rule of {0} for {1} ends at once.", subject, resource),
    commands: () => [["deleteAcl", { clusterName, subject, resources: resource }]],
  });
  return act(t("Remove"), describe, "danger");
}
