// What users type is stored as they meant it or is rejected, and results are reported as they are.
import assert from "node:assert/strict";
import { test } from "node:test";
import { open, startBroker } from "./site.mjs";

/** Opens a page of a broker that has the topic orders. */
async function openOrders(t, hash, messages, options) {
  const broker = await startBroker();
  broker.ctl("topic create orders --partitions 1 --config dedup.window.ms=1h");
  if (messages) await broker.post("topics/orders/messages", { messages });
  const site = await open(t, broker.url, undefined, options);
  await site.go(hash);
  return { ...site, broker };
}

async function sending(t) {
  const { broker, page, see, press, fill, accessible } = await openOrders(
    t,
    "topics/orders/messages?filter=nothing",
  );
  await press("Send message");
  for (const [label, text, error] of [
    ["Headers", "=orphan", '"=orphan" is not a header'],
    ["Headers", "source", '"source" is not a header'],
    ["Delay or", "400d", /^the longest delay is 366 days$/],
    ["Delay or", "2030-02-30 12:00:00", "is not valid"],
    ["TTL or", "2020-01-01 12:00:00", "The expiration time is in the past"],
    ["TTL or", "0s", /^ttl_seconds: must be at least 0\.001$/],
  ]) {
    await fill(label, text);
    await press("Send");
    await see(error);
    await fill(label, "");
  }
  await fill(
    "Headers",
    "Content-Type: application/json\n \n source = shop \nlink=https://a.test/?b=c",
  );
  await fill("Value", "once");
  await page.route(
    /orders\/messages\?$/,
    async (route) => {
      await route.fetch();
      await route.abort();
    },
    { times: 1 },
  );
  await press("Send");
  await see("may have stored it. If you send it again within 1h");
  await press("Send");
  await see("The first attempt had stored the message at partition 0, offset 0.");
  await accessible();
  const { items } = await broker.get("topics/orders/messages");
  assert.equal(items.length, 1);
  assert.deepEqual(
    items[0].headers.filter((h) => h.key !== "mq-id").map((h) => [h.key, h.value]),
    [
      ["Content-Type", "application/json"],
      ["source", "shop"],
      ["link", "https://a.test/?b=c"],
    ],
  );

  await press("Send message");
  await press("Send");
  await see(/The message is stored at\s+partition 0, offset \d/);
  await press("Send message");
  await fill("Delay or", " 1h30m ");
  await fill("TTL or", new Date(Date.now() + 3_600_000).toISOString());
  await press("Send");
  await see("the message would expire before it is delivered");
  await fill("TTL or", "");
  await press("Send");
  await see("The message is scheduled.");
  const [{ deliver_at }] = (await broker.get("topics/orders/scheduled")).items;
  assert.equal(Math.round((Date.parse(deliver_at) - Date.now()) / 600_000), 9);
}

async function searching(t) {
  const hidden = "amount \u202e0001\u202c EUR\0";
  const { page, see, press, fill } = await openOrders(t, "topics/orders/messages", [
    { key: "John Smith", value: '{"customer":"customer-7","type":"Refund"}' },
    { key: hidden, value: hidden, headers: [{ key: hidden, value: hidden }] },
  ]);
  await see("amount \\u{202e}0001\\u{202c} EUR\\u{0}");
  assert.doesNotMatch(await page.locator("main").textContent(), /[\u202e\u202c\0]/);
  const search = async (filter, result) => {
    await fill("Filter", filter);
    await press("Search");
    await see(result);
  };
  await search("key: ada@example.com", "remove the space after key:");
  await search("key:John Smith", "need quotes if they have spaces");
  for (const filter of ['"customer":"customer-7"', "refund", 'key:"John Smith"']) {
    await search(filter, "Partition 0, offset 0");
    assert.equal(await page.locator("tbody tr").count(), 1, filter);
  }
}

async function resetting(t) {
  const { broker, page, go, see, press, fill } = await openOrders(t, "", [{}], {
    timezoneId: "Asia/Tokyo",
  });
  await broker.post("topics/orders/messages", { messages: [{ value: "second" }] });
  broker.ctl("group seek billing --topic orders --create --to end --execute");
  for (const zone of ["UTC", "local"]) {
    await go("topics/orders/messages");
    await see("2 messages scanned");
    const printed = await page.locator("tbody small.number").first().innerText();
    await go("groups/billing");
    await press("Reset offsets");
    await fill("Reset to", "1700000000");
    await press("Preview");
    await see("for a Unix time, use @1700000000");
    assert.equal(await page.getByLabel("Reset to").inputValue(), "1700000000");
    await fill("Reset to", ` ${printed} `);
    await press("Preview");
    await page.getByRole("dialog").getByRole("row", { name: "0 2 1" }).waitFor();
    await press("Cancel");
    await press(`Time zone: ${zone}`);
  }
}

