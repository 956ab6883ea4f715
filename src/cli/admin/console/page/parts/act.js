// Asks before a change, and shows the command of `raftmq admin` that makes it.
//
// Invariant: the command that is shown and the command that is run are made from the same values.

import { command, given, session } from "../api.js";
import { h, refresh, submitted } from "../dom.js";
import { t } from "../words.js";
import { button, field, problem } from "./small.js";

/**
 * A button that opens the dialog of an act. `describe` returns:
 * - `commands(values)`: pairs of a command's name and its flags, for the values of the form;
 * - `fields`, a `warning`, and a name `toType` as a confirmation, if it has any;
 * - `run(commands, tell, isOpen)`, if they are not simply run in turn; it returns what is told in the end;
 * - `after()`, if the page cannot stay.
 */
export function act(title, describe, tone) {
  return !session.isReadOnly && button(title, () => ask({ title, ...describe() }), { class: tone });
}

function ask({ title, commands, fields, warning, toType, run = runInTurn, after = refresh }) {
  const [preview, outcome] = [h("pre"), h("div", { role: "status" })];
  const confirm = h("button.primary", { class: warning && "danger" }, title);
  const close = button(t("Cancel"), () => dialog.close());
  const inputs = h("fieldset", fields, toType && field("typed", t("Type {0} to confirm", toType)));
  const oninput = () => {
    const { typed, ...values } = Object.fromEntries(new FormData(form));
    preview.replaceChildren(...commands(values).map(commandLine));
    confirm.disabled = typed !== toType;
  };
  const setBusy = (isBusy) => {
    inputs.disabled = isBusy;
    confirm.disabled = isBusy;
  };
  const tell = (news) => outcome.replaceChildren(h("p.notice.good", news));
  const onsubmit = submitted(async ({ typed, ...values }) => {
    setBusy(true);
    close.textContent = t("Close");
    try {
      tell(await run(commands(values), tell, () => dialog.open));
      confirm.remove();
      close.focus();
      after();
    } catch (error) {
      outcome.replaceChildren(problem(error.message));
      setBusy(false);
      oninput();
    }
    // Whoever closed it meanwhile has to learn the outcome.
    if (!dialog.open) show(dialog);
  });
  const form = h(
    "form.stack",
    { oninput, onsubmit },
    h("h2", title),
    warning && h("p.notice.warn", warning),
    inputs,
    h("div", h("p.quiet", t("The same on the command line")), preview),
    outcome,
    h("div.actions", close, confirm),
  );
  const dialog = h(
    "dialog",
    { "aria-label": title, onclick: (event) => event.target.closest("a") && dialog.close() },
    form,
  );
  dialog.addEventListener("close", () => dialog.open || dialog.remove());
  oninput();
  show(dialog);
}

function show(dialog) {
  document.body.append(dialog);
  dialog.showModal();
}

async function runInTurn(commands) {
  for (const [name, flags] of commands) await command(name, flags);
  return t("Done.");
}

/** For a POSIX shell. A password is left to the environment, and is not shown. */
function commandLine([name, { password, ...flags }]) {
  const quoted = (word) => (/^[\w%+,./:=@-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);
  const words = given(flags).map(([flag, value]) => `--${flag}=${quoted(value)}`);
  const program = `${password ? "RAFTMQ_NEW_PASSWORD=… " : ""}raftmq admin`;
  const rest = [name, `-n ${quoted(session.nameServers)}`, ...words].map((word) => [" ", h("span.word", word)]);
  return h("div", program, rest);
}
