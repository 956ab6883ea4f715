// Lists of 10,000 topics and 10,000 consumer groups. Times are told, and not judged.

import assert from "node:assert/strict";
import { fill, open, page, press, rows, run, screenshot, see } from "./browser.js";

await page.addInitScript(() => {
  const painted = () => new Promise((tell) => requestAnimationFrame(() => setTimeout(() => tell(performance.now()))));
  const noteRows = () => {
    if (document.querySelector("tbody tr")) window.rowsMs ??= painted();
  };
  new MutationObserver(noteRows).observe(document, { childList: true, subtree: true });
  addEventListener("input", ({ timeStamp }) => {
    window.searchMs = painted().then((ms) => ms - timeStamp);
  });
});

async function list(name) {
  await open(name);
  await page.reload();
  await see("1 to 50 of 10,000");
  await screenshot(`many-${name}`);
  const first = () => rows(`All ${name}`).getByRole("link").first().textContent();
  await press("Next");
  assert.equal(await first(), "many-50");
  await press("Name");
  assert.equal(await first(), "many-9999");
  await fill({ Search: "many-7" });
  await see("1 to 50 of 1,111");
  assert.equal(await first(), "many-7999");
  const times = await page.evaluate(() => Promise.all([window.rowsMs, window.searchMs]));
  const [rowsMs, searchMs] = times.map(Math.round);
  console.log(`INFO 10,000 ${name}: rows ${rowsMs} ms after a reload, a search in ${searchMs} ms`);
}

await run({ topics: () => list("topics"), groups: () => list("groups") });