async function canceling(t) {
  const messages = [{ value: "unnamed" }, { key: "a", value: "early" }, { key: "b" }].map(
    (m, i) => ({ ...m, delay_seconds: 3600 + i }),
  );
  const { broker, page, see, press, fill } = await openOrders(
    t,
    "topics/orders/scheduled",
    messages,
  );
  const cancel = (name) =>
    page.getByRole("row", { name }).getByRole("button", { name: "Cancel" }).click();
  const deliver = (key) => broker.post("topics/orders/scheduled/run", { key, execute: true });
  await cancel(/unnamed/);
  await press("Cancel message");
  await see("Canceled 1 scheduled message.");

  await cancel(/early/);
  await see(/This cancels the message with the key a that is due/);
  await deliver("a");
  await press("Cancel message");
  await see("it may already have been delivered or canceled");
  await press("Close");

  await press("Cancel by key or ID");
  await fill("Key or ID", "b");
  await press("Preview");
  await see("Found 1 matching message.");
  await deliver("b");
  await press("Cancel messages");
  await see("Nothing was canceled.");
  await see("No scheduled messages.");

  const schedule = { name: "digest", cron: "0 9 1 1 *", time_zone: "Europe/Berlin", message: {} };
  await broker.post("topics/orders/schedules", schedule);
  await page.getByRole("row", { name: /Europe\/Berlin .*08:00:00 UTC/ }).waitFor();
}

async function settings(t) {
  const broker = await startBroker();
  broker.ctl("queue create emails --config queue.backoff.ms=7s,7m");
  const { page, go, see, press, fill, edit, accessible } = await open(t, broker.url);
  await go("queues/emails");
  await page.getByRole("row", { name: /^queue.backoff.ms 7s,7m from emails/ }).waitFor();
  assert.equal(await page.getByText("@topic").count(), 0);
  await accessible();
  await edit("queue.backoff.ms", "1,5h");
  await see("a comma separates two delays");
  await fill("Value", "1h30m");
  await press("Save");
  await see("90m custom");

  await go("topics/emails.dead/settings");
  await press("Delete topic");
  await see("is in use as a dead-letter topic");
  assert.deepEqual(await page.locator("dialog button").allInnerTexts(), ["Close"]);
  await page.goBack();
  await page.getByRole("dialog").waitFor({ state: "hidden" });

  broker.ctl(`topic create ${"long".repeat(60)}`);
  await go("");
  await see("longlong");
  const table = await page.locator(".scroll").first().boundingBox();
  const lastCell = await page.getByRole("cell", { name: "Browse" }).first().boundingBox();
  const overflow = Math.round(lastCell.x + lastCell.width - table.x - table.width);
  assert.equal(overflow, 0, "a long name must not push the numbers out of view");
}

async function harmfulChanges(t) {
  const messages = ["a", "b", "c"].map((value) => ({ key: "k", value }));
  const { broker, page, go, see, press, fill, edit, accessible } = await openOrders(
    t,
    "topics/orders/settings",
    messages,
  );
  const confirmation = async (title, counts) => {
    await see(title);
    assert.match(await page.getByRole("dialog").innerText(), counts);
  };
  const custom = async (path) =>
    (await broker.get(path)).settings.filter((s) => s.own).map((s) => s.key);
  await page.waitForTimeout(1000); // the messages must be older than the shortest retention
  const before = await custom("topics/orders");
  for (const [setting, value] of [
    ["retention.ms", "1s"],
    ["message.ttl.ms", "1ms"],
    ["cleanup.policy", "compact"],
  ]) {
    await edit(setting, value);
    await confirmation(`Set ${setting} to ${value}?`, /up to 3 stored messages/);
    await press("Cancel");
  }
  assert.deepEqual(await custom("topics/orders"), before);
  await edit("retention.ms", "30d");
  await see("retention 30d");

  broker.ctl("queue create orders --group billing --group-config order=key");
  const [{ receipt }] = (
    await broker.post("groups/billing/lease", { topic: "orders", wait_seconds: 30 })
  ).items;
  await broker.post("groups/billing/settle", {
    jobs: [{ receipt, outcome: "nack", seconds: 3600 }],
  });
  await edit("dedup.window.ms", "0");
  await see("0s custom");
  await press("Add partitions");
  await fill("New total", "2");
  await press("Add");
  await confirmation("Add partitions to orders?", /overtake up to 3 unfinished jobs/);
  await press("Cancel");
  await go("queues/billing");
  await edit("queue.max.deliveries", "1");
  await confirmation("Set queue.max.deliveries to 1?", /make 1 retrying job fail permanently/);
  await accessible();
  await press("Save anyway");
  await see("1 custom");
}

export function inputTests() {
  test(
    "a change that loses or reorders messages is saved only after a confirmation",
    harmfulChanges,
  );
  test("a message is sent once and as it was typed, or is rejected", sending);
  test("a search finds pasted text or gives a hint, and shows hidden characters", searching);
  test("a reset accepts times as they are printed, and keeps rejected input", resetting);
  test("a cancellation reports what it canceled", canceling);
  test("settings show their values, and previews and dialogs fit their page", settings);
}
