import assert from "node:assert/strict";
import { after, test } from "node:test";
import { firstLine, open, start, startBroker, startCluster, stop } from "./site.mjs";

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
    "": ["gets dead letters", "until on disk"],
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

test("hot keys are looked for on a click, and shown as text", async (t) => {
  const broker = await startBroker();
  broker.ctl("topic create visits --partitions 2");
  const hot = { key: "<b id=injected>\u202e\n", partition: 1 };
  const messages = [hot, hot, hot, { key_base64: "/w==", partition: 0 }];
  await fetch(`${broker.url}api/v1/topics/visits/messages`, {
    method: "POST",
    headers: { "Content-Type": "application/json" },
    body: JSON.stringify({ messages }),
  });
  const { page, go, see, press, accessible } = await open(t, broker.url);
  let asked = 0;
  page.on("request", (r) => r.url().includes("/keys") && asked++);
  await go("topics/visits");
  await press("Find hot keys");
  await see("Looked at 4 messages");
  await page.getByRole("row", { name: "<b id=injected>\\u{202e}\\u{a} 1 75 %" }).waitFor();
  await page.getByRole("row", { name: "Base64 /w== 0 25 %" }).waitFor();
  await accessible();
  for (const _ of [1, 2]) await page.waitForResponse(/api\/v1\/topics\/visits\?/);
  await see("Looked at 4 messages");
  assert.equal(asked, 1);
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
  await see(/\d waiting, 0 replayed/);
  await press("Replay these");
  await see("Back to");
  assert.doesNotMatch(shop.ctl("group list"), /dlq-replay/);
  await press("Replay");
  await see(/[1-9]\d* letters? sent again/);
  await see(/up to \d+ waiting, 0 to [1-9]\d* replayed/);
  await page
    .locator("td:nth-child(5)", { hasText: /^[1-9]\d*$/ })
    .first()
    .waitFor();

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
  assert.equal(await page.getByText("Create a user").count(), 0);
  await press("Log out");
  await see("This broker wants a login.");
});

test("an administrator lets a user in, and out", async (t) => {
  const broker = await startBroker();
  broker.ctl("topic create orders");
  const [own] = broker.ctl("user create ops --admin").match(/pmq_[\w-]+/);
  const { page, go, see, press, fill, accessible } = await open(t, broker.url);
  const told = async () => {
    const secret = await page.locator("dialog pre").textContent();
    await press("Close");
    const headers = { Authorization: `Basic ${btoa(`shop:${secret}`)}` };
    return async () => (await fetch(`${broker.url}api/v1/topics/orders`, { headers })).status;
  };
  await fill("User", "ops");
  await fill("Secret", own);
  await press("Log in");
  await see("Log out");
  await go("access");
  await press("Create a user");
  await fill("Name", "shop");
  await press("Create");
  assert.equal(await (await told())(), 403);
  await see("user:shop has 0 roles and 0 rights.");
  await press("Grant");
  await fill("Name of the topic", "ord*");
  await accessible();
  await press("Grant");
  await see("produce on topic:ord*");
  await accessible();
  await press("New secret");
  await press("Make it");
  assert.equal(await (await told())(), 200);
  for (const [verb, outcome] of [
    ["Revoke", "It may do nothing yet."],
    ["Disable", "user:shop is disabled."],
  ]) {
    await press(verb);
    await press(verb);
    await see(outcome);
  }
  await press("Delete");
  await press("Delete it");
  await see("You are user:ops.");
  assert.doesNotMatch(broker.ctl("user list"), /shop/);
});

test("a cluster changes a leader, drains a node, and shows one that is lost", async (t) => {
  const [first, , third] = await startCluster();
  first.ctl("topic create orders --partitions 3 --replicas 3");
  first.ctl("cluster balance --execute");
  const { page, go, see, press, accessible } = await open(t, first.url);
  await go("nodes");
  await see("All 3 nodes are up; every replica is in sync.");
  await go("topics/orders/replicas");
  await see("in sync");
  await accessible();
  await press("Change leader");
  const to = await page.locator("dialog select").inputValue();
  await press("Show what would move");
  await press("Give the order");
  await page.locator("dialog").waitFor({ state: "hidden" });
  assert.match(first.ctl("events"), new RegExp(`action=transfer.* node=${to} partition=\\d`));
  await go("nodes");
  await press("Balance");
  await see("0 B to copy.");
  await accessible();
  await press("Give the order");

  await page.getByRole("link", { name: "Node 3", exact: true }).click();
  await press("Drain");
  await see("to copy.");
  assert.doesNotMatch(first.ctl("cluster nodes"), /draining/);
  await press("Give the order");
  await see("Node 3 is draining, and leads 0 partitions.");
  await press("Use again");
  await press("Give the order");
  await see("Node 3 has served for");

  third.child.kill("SIGKILL");
  await see("Replace its disk");
  await go("nodes");
  await see("1 of 3 nodes is down; every partition serves.");
  await see("not in sync: 3");
  await accessible();
});

test("messages and schedules are planned, seen and called off", async (t) => {
  const { page, go, see, press, fill, accessible } = await open(t, shop.url);
  await go("topics/mails/messages");
  await press("Send a message");
  await fill("Value", "your cart waits");
  await fill("Id, against", "cart-7");
  await fill("Deliver after", "2027-01-31T12:00");
  await press("Send");
  await see("is neither like");
  await fill("Deliver after", "2h");
  await page.getByLabel("Priority").selectOption("2");
  await accessible();
  await press("Send");
  await page.getByRole("row", { name: /cart-7 your cart waits 2/ }).waitFor();
  const { items } = await (await fetch(`${shop.url}api/v1/topics/mails/scheduled`)).json();
  assert.equal(Math.round((Date.parse(items[0].deliver_at) - Date.now()) / 3_600_000), 2);
  await press("Add a schedule");
  await fill("Name", "digest");
  await fill("Cron", "@yearly");
  await fill("Value", "news");
  await press("Add");
  await press("Message");
  await see('"value": "news"');
  await press("Close");
  await accessible();
  await press("Call off");
  await see("That is 1 message.");
  await press("Call them off");
  await see("No message waits.");
  await press("End");
  await press("End it");
  await see("No schedule recurs.");
});

test("a queue group is limited, paused and resumed", async (t) => {
  const { page, go, see, press, fill } = await open(t, shop.url);
  await go("groups/mailer");
  await page
    .getByRole("row", { name: /^max.rate/ })
    .getByRole("button")
    .click();
  await fill("Value", "500");
  await press("Change");
  await see("500 its own");
  await press("Pause");
  await press("Pause it");
  await see("mailer is paused.");
  await press("Resume");
  await press("Resume it");
  await see("mailer keeps up.");
});
