// The small parts of which pages are made.

import { address, h } from "../dom.js";
import { NONE, number, t } from "../words.js";

export const button = (label, onclick, attributes) => h("button", { type: "button", onclick, ...attributes }, label);
export const link = (page, query, text) => h("a", { href: address(page, query) }, text);
export const topicLink = (name) => link("topic", { name }, name);
export const groupLink = (name) => link("group", { name }, name);
export const empty = (text) => h("p.empty", text);
export const problem = (text) => h("p.notice.bad", { role: "alert" }, text);

/** The tones are `good`, `warn`, `bad`, `accent` and `plain`. */
export const badge = (tone, text) => h(`span.badge.${tone}`, text);

export const card = (title, content, beside) =>
  h("section.card", { "aria-label": title }, h("header", h("h2", title), beside), content);

/** Large figures, from pairs of label and value. */
export const figures = (...pairs) =>
  h(
    "dl.figures",
    pairs.map(([label, value]) =>
      h("div.card", h("dt", label), h("dd", typeof value === "string" ? value : number(value))),
    ),
  );

/** A list of pairs of label and value. */
export const facts = (pairs) =>
  h(
    "dl.facts",
    pairs.map(([label, value]) => [h("dt", label), h("dd", value ?? NONE)]),
  );

/** Buttons of which one is pressed, from pairs of value and label. */
export const switcher = (options, current, choose) =>
  h(
    "div.switcher",
    options.map(([value, label]) => button(label, () => choose(value), { "aria-pressed": String(value === current) })),
  );

export const field = (name, label, attributes) =>
  h("label", label, h("input", { name, autocomplete: "off", spellcheck: "false", ...attributes }));

export const countField = (name, label, value, min = 0) =>
  field(name, label, { type: "number", min, value, required: true });

export const timeField = (name, label, attributes) =>
  field(name, label, { type: "datetime-local", step: 1, ...attributes });

/** A choice among values, or among pairs of value and label. A current value that is none of them is offered too. */
export function choice(name, label, options, current) {
  const pairs = options.map((option) => (Array.isArray(option) ? option : [option, option]));
  if (current !== undefined && !pairs.some(([value]) => value === current)) pairs.push([current, current]);
  const option = ([value, text]) => h("option", { value: String(value), selected: value === current }, text);
  return h("label", label, h("select", { name, "aria-label": label }, pairs.map(option)));
}

export const yesOrNo = (name, label, current) =>
  choice(
    name,
    label,
    [
      [true, t("Yes")],
      [false, t("No")],
    ],
    current,
  );
