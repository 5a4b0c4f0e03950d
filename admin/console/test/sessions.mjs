// Signing in and out, and pages that outlive their broker.
import assert from "node:assert/strict";
import { test } from "node:test";
import { open, startBroker, startRestartable } from "./site.mjs";

const signInForm = "This broker requires authentication.";

/** Stores a message, turns on authentication, and returns the users' passwords. */
async function secure(broker) {
  broker.ctl("topic create orders --partitions 1");
  await broker.post("topics/orders/messages", { messages: [{ value: "confidential" }] });
  const create = (user) => broker.ctl(`user create ${user}`).match(/pmq_[\w-]+/)[0];
  return { ops: create("ops --admin"), ada: create("ada --role viewer") };
}

async function assertGone(page, text) {
  assert.doesNotMatch(await page.locator("body").textContent(), text);
}

export function sessionTests() {
  test("the next user sees nothing that the previous user loaded", async (t) => {
    const broker = await startBroker();
    const passwords = await secure(broker);
    const { page, go, see, signIn } = await open(t, broker.url);
    // These requests share the page's cookie, as those of a second tab do.
    const session = `${broker.url}api/v1/session`;
    const forbidden = "You don't have permission to read these messages.";
    await signIn("ops", passwords.ops);
    await go("topics/orders/messages");
    await see("confidential");
    await page.request.delete(session);
    await see(signInForm);
    await signIn("ada", passwords.ada);
    await see(forbidden);
    await assertGone(page, /confidential/);

    // The user can also change between two refreshes, while a dialog is open.
    await page.request.post(session, { data: { user: "ops", secret: passwords.ops } });
    await page.getByRole("button", { name: "Send message" }).click();
    await see("confidential");
    await page.request.post(session, { data: { user: "ada", secret: passwords.ada } });
    await see(forbidden);
    await assertGone(page, /confidential|Send a message/);
  });

  test("a disabled user's tab stays signed out", async (t) => {
    const broker = await startBroker();
    const passwords = await secure(broker);
    const { page, see, signIn } = await open(t, broker.url);
    await signIn("ada", passwords.ada);
    broker.ctl("user disable ada");
    await see(signInForm);
    broker.ctl("user enable ada");
    for (const _ of [1, 2]) {
      assert.equal((await page.waitForResponse(/api\/v1\/session/)).status(), 401);
    }
    await signIn("ada", passwords.ada);
  });

  test("signing out hides the data at once, and ends the session when the broker is back", async (t) => {
    const broker = await startBroker();
    const passwords = await secure(broker);
    const { page, go, see, press, signIn, accessible } = await open(t, broker.url);
    await signIn("ops", passwords.ops);
    await go("topics/orders/messages");
    await see("confidential");
    await page.route(/api\/v1/, (route) => route.abort());
    await see("Disconnected");
    await press("Sign out");
    await see("Your session will end as soon as");
    await assertGone(page, /confidential|ops/);
    await accessible();
    await page.reload();
    await see("Your session will end as soon as");
    await page.unrouteAll();
    await see(signInForm);
    assert.equal((await page.request.get(`${broker.url}api/v1/session`)).status(), 401);
  });

  test("a search, a live tail and the sign-in form recover from a restart", async (t) => {
    const broker = await startRestartable();
    broker.ctl("topic create visits --partitions 1");
    const messages = Array.from({ length: 260 }, (_, i) => ({ value: `visit-${i}` }));
    await broker.post("topics/visits/messages", { messages });
    const { page, go, see, press, signIn } = await open(t, broker.url);
    await go("topics/visits/messages");
    await see("50 messages scanned");
    await broker.shutDown();
    await press("Load more");
    const error = page.locator("main .row [role=alert]");
    await error.waitFor();
    await broker.restart();
    for (const scanned of [100, 150, 200, 250, 260]) {
      await press("Load more");
      await see(`${scanned} messages scanned`);
    }
    assert.deepEqual([await error.count(), await page.locator("tbody tr").count()], [0, 260]);

    await press("Live tail");
    await see("Live: 0 messages scanned");
    await broker.shutDown();
    await see("The live tail has ended: the broker is shutting down");
    await broker.restart();

    await signIn("ops", (await secure(broker)).ops);
    await see("No alerts");
    await broker.shutDown();
    await see("Disconnected");
    await broker.restart();
    await see(signInForm);
    await assertGone(page, /Disconnected|Sign out/);
  });
}
