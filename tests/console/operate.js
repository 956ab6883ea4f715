// Every page and act on a cluster without accounts. tests/black-box/console/shop.rs says what is in it.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import {
  act,
  admin,
  ask,
  card,
  context,
  dialog,
  figure,
  fill,
  follow,
  loaded,
  open,
  page,
  press,
  rows,
  run,
  screenshot,
  see,
  until,
  url,
} from "./browser.js";

const HOSTILE = `<img src=x onerror="document.title='x'"><script>x()</script>$(echo x)`;
const body = () => page.locator("pre.body").textContent();
const leader = () => page.locator(".member", { hasText: "Leader" }).locator("h3");

async function openMessage(topic, key) {
  await open("messages", { by: "key", topic, key });
  await rows("Found").getByRole("link").click();
  await loaded();
}

/** Opens each page, and checks that none is wider than the window. */
async function tour(name, width) {
  await page.setViewportSize({ width, height: 900 });
  const message = { topic: "Orders", brokerName: "RaftNode00", queueId: 0, offset: 0 };
  const queries = { topic: { name: "Orders" }, group: { name: "billing" }, messages: { topic: "Orders" }, message };
  const plain = ["overview", "history", "topics", "groups", "clients", "gateways", "audit"];
  for (const shown of [...plain, ...Object.keys(queries)]) {
    await open(shown, queries[shown]);
    await screenshot(`${name}-${shown}`);
    assert.ok((await page.evaluate(() => document.documentElement.scrollWidth)) <= width, shown);
  }
}

