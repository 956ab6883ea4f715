// Checks that the Chinese texts are those that the page uses, with the same places for values.

import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";

const folder = new URL("../../src/cli/admin/console/page/", import.meta.url);
const read = (file) => readFileSync(new URL(file, folder), "utf8");
const sources = readdirSync(folder, { recursive: true }).filter((file) => file.endsWith(".js"));
const used = sources.flatMap((file) => [...read(file).matchAll(/\bt\(\s*"([^"]+)"/g)].map((found) => found[1]));
const { default: chinese } = await import(`data:text/javascript,${encodeURIComponent(read("chinese.js"))}`);

assert.deepEqual(Object.keys(chinese).sort(), [...new Set(used)].sort());
const places = (text) => text.match(/\{\d\}/g)?.sort();
for (const [english, text] of Object.entries(chinese)) assert.deepEqual(places(text), places(english), english);
