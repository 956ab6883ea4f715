// Takes the manual's picture of the console. The script `picture` prepares the cluster.

import { setTimeout } from "node:timers/promises";

import { card, open, run, screenshot, see } from "./browser.js";

// The charts need some samples after the failover.
const AFTER_FAILOVER_MS = 60_000;

await run({
  async "the overview shows the failover"() {
    await open("overview");
    await card("Messages per second").getByRole("img").waitFor();
    console.log("open");
    await see("took over from");
    await setTimeout(AFTER_FAILOVER_MS);
    await see("All is well");
    await screenshot("console");
  },
});