await run({
  async "the overview has the members"() {
    await open("overview");
    await figure("Members that answer", "3 / 3");
    assert.equal(await leader().textContent(), (await admin("status")).groups[0].leader);
  },

  async "the overview warns of dead letters, and a dead letter is not shown as consumed"() {
    await see("dead letters: 70", page.locator(".verdict.warn"));
    await screenshot("dead-letters");
    await open("messages", { topic: "%DLQ%billing" });
    const id = await rows("Found").getByRole("link").first().textContent();
    await open("messages", { by: "id", topic: "Orders", id });
    await rows("Found").getByRole("link").click();
    await see("Dead letter", rows("Consumer groups", "billing"));
    await open("overview");
  },

  async "a topic is created with the keyboard alone"() {
    await page.getByRole("link", { name: "Topics" }).press("Enter");
    await loaded();
    for (const key of ["Tab", "Enter"]) await page.keyboard.press(key);
    await page.keyboard.type("Re%41|funds");
    for (const key of ["Tab", "Tab", "2", "Enter"]) await page.keyboard.press(key);
    await see("Done.");
    await page.keyboard.press("Escape");
    await until(async () => (await admin("topicRoute -t Re%41|funds"))?.queueDatas[0].writeQueueNums === 2);
    await page.keyboard.press("/");
    await page.keyboard.type("FUNDS");
    await rows("All topics", "funds").waitFor();
    assert.equal(await rows("All topics").count(), 1);
  },

  async "a name that is taken or invalid creates nothing"() {
    await act("Create topic", { Name: HOSTILE }, { outcome: /answered code/ });
    await press("Create topic");
    await fill({ Name: "Orders" }, dialog);
    await dialog.locator("form:invalid").waitFor();
    await press("Cancel");
  },

  async "a topic is changed"() {
    await follow("Re%41|funds");
    await act("Change topic", { "Read queues": "3", "Changes of attributes": "+message.type=NORMAL" });
    await see("2 / 3", card("Settings"));
    await see("message.type=NORMAL", card("Settings"));
  },

  async "a hostile message stays text, in the page and in the command line"() {
    const line = await act("Send a message", { Body: HOSTILE, Tag: "<i>t</i>", Key: "<i>k</i>", Trace: "Yes" });
    const words = execFileSync("sh", ["-c", `printf '%s\\n' ${line}`], { encoding: "utf8" })
      .trim()
      .split("\n");
    await openMessage("Re%41|funds", "<i>k</i>");
    assert.equal(await body(), HOSTILE);
    await see("<i>t</i>", card("Properties"));
    await see("Succeeded", card("Trace"));
    await screenshot("hostile");
    await ask("ADMIN", ...words.slice(2));
    await open("messages", { topic: "Re%41|funds" });
    assert.equal(await rows("Found", HOSTILE).count(), 2, "the command line does the same");
    await open("topic", { name: HOSTILE });
    assert.equal(await page.textContent("h1"), HOSTILE);
  },

  async "the live tail shows each new message once"() {
    await open("topic", { name: "Re%41|funds" });
    await press("Live tail");
    for (const text of ["first", "second"]) {
      await admin(`sendMessage -t Re%41|funds -p ${text}`);
      await rows("Found", text).waitFor();
    }
    assert.equal(await rows("Found").count(), 4);
    await screenshot("tail");
  },

  async "the live tail starts when its tab is opened"() {
    await open("messages", { topic: "Re%41|funds" });
    await page.locator(".finder").getByText("Live tail").click();
    await page.getByRole("button", { name: "Pause" }).waitFor();
    await admin("sendMessage -t Re%41|funds -p third");
    await rows("Found", "third").waitFor();
  },

  async "a topic is deleted only after its name was typed"() {
    await open("topic", { name: "Re%41|funds" });
    await press("Delete topic");
    assert.ok(await dialog.getByRole("button", { name: "Delete topic" }).isDisabled());
    await press("Cancel");
    await act("Delete topic", { "Type Re%41|funds to confirm": "Re%41|funds" });
    await until(async () => !(await admin("topicList")).includes("Re%41|funds"));
  },

  async "clients and the readers of queues are named"() {
    await open("clients");
    await see("checkout", rows("Connected clients", "Producer"));
    await see("<i>shop</i>", rows("Connected clients", "billing"));
    await follow("billing");
    await see("<i>shop</i>", rows("Queues", "Orders"));
    await figure("Lag", 0);
  },

  async "clients of MQTT and queues of AMQP are shown and deleted, and their names stay text"() {
    await ask("CONNECT", HOSTILE);
    await open("gateways");
    await see("MQTT", rows("Sessions and connections", HOSTILE));
    await see("AMQP", rows("Queues and shared subscriptions", HOSTILE));
    await act("Delete retained messages", { "MQTT topic or filter": "#" });
    for (const title of ["Purge queue", "Delete queue", "Delete session"]) {
      await act(title, { [`Type ${HOSTILE} to confirm`]: HOSTILE });
    }
    assert.doesNotMatch(JSON.stringify(await admin("gatewayStatus")), /onerror/);
  },

  async "messages are found by key and by both ids"() {
    await openMessage("Orders", "order-77");
    await see(/^Consumed$/, rows("Consumer groups", "billing"));
    await openMessage("Orders", "order-7");
    assert.equal(await body(), '{\n  "order": 7,\n  "account": 12345678901234567890,\n  "note": "a, b: {c}"\n}');
    const [unique, byOffset] = await card("Origin").locator("code").allTextContents();
    for (const [Topic, id] of [
      ["Orders", unique],
      ["", byOffset],
    ]) {
      await open("messages");
      await press("By id");
      await fill({ Topic, "Offset id, or unique id with its topic": id });
      await press("Find");
      await rows("Found", "order-7").waitFor();
    }
  },

  async "messages are found by time, and each comes once"() {
    await open("messages", { topic: "Orders" });
    await see("64 of 100");
    await press("Load older");
    await see("1 to 50 of 100");
    const ids = () => rows("Found").getByRole("link").allTextContents();
    const first = await ids();
    await press("Next");
    assert.equal(new Set([...first, ...(await ids())]).size, 100);
    const oldest = await rows("Found").locator(".moment").last().textContent();
    await open("messages", { topic: "Orders", begin: oldest });
    await see("64 of 100");
    await open("messages", { topic: "Orders", end: oldest });
    await see("There are none.");
  },

  async "messages are found by content and by offset, and exported"() {
    await open("messages");
    await press("By content");
    await fill({ Topic: "Orders", "Text in the body": '"order":7', "SQL92 over properties": "TAGS = 'paid'" });
    await press("Find");
    await see("Searched 100 of 100");
    assert.equal(await rows("Found").count(), 10);
    await screenshot("content");
    const [download] = await Promise.all([page.waitForEvent("download"), press("Export")]);
    const saved = readFileSync(await download.path(), "utf8")
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line));
    assert.deepEqual(saved.map(({ body }) => JSON.parse(body).order).sort(), [70, 71, 72, 73, 74, 75, 76, 77, 78, 79]);
    assert.deepEqual([saved[0].topic, saved[0].msgId, saved[0].queueOffset], ["Orders", saved[0].id, saved[0].offset]);
    await open("messages", { by: "content", topic: "Orders", sql: "TAGS =" });
    await see("the SQL92 expression is wrong");
    await open("messages", { by: "offset", topic: "Orders", queueId: 3, offset: 1 });
    await rows("Found", "order-7").waitFor();
  },

  async "a topic shows its size, and a broker its inventory and settings"() {
    await open("topic", { name: "Orders" });
    await figure("Size, about", "[23]\\d KiB");
    await open("overview");
    await page.locator(".member a").first().click();
    await loaded();
    await rows("Inventory", "Unconsumed messages").waitFor();
    await card("Settings").getByLabel("Search").fill("brokerClusterName");
    await rows("Settings", "RaftCluster").waitFor();
  },

  async "the archive shows its run, its last restore point, its last check and its key"() {
    await open("archive");
    for (const fact of [/point20\d\d-/, /check20\d\d-/, /AES-256-GCM/, /runs\d{13}-/]) {
      await card("RaftNode00").filter({ hasText: fact }).waitFor();
    }
    await screenshot("archive");
  },

  async "a stuck queue is marked, and leads to its message"() {
    await ask("BLOCK");
    await open("group", { name: "ledger" });
    await screenshot("stuck");
    await follow("Stuck");
    await see('"order": 0');
    await open("overview");
    await follow("Show the message");
    await see('"order": 0');
    await ask("UNBLOCK");
  },

  async "a body that is no UTF-8 is shown as bytes, and downloaded whole"() {
    await openMessage("Orders", "order-99");
    assert.match(await body(), /^00000000 {2}d6 d0 ce c4 /);
    await press("GBK");
    assert.equal(await body(), "中文");
    const [download] = await Promise.all([page.waitForEvent("download"), press("Download")]);
    assert.equal(readFileSync(await download.path(), "hex"), "d6d0cec4");
  },

  async "dead letters reach their group again, one or all"() {
    await open("groups");
    await follow("70");
    const { x, width } = await rows("Found").first().getByRole("button").boundingBox();
    assert.ok(x + width <= 1280, "the button is in view");
    await act("Send again", {}, { within: rows("Found").first() });
    await until(async () => (await ask("REDELIVERED")) === 1);
    await act("Send all again", {}, { outcome: /^Done. 70 of 70/ });
    await until(async () => (await ask("REDELIVERED")) === 71);
  },

  async "a group is created, and a change keeps its other settings"() {
    await open("groups");
    await act("Create group", { Name: "reports", "Retries before a dead letter": "5" });
    const config = async () => (await admin("getConsumerConfig -g reports"))[0].config;
    assert.equal((await config()).retryMaxTimes, 5);
    await admin('updateSubGroup -c RaftCluster -g reports -r 16 -q 3 -m true -p {"type":"EXPONENTIAL"}');
    const before = await config();
    await follow("reports");
    await act("Change group", { "Retries before a dead letter": "7" });
    assert.deepEqual(await config(), { ...before, retryMaxTimes: 7 });
  },

  async "offsets are reset and skipped, and the group is deleted"() {
    await admin("cloneGroupOffset -s billing -d reports -t Orders");
    await act("Reset offsets");
    await figure("Lag", 100);
    await open("groups");
    await see(/^100$/, rows("All groups", "reports"));
    await open("overview");
    await see("the lag has grown from 0 to 100");
    await follow("reports");
    await act("Skip to the end");
    await figure("Lag", 0);
    await act("Delete group", { "Type reports to confirm": "reports" });
    assert.equal(await admin("getConsumerConfig -g reports"), null);
    await open("audit");
    await see("retryMaxTimes: 16 → 7");
    assert.ok(await page.locator(".scroll").evaluate((it) => it.scrollWidth <= it.clientWidth), "all columns fit");
  },

  async "another site changes nothing, even with a token"() {
    const site = createServer((_, response) => response.end("another site")).listen(0, "127.0.0.1");
    await once(site, "listening");
    const other = await context.newPage();
    await other.goto(`http://127.0.0.1:${site.address().port}/`);
    const attack = async ([target, token]) => {
      const body = JSON.stringify({ name: "deleteTopic", flags: { clusterName: "RaftCluster", topic: "Orders" } });
      const headers = { "Content-Type": "application/json", Authorization: `Bearer ${token}` };
      await Promise.allSettled(
        ["cors", "no-cors"].map((mode) => fetch(target, { method: "POST", mode, headers, body })),
      );
    };
    await other.evaluate(attack, [`${url}api/command`, await page.evaluate(() => sessionStorage.token)]);
    await other.close();
    assert.ok((await admin("topicList")).includes("Orders"));
  },

  async "every page fits 1,920 pixels, and 360 in dark and in Chinese"() {
    await tour("wide", 1920);
    const background = () => page.evaluate(() => getComputedStyle(document.body).backgroundColor);
    const light = await background();
    await press("Light / dark");
    await press("中文");
    await see("概览");
    assert.notEqual(await background(), light);
    await tour("narrow", 360);
    await page.setViewportSize({ width: 1280, height: 800 });
    await press("English");
    await see("Overview");
  },

  async "the rate chart has no false peak at a failover"() {
    const rates = await page.evaluate(async () => {
      const { throughput } = await import("./parts/timeline.js");
      const row = ([atMs, term, isLeader, inTps]) => ({ atMs, term, leader: term, isLeader, inTps });
      const member = (...rows) => ({ broker: { name: "a" }, rows: rows.map(row) });
      const dead = member([10_000, 1, true, 2000]);
      const successor = member([11_000, 1, false, 0], [21_000, 2, true, 900], [31_000, 2, true, 2000]);
      return throughput([dead, successor])[0].points.map(([, rate]) => rate);
    });
    assert.deepEqual(rates, [2000, 2000, 2000]);
  },

  async "leadership is handed over"() {
    // An election shows as the difference to an earlier sample.
    await open("history");
    await card("Messages per second").getByRole("img").waitFor();
    await open("overview");
    const next = (await leader().textContent()) === "n0" ? "n1" : "n0";
    await act("Hand over leadership", { "New leader": next });
    await see(`${next} took over`);
  },

  async "a failover is seen without reloading, and is in the history"() {
    const dead = (await admin("status")).groups[0].leader;
    const samples = () =>
      page.evaluate(async (leader) => {
        const { parts } = await (await import("./parts/timeline.js")).loadTimeline(3_600_000);
        return parts.flatMap((part) => part.rows).filter((row) => row.isLeader && `n${row.leader - 1}` === leader)
          .length;
      }, dead);
    // By the third sample, the followers have copied the first.
    for (const count of [1, 2, 3]) await until(async () => (await samples()) >= count);
    await ask("KILL", dead);
    const killedMs = Date.now();
    await see(`took over from ${dead}`);
    console.log(`INFO the new leader was shown ${Date.now() - killedMs} ms after the kill`);
    await see("No answer", page.locator(".member", { hasText: dead }));
    await see(dead, page.locator(".verdict.warn"));
    await screenshot("failover");
    await press("中文");
    await see("请启动它", page.locator(".verdict.warn"));
    await press("English");
    await see("start it", page.locator(".verdict.warn"));
    const successor = await leader().textContent();
    await open("history");
    await rows("Elections", successor).first().waitFor();
    await page.reload();
    await loaded();
    assert.ok((await samples()) > 0, "a new tab has the dead leader's samples");
    await screenshot("elections");
  },

  async "old figures are marked while the console is away, and the page comes back by itself"() {
    await open("overview");
    await ask("STOP");
    await see("The console does not answer.");
    await page.locator(".stale").waitFor();
    await ask("START");
    await page.locator(".stale").waitFor({ state: "detached" });
  },
});
