// Failed, delayed and missing jobs.
import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout } from "node:timers/promises";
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
  for (let left = messages.length; left > 0;) {
    const jobs = (await lease()).map(({ receipt, offset, value }) => {
      const error = offset ? `550 <${JSON.parse(value).to}>: no such user` : "KeyError('template')";
      return { receipt, outcome: "reject", reason: `${error}\nStack trace:\n${stack}` };
    });
    await broker.post("groups/emails/settle", { jobs });
    left -= jobs.length;
  }
  return { ...broker, lease };
}

/** Starts a broker whose group has four failed jobs in each store. */
async function brokerWithFailedJobs() {
  const broker = await startBroker("storage.retention-interval=1s");
  broker.ctl(
    "topic create jobs --partitions 1 --config retention.ms=1s --config dedup.window.ms=0",
  );
  broker.ctl("topic create jobs.dead");
  broker.ctl("queue create jobs --group workers --config dead.letter.topic=");
  const fail = async (name) => {
    for (const id of [1, 2, 3, 4].map((n) => `${name}-${n}`)) {
      await broker.post("topics/jobs/messages", { messages: [{ id, value: `invoice ${id}` }] });
      const lease = { topic: "jobs", wait_seconds: 30 };
      const [{ receipt }] = (await broker.post("groups/workers/lease", lease)).items;
      const jobs = [
        { receipt, outcome: "reject", reason: `card declined\nStack trace:\n${stack}` },
      ];
      await broker.post("groups/workers/settle", { jobs });
    }
  };
  const until = async (command, text) => {
    for (
      const end = Date.now() + 60_000;
      !broker.ctl(command).includes(text);
      await setTimeout(200)
    )
      assert.ok(Date.now() < end, `${command} never printed ${text}`);
  };
  await fail("old");
  await until("topic offsets jobs -o json", '"log_start_offset":4');
  broker.ctl("topic alter jobs --config retention.ms=1d");
  await fail("recent");
  broker.ctl("topic alter jobs --config dead.letter.topic=jobs.dead");
  await fail("new");
  await until("queue describe workers -o json", '"dying":0');
  return broker;
}

