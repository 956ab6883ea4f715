// A headless Chromium on the console at the first argument, and the lines by which a suite talks with its test in
// tests/black-box/console/. With CONSOLE_SCREENSHOTS, pictures go into that folder.

import assert from "node:assert/strict";
import { createInterface } from "node:readline";
import { chromium } from "./target/node_modules/playwright-core/index.mjs";

const LIMIT_MS = 60_000;
export const [url, executablePath] = process.argv.slice(2);

const browser = await chromium.launch({
  executablePath,
  args: ["--disable-gpu", "--disable-quic", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"],
});
export const context = await browser.newContext({
  viewport: { width: 1280, height: 800 },
  locale: "en-US",
  // Not UTC, so that a time in the wrong zone is noticed.
  timezoneId: "Asia/Shanghai",
  ignoreHTTPSErrors: true,
});
context.setDefaultTimeout(LIMIT_MS);
export const page = await context.newPage();

/** What no case may cause. */
const incidents = [];
page.on("pageerror", (error) => incidents.push(error.stack));
page.on("console", (line) => /Content Security|Trusted/.test(line.text()) && incidents.push(line.text()));
page.on("request", (request) => request.url().startsWith(url) || incidents.push(request.url()));

const answers = createInterface({ input: process.stdin })[Symbol.asyncIterator]();

/** Has the test do something, and returns its answer. */
export async function ask(what, ...words) {
  console.log(what, JSON.stringify(words));
  return JSON.parse((await answers.next()).value);
}

/** What `raftmq admin` answers, which does not pass through the console; null if it fails. */
export const admin = (line) => ask("ADMIN", ...line.split(" "));

/** Runs cases in turn, until one fails. Later ones build on earlier ones. */
export async function run(cases) {
  for (const [name, play] of Object.entries(cases)) {
    try {
      await play();
      assert.deepEqual(incidents, []);
      console.log("PASS", name);
    } catch (error) {
      console.log("FAIL", name, JSON.stringify([error.stack, incidents, await page.innerText("body")]));
      await screenshot("failure");
      break;
    }
  }
  await browser.close();
  process.exit();
}

export async function screenshot(name) {
  const folder = process.env.CONSOLE_SCREENSHOTS;
  if (folder) await page.screenshot({ path: `${folder}/${name}.png`, fullPage: true });
}

export const loaded = () =>
  page.waitForFunction(() => document.querySelector("main[aria-busy=false]")?.dataset.key === location.hash);

export async function open(name, query) {
  await page.goto(`${url}#${name}${query ? `?${new URLSearchParams(query)}` : ""}`);
  await loaded();
}

export const see = (text, within = page) => within.getByText(text).first().waitFor();
export const press = (name, within = page) => within.getByRole("button", { name, exact: true }).click();
export const card = (name) => page.getByRole("region", { name, exact: true });
export const rows = (name, hasText) => card(name).locator("tbody tr", { hasText });
export const dialog = page.getByRole("dialog");

export async function follow(name) {
  await page.getByRole("link", { name, exact: true }).first().click();
  await loaded();
}

/** Waits until one of the large figures has a value. */
export const figure = (label, value) =>
  page.locator(".figures > div", { hasText: RegExp(`^${label}${value}$`) }).waitFor();

export async function fill(values, within = page) {
  for (const [label, value] of Object.entries(values)) {
    const input = within.getByLabel(label, { exact: true });
    if (await input.evaluate((element) => element.matches("select"))) await input.selectOption({ label: value });
    else await input.fill(value);
  }
}

/** Carries out an act, checks how it ends, and returns the command line that was shown. */
export async function act(title, values = {}, { within, outcome = /^Done/ } = {}) {
  await press(title, within);
  await fill(values, dialog);
  const line = await dialog.locator("pre").textContent();
  await screenshot(title.toLowerCase().replaceAll(" ", "-"));
  await press(title, dialog);
  assert.match(await dialog.getByRole("alert").or(dialog.getByText(/^Done/)).textContent(), outcome);
  await press("Close", dialog);
  return line;
}

/** Asks until the answer is true, for what brokers tell name servers or consumers a moment later. */
export async function until(holds) {
  const deadline = Date.now() + LIMIT_MS;
  while (!(await holds())) {
    assert.ok(Date.now() < deadline, `still not: ${holds}`);
    await page.waitForTimeout(100);
  }
}
