// A broker's own console, with HTTPS, on a cluster with accounts. The user `stranger` has no rights.

import assert from "node:assert/strict";
import { act, admin, fill, loaded, open, page, press, rows, run, screenshot, see, until, url } from "./browser.js";

const alice = { within: rows("Users", "alice") };

async function signIn(User, Password) {
  await fill({ User, Password });
  await Promise.all([page.waitForResponse("**/sign-in"), press("Sign in")]);
}

async function changeUser(from, to, password) {
  await press(`Sign out ${from}`);
  await signIn(to, password);
  await loaded();
}

await run({
  async "only a user with its password and a right gets in"() {
    await page.goto(url);
    for (const [user, password] of [
      ["root", "wrong"],
      ["stranger", "stranger-secret"],
    ]) {
      await signIn(user, password);
      await see("Wrong user or password");
    }
    await screenshot("sign-in");
    await signIn("root", "root-secret");
    await see("Leader");
  },

  async "a user is created and given rights, and no password is shown"() {
    await open("accounts");
    assert.doesNotMatch(await act("Create user", { Name: "alice", Password: "first-secret" }), /secret/);
    await act("Change user", { "New password, if any": "alice-secret" }, alice);
    await act("Set a right", { Resource: "Cluster:RaftCluster,Topic:*", Actions: "Get,List" }, alice);
    await act("Set a right", { Resource: "Topic:Mine", Actions: "Create" }, alice);
    await rows("Rights", "Topic:Mine").waitFor();
    await screenshot("accounts");
  },

  async "a session ends when its user signs out"() {
    const headers = { Authorization: `Bearer ${await page.evaluate(() => sessionStorage.token)}` };
    const status = async () => (await page.request.post(`${url}api/brokers`, { headers, data: {} })).status();
    assert.equal(await status(), 200);
    await changeUser("root", "alice", "alice-secret");
    assert.equal(await status(), 401);
  },

  async "a user does what its rights allow, under its own name"() {
    await open("groups");
    await see("User:alice has no permission");
    await open("topics");
    await act("Create topic", { Name: "Theirs" }, { outcome: /User:alice has no permission/ });
    await act("Create topic", { Name: "Mine" });
    const { user, resource } = (await admin("auditLog -c RaftCluster")).at(-1);
    assert.deepEqual([user, resource], ["alice", "Topic:Mine"]);
  },

  async "a changed password is in the audit log, and without List a user sees only its own account"() {
    await open("audit");
    await see("password: changed");
    await admin("updateAcl -c RaftCluster -s User:alice -r Cluster:RaftCluster -a Get -d Allow");
    await open("accounts");
    await see("Seeing other users needs the right List");
    await rows("Rights", "Topic:Mine").waitFor();
    assert.equal(await rows("Users").count(), 1);
    await open("audit");
    await see("The audit log needs the right List");
  },

  async "a right is removed, and a user is disabled and deleted"() {
    await changeUser("alice", "root", "root-secret");
    await open("accounts");
    await act("Remove", {}, { within: rows("Rights", "Topic:Mine") });
    await until(async () => (await rows("Rights").count()) === 2);
    await act("Change user", { State: "Disabled" }, alice);
    await see("Disabled", alice.within);
    await act("Delete user", { "Type alice to confirm": "alice" }, alice);
    assert.equal(await admin("getUser -c RaftCluster -u alice"), null);
  },
});