export function failedJobTests() {
  test("one table shows, retries and discards the failed jobs of every store", async (t) => {
    const broker = await brokerWithFailedJobs();
    const { page, go, see, press, accessible } = await open(t, broker.url);
    const follow = (name) => page.getByRole("link", { name, exact: true }).click();
    const row = (name) => page.getByRole("row", { name });
    const confirm = async (effect, name) => {
      await see(effect);
      await page.getByRole("dialog").getByRole("button", { name }).click();
      await page.getByRole("dialog").waitFor({ state: "hidden" });
    };
    // The HTTP API stays in the group for a while after its last lease.
    await page.route(/api\/v1\/overview/, async (route) => {
      const json = await (await fetch(route.request().url())).json();
      for (const group of json.groups) group.members = 0;
      await route.fulfill({ json });
    });
    await go("queues/workers");
    await row(/old-1 archive 1 card declined.* invoice old-1/)
      .getByText("Stack trace")
      .click();
    await see(stack);
    assert.equal(await page.locator("#injected").count(), 0);
    await accessible();
    await follow("Next page");
    await row(/new-4 jobs.dead/).waitFor();
    await follow("First page");
    for (const [id, store] of [
      ["old-1", "archive"],
      ["recent-1", "queue"],
      ["new-1", "dead-letter topic"],
    ]) {
      await row(id).getByRole("button", { name: "Retry" }).click();
      await confirm(`1 job in the ${store}.`, "Retry");
      await row(id).waitFor({ state: "detached" });
      assert.equal(broker.ctl("consume jobs --queue -g workers -n 1"), `invoice ${id}\n`);
    }
    await see("Has failed jobs");
    await page.unrouteAll({ behavior: "wait" });

    await go("queues/workers?job=old-2");
    await see("Job old-2");
    await see("invoice old-2");
    await press("Discard");
    await confirm("A discarded job can't be retried later.", "Discard");
    await see("This job is no longer stored.");
    await go("queues/workers");
    await press("Discard all");
    await confirm("2 jobs in the archive.", "Discard");
    await page.getByRole("heading", { name: "Failed jobs" }).waitFor({ state: "detached" });
    assert.equal(broker.ctl("queue failed workers -o json"), "");
  });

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

    Object.assign(jobs, { retrying: 8, acks: 0, failures: 0 });
    await see("Waiting to retry");
    const alert = { scope: "group", subject: "reminders", alarm: "JobsFailing", page: "" };
    overview.findings = ["act", "watch"].map((severity) => ({ ...alert, severity }));
    await see("Every job fails");
    for (const width of [1200, 1366, 1460]) {
      await page.setViewportSize({ width, height: 900 });
      const find = await page.getByRole("button", { name: /^Find/ }).boundingBox();
      assert.ok(find.y < find.height, `the Find button wraps at ${width} pixels`);
    }
  });

  test("tasks are listed by name, replayed by name, and found, run and canceled by ID", async (t) => {
    const broker = await startBroker();
    await broker.post("queues", { name: "celery", partitions: 1 });
    const task = (name, id, delay_seconds) => ({
      key: id,
      value: "[17]",
      delay_seconds,
      headers: Object.entries({ task: name, task_id: id }).map(([key, value]) => ({ key, value })),
    });
    const failing = [task("shop.charge", "t-1"), task("shop.ship", "t-2"), { value: "plain" }];
    const delayed = [task("shop.remind", "t-3", 3600), task("shop.expire", "t-4", 3600)];
    const messages = [...failing, ...delayed, { value: "unnamed", delay_seconds: 3600 }];
    await broker.post("topics/celery/messages", { messages });
    for (const _ of failing) {
      const lease = { topic: "celery", max: 1, wait_seconds: 30 };
      const [{ receipt }] = (await broker.post("groups/celery/lease", lease)).items;
      const jobs = [{ receipt, outcome: "reject", reason: "TimeoutError()" }];
      await broker.post("groups/celery/settle", { jobs });
    }
    const { page, go, see, press, accessible } = await open(t, broker.url);
    const row = (name) => page.getByRole("row", { name });
    const confirm = (name) => page.getByRole("dialog").getByRole("button", { name }).click();
    await go("dead-letters");
    await see("3 waiting, 0 replayed, 0 discarded · 3 failure reasons");
    await row(/shop.charge t-1 .*TimeoutError/).waitFor();
    await accessible();
    for (const [name, counts] of [
      [/^TimeoutError\(\) rejected celery/, "2 waiting, 1 replayed"],
      [/^TimeoutError\(\) rejected shop.ship/, "1 waiting, 2 replayed"],
    ]) {
      await row(name).getByRole("button", { name: "Replay these" }).click();
      await confirm("Replay");
      await see(counts);
    }
    await go("queues?job=t-1");
    for (const text of [/^\s*Dead\s*$/, "Task shop.charge", "TimeoutError()"]) await see(text);

    await go("topics/celery/scheduled");
    await row(/shop.remind t-3/).waitFor();
    await row(/unnamed/)
      .getByRole("button", { name: "Run now" })
      .click();
    await confirm("Run now");
    await row(/unnamed/).waitFor({ state: "detached" });
    for (const [id, button, confirmation, outcome] of [
      ["t-3", "Run now", "Run now", /^\s*Ready\s*$/],
      ["t-4", "Cancel", "Cancel message", "This job is no longer scheduled."],
    ]) {
      await go(`queues?job=${id}`);
      await see(`Job ${id}`);
      await press(button);
      await confirm(confirmation);
      await see(outcome);
    }
    await go("topics/celery/scheduled");
    await see("No scheduled messages.");
  });
}
