// Failed, delayed and missing jobs.
import assert from "node:assert/strict";
import { test } from "node:test";
import { open, startBroker } from "./site.mjs";

const stack = "send (<b id=injected>mail.py:17)";

/** Starts a broker whose queue has 55 dead letters with one kind of error, and one with another. */
async function brokerWithDeadLetters() {
  const broker = await startBroker();
  const settings = { "dedup.window.ms": "0" }; // as if the jobs were too old for a lookup by ID
  await broker.post("queues", { name: "emails", partitions: 1, settings });
  const messages = Array.from({ length: 56 }, (_, i) => ({
    id: `mail-${i}`,
    value: JSON.stringify({ to: `user${i}@example.com` }),
  }));
  await broker.post("topics/emails/messages", { messages });
  const lease = async () =>
    (await broker.post("groups/emails/lease", { topic: "emails", max: 56, wait_seconds: 30 }))
      .items;
  for (let left = messages.length; left > 0; ) {
    const jobs = (await lease()).map(({ receipt, offset, value }) => {
      const error = offset ? `550 <${JSON.parse(value).to}>: no such user` : "KeyError('template')";
      return { receipt, outcome: "reject", reason: `${error}\nStack trace:\n${stack}` };
    });
    await broker.post("groups/emails/settle", { jobs });
    left -= jobs.length;
  }
  return { ...broker, lease };
}

export function failedJobTests() {
  test("dead letters are replayed and discarded alone or by reason, and found by ID", async (t) => {
    const broker = await brokerWithDeadLetters();
    const { page, go, see, press, accessible } = await open(t, broker.url);
    const follow = (name) => page.getByRole("link", { name, exact: true }).click();
    const row = (name) => page.getByRole("row", { name });
    const act = async (name, button, confirmation, counts) => {
      await row(name).getByRole("button", { name: button }).click();
      await page.getByRole("dialog").getByRole("button", { name: confirmation }).click();
      await see(counts);
    };
    await go("dead-letters");
    await see("56 waiting, 0 replayed, 0 discarded · 2 failure reasons");
    await follow("Next page");
    await row(/mail-55 /)
      .getByText("Stack trace")
      .click();
    await see(stack);
    assert.equal(await page.locator("#injected").count(), 0);
    await accessible();
    await act(/mail-55 /, "Replay", "Replay", "55 waiting, 1 replayed, 0 discarded");
    await act(/mail-54 /, "Discard", "Discard", "54 waiting, 1 replayed, 1 discarded");
    await follow("Replayed");
    await row(/mail-55 Replayed/)
      .getByRole("button", { name: "Send again" })
      .click();
    await see("This job was already replayed, and will run again.");
    await press("Replay");
    await see("Replayed 1 message.");
    await act(/^550 <\*>: no such user/, "Discard these", "Discard", "1 waiting, 1 replayed, 54");
    await press("Replay all");
    await press("Replay");
    await see("0 waiting, 2 replayed, 54 discarded");
    const sent = [];
    while (sent.length < 3) sent.push(...(await broker.lease()).map((job) => job.value));
    assert.deepEqual(sent.join().match(/user\d+/g), ["user55", "user55", "user0"]);

    for (const name of ["mail-7", "emails/0@7"]) {
      await page.keyboard.type(`/${name}\n`);
      await page.getByRole("heading", { level: 1, name: `Job ${name}` }).waitFor();
      for (const text of [/^\s*Discarded\s*$/, stack, '"to": "user7@example.com"']) await see(text);
    }
    await accessible();
    await follow("Open its dead letter");
    await row(/mail-7 Discarded/).waitFor();
    await page.keyboard.type("/mail-99\n");
    await see("No job was found");

    await go("clients");
    await see("admin-api");
    assert.equal(await page.getByText("latest:").count(), 0, await page.innerText("main"));
  });

  test("a delayed job runs now, and a queue that fails often says so", async (t) => {
    const broker = await startBroker();
    await broker.post("queues", { name: "reminders" });
    const messages = [{ id: "cart-7" }, { key: "cart-8" }].map((m) => ({
      ...m,
      value: "reminder",
      delay_seconds: 3600,
    }));
    await broker.post("topics/reminders/messages", { messages });
    const { page, go, see, press } = await open(t, broker.url);
    for (const [hash, outcome] of [
      ["queues?job=cart-7", /^\s*Ready\s*$/],
      ["topics/reminders/scheduled", "No scheduled messages."],
    ]) {
      await go(hash);
      await press("Run now");
      await see("This delivers the message now");
      await press("Run now");
      await see(outcome);
    }

    const overview = await (await fetch(`${broker.url}api/v1/overview`)).json();
    const jobs = { ready: 0, in_flight: 0, retrying: 0, acks: 72, failures: 28 };
    overview.groups = [{ name: "reminders", queue: true, members: 1, lag_seconds: 0, jobs }];
    await page.route(/api\/v1\/overview/, (route) => route.fulfill({ json: overview }));
    await go("queues");
    await page.getByRole("row", { name: /^reminders on reminders 0 2 .*Failing 28% of/ }).waitFor();
  });
}
