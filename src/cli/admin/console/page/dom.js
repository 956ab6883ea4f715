// Builds elements, and brings those on the screen up to date.
//
// Invariant: a string becomes a text node or an attribute's value, never markup.

const SVG_TAGS = new Set(["svg", "path"]);
const HANDLERS = ["onclick", "oninput", "onchange", "onsubmit", "onpointermove", "onpointerleave"];

const isAbsent = (value) => value === undefined || value === null || value === false;

/** An element such as `h("a.quiet", { href }, "text")`. Attributes are optional; absent children are left out. */
export function h(selector, ...children) {
  const [tag, ...classes] = selector.split(".");
  const element = SVG_TAGS.has(tag)
    ? document.createElementNS("http://www.w3.org/2000/svg", tag)
    : document.createElement(tag);
  const attributes = children[0]?.constructor === Object ? children.shift() : {};
  for (const [name, value] of Object.entries(attributes)) {
    if (HANDLERS.includes(name)) element[name] = value;
    else if (!isAbsent(value)) element.setAttribute(name, value === true ? "" : value);
  }
  element.classList.add(...classes);
  element.append(...children.flat(Infinity).filter((child) => !isAbsent(child)));
  return element;
}

/** Changes `shown` until it equals `wanted`. Focus, selection and typed text stay, unless `data-key` differs. */
export function patch(shown, wanted) {
  if (shown.nodeName !== wanted.nodeName || shown.dataset?.key !== wanted.dataset?.key) {
    shown.replaceWith(wanted);
  } else if (shown instanceof Text) {
    if (shown.data !== wanted.data) shown.data = wanted.data;
  } else {
    patchAttributes(shown, wanted);
    const [before, after] = [[...shown.childNodes], [...wanted.childNodes]];
    for (const [at, child] of after.entries()) {
      if (before[at]) patch(before[at], child);
      else shown.append(child);
    }
    for (const child of before.slice(after.length)) child.remove();
  }
}

function patchAttributes(shown, wanted) {
  for (const name of shown.getAttributeNames()) {
    if (!wanted.hasAttribute(name)) shown.removeAttribute(name);
  }
  for (const { name, value } of wanted.attributes) {
    if (shown.getAttribute(name) !== value) shown.setAttribute(name, value);
  }
  for (const name of HANDLERS) shown[name] = wanted[name];
}

/** Changes what a part of the page remembers, and has the page drawn again. */
export function update(state, changes) {
  Object.assign(state, changes);
  dispatchEvent(new Event("redraw"));
}

/** Has the page ask for its data now. */
export const refresh = () => dispatchEvent(new Event("refresh"));

/** The address of a page. Names go into its query, so none can lead elsewhere. */
export const address = (page, query) => `#${page}${query ? `?${new URLSearchParams(query)}` : ""}`;

export const go = (page, query) => location.assign(address(page, query));

/** A handler that gives the values of its form to `use`. */
export const submitted = (use) => (event) => {
  event.preventDefault();
  use(Object.fromEntries(new FormData(event.currentTarget)));
};
