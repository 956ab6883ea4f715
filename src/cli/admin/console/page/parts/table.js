// A table to search, sort and turn the pages of. Only one page of it is in the document, so its length hardly matters.

import { h, update } from "../dom.js";
import { NONE, number, t, time } from "../words.js";
import { button, card, empty } from "./small.js";

const PAGE_ROWS = 50;
const COLLATOR = new Intl.Collator("en", { numeric: true });

// Kinds of columns. `value` is what a row is sorted by, and in texts searched by; `show` gets it and the row.
export const text = (label, value, show = (it) => it || NONE) => ({ kind: "text", label, value, show });
export const prose = (...parts) => ({ ...text(...parts), kind: "prose" });
export const count = (label, value, show = number) => ({ kind: "count", label, value, show });
export const moment = (label, value) => ({ kind: "moment", label, value, show: time });
export const buttons = (show) => ({ kind: "buttons", value: (row) => row, show });

const isText = (column) => column.kind === "text" || column.kind === "prose";

/** Makes a table, which remembers how it is looked at. The result draws it, for rows and what stands above them. */
export function table(title, columns, { sortBy = 0, hasSearch = true, none = t("There are none.") } = {}) {
  const state = { search: "", page: 0, sortBy, isDescending: !isText(columns[sortBy]) };
  return (rows, beside) => {
    const found = sorted(matching(rows, columns, state.search), columns[state.sortBy], state.isDescending);
    state.page = Math.max(0, Math.min(state.page, Math.ceil(found.length / PAGE_ROWS) - 1));
    const visible = found.slice(state.page * PAGE_ROWS, (state.page + 1) * PAGE_ROWS);
    const line = (row) =>
      h(
        "tr",
        columns.map(({ kind, value, show }) => h(`td.${kind}`, show(value(row), row))),
      );
    const head = h(
      "thead",
      h(
        "tr",
        columns.map((column, at) => heading(column, at, state)),
      ),
    );
    const content = [
      h("div.scroll", h("table", head, h("tbody", visible.map(line)))),
      found.length === 0 && empty(rows.length > 0 ? t("Nothing matches the search.") : none),
      found.length > PAGE_ROWS && pager(state, found.length),
    ];
    return card(title, content, [h("div.actions", beside), hasSearch && searchBox(state)]);
  };
}

function matching(rows, columns, search) {
  const [wanted, texts] = [search.trim().toLowerCase(), columns.filter(isText)];
  return wanted ? rows.filter((row) => texts.some(({ value }) => value(row)?.toLowerCase().includes(wanted))) : rows;
}

function sorted(rows, column, isDescending) {
  const compare = isText(column) ? COLLATOR.compare : (a, b) => a - b;
  const sign = isDescending ? -1 : 1;
  return rows.toSorted((a, b) => sign * compare(column.value(a) ?? "", column.value(b) ?? ""));
}

function heading(column, at, state) {
  if (!column.label) return h("td");
  const isSorted = state.sortBy === at;
  const sort = () =>
    update(state, { sortBy: at, page: 0, isDescending: isSorted ? !state.isDescending : !isText(column) });
  const order = isSorted && (state.isDescending ? "descending" : "ascending");
  return h(`th.${column.kind}`, { scope: "col", "aria-sort": order }, button(column.label, sort));
}

function searchBox(state) {
  const oninput = (event) => update(state, { search: event.target.value, page: 0 });
  return h("input", {
    type: "search",
    value: state.search,
    placeholder: t("Search"),
    "aria-label": t("Search"),
    oninput,
  });
}

function pager(state, total) {
  const [first, end] = [state.page * PAGE_ROWS, Math.min((state.page + 1) * PAGE_ROWS, total)];
  return h(
    "footer.actions",
    h("span.quiet", t("{0} to {1} of {2}", number(first + 1), number(end), number(total))),
    button(t("Previous"), () => update(state, { page: state.page - 1 }), { disabled: first === 0 }),
    button(t("Next"), () => update(state, { page: state.page + 1 }), { disabled: end === total }),
  );
}

/** As `table`, for rows of which those with `isInternal` are shown only on request. */
export function tableWithInternal(title, columns) {
  const [draw, state] = [table(title, columns), { showsAll: false }];
  const onchange = (event) => update(state, { showsAll: event.target.checked });
  return (rows) =>
    draw(
      rows.filter((row) => state.showsAll || !row.isInternal),
      h("label.check", h("input", { type: "checkbox", onchange }), t("Show internal")),
    );
}
