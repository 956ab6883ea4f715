// Who is connected, and from where.

import { brokerTable } from "../api.js";
import { groupLink } from "../parts/small.js";
import { prose, tableWithInternal, text } from "../parts/table.js";
import { t } from "../words.js";

const KINDS = { consumer: t("Consumer"), producer: t("Producer") };

export default function clients() {
  const group = (name, row) => (row.kind === "consumer" ? groupLink(name) : name);
  const list = tableWithInternal(t("Connected clients"), [
    prose(t("Client"), (row) => row.id),
    text(t("Type"), (row) => KINDS[row.kind]),
    text(t("Group"), (row) => row.group, group),
    text(t("Address"), (row) => row.address),
    text(t("Language"), (row) => row.language),
    text(t("Version"), (row) => row.version),
  ]);
  return { title: t("Clients"), everyMs: 5000, load, view: ({ rows }) => list(rows) };
}

async function load() {
  const { parts, problems } = await brokerTable("CLIENT_TABLE");
  // A client has a connection to each broker group, and is listed once.
  const rows = new Map();
  for (const [id, kind, group, address, language, version] of parts.flatMap((part) => part.rows)) {
    rows.set(`${kind} ${group} ${id}`, {
      id,
      kind,
      group,
      address,
      language,
      version,
      isInternal: group === "CLIENT_INNER_PRODUCER",
    });
  }
  return { rows: [...rows.values()], problems };
}
