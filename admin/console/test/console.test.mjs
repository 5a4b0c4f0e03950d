import assert from "node:assert/strict";
import { after, test } from "node:test";
import { firstLine, open, start, startBroker, stop } from "./site.mjs";

after(stop);
const shop = await startBroker();
start("traffic", shop.address);

test("a topic from its creation to its deletion, and a broker that goes", async (t) => {
  const broker = await startBroker();
  const { page, see, press, fill, accessible } = await open(t, broker.url);
  await see("There is no topic yet");
  await press("Create a topic");
  await fill("Name", "no/name");
  await press("Create");
  await see("INVALID_NAME");
  await accessible();
  await fill("Name", "hello");
  await press("Create");
  await see("hello is empty.");

  await page.getByRole("link", { name: "Messages" }).click();
  await press("Live");
  await see("Live: 0 looked through");
  await press("Send a message");
  await fill("Value", '{"id":9007199254740993,"note":"<b id=injected>"}');
  await fill("Headers", `traceparent=00-${"a".repeat(32)}-${"b".repeat(16)}-01`);
  await press("Send");
  await see('"id": 9007199254740993');
  assert.equal(await page.locator("#injected").count(), 0);
  assert.equal(
    await page.getByText("Open its trace").getAttribute("href"),
    `http://traces.test/${"a".repeat(32)}`,
  );
  await fill("Filter", "value.id=1");
  await page.waitForResponse(/api\/v1\/topics\/hello\?/); // what is typed outlasts a refresh
  await press("Search");
  await see("1 looked through: that is all.");
  await see("No message was found.");

  await page.getByRole("link", { name: "Settings" }).click();
  await page
    .getByRole("row", { name: /^retention.ms/ })
    .getByRole("button")
    .click();
  await fill("Value", "3h");
  await press("Change");
  await see("retention 3h");
  await press("Delete the topic");
  await see("1 message would be gone for good.");
  assert.match(broker.ctl("topic list"), /hello/);
  await press("Delete it");
  await see("0 topics.");

  broker.child.kill();
  await see("not live");
  await see("What you see is of");
});

test("every page says how things are, and is accessible in light and dark", async (t) => {
  const { go, see, accessible } = await open(t, shop.url);
  const pages = {
    "": ["Dead letters arrive on node 1", "until on disk"],
    topics: [/5 topics hold .*; clicks is the largest/],
    "topics/orders": [/orders takes .* messages a second/, "warehouse", "shop-orders"],
    "topics/orders/messages": [/50 looked through, back to/],
    "topics/orders/settings": ["retention.bytes"],
    groups: ["nobody reads"],
    "groups/fraud-check": [/fraud-check is .* behind and has no members/],
    "groups/mailer": ["mailer-1", "leased"],
    "dead-letters": [/dead letters, for 2 reasons/],
    latency: ["Half of the produce requests", "shard 0"],
    clients: ["is the busiest", "search-index-1"],
    nodes: ["Node 1 has served for", "It is the only node"],
    events: ["client=setup"],
    "topics/nothing": ["UNKNOWN_TOPIC"],
  };
  for (const [hash, texts] of Object.entries(pages)) {
    await go(hash);
    for (const text of texts) await see(text);
    await accessible();
  }
});

test("the keyboard alone gets around", async (t) => {
  const { page, see } = await open(t, shop.url);
  await page.keyboard.type("gt");
  await see("clicks is the largest");
  await page.keyboard.type("jjk\n");
  await see("clicks takes");
  await page.keyboard.type("/wareh\n");
  await see("warehouse-1");
  await page.keyboard.type("?");
  await see("Next row, row before");
});

test("replay and seek show their dry run first, also through pulsectl console", async (t) => {
  const url = await firstLine(
    start("pulsectl", "console", "--brokers", shop.address),
    "stdout",
    "http",
  );
  assert.equal((await fetch(new URL("/api/v1/topics", url))).status, 404); // without the key
  const { page, go, see, press, fill } = await open(t, url);
  await go("dead-letters");
  await press("Replay these");
  await see("Back to");
  assert.doesNotMatch(shop.ctl("group list"), /dlq-replay/);
  await press("Replay");
  await see(/[1-9]\d* letters? sent again/);

  await go("groups/fraud-check");
  await press("Move the group");
  await fill("New place", "3");
  await press("Show what would change");
  await see("Then at");
  assert.match(shop.ctl("group lag fraud-check"), /payments +0 +0 /);
  await press("Move it");
  await page.getByRole("row", { name: /^payments 0 3 / }).waitFor();
});

test("with logins a user sees what the broker allows, and nobody else anything", async (t) => {
  const broker = await startBroker();
  for (const command of ["topic create mine", "topic create theirs", "user create ops --admin"])
    broker.ctl(command);
  const [secret] = broker.ctl("user create reader").match(/pmq_[\w-]+/);
  broker.ctl("grant consume mine --to reader");
  const { page, go, see, press, fill, accessible } = await open(t, broker.url);
  await see("This broker wants a login.");
  await accessible();
  await fill("User", "reader");
  await fill("Secret", "not the secret of this user");
  await press("Log in");
  await see("UNAUTHENTICATED");
  await fill("Secret", secret);
  await press("Log in");
  await see("needs the right operate");
  assert.equal(await page.evaluate(() => document.cookie), "");
  await go("topics");
  await see("1 topic.");
  await go("topics/mine/messages");
  await press("Send a message");
  await press("Send");
  await see("NOT_ALLOWED");
  await press("Cancel");
  await go("access");
  await see("You are user:reader.");
  await see("consume");
  await press("Log out");
  await see("This broker wants a login.");
});
