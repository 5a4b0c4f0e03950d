import assert from "node:assert/strict";
import { readdirSync, rmSync } from "node:fs";
import { after, test } from "node:test";
import { identityProviderTests } from "./identity.mjs";
import { inputTests } from "./input.mjs";
import { failedJobTests } from "./jobs.mjs";
import { openTransaction } from "./kafka.mjs";
import { sessionTests } from "./sessions.mjs";
import { firstLine, open, start, startBroker, startCluster, stop } from "./site.mjs";

after(stop);
const shop = await startBroker();
start("traffic", shop.address);

test("a topic's lifecycle, and a broker that stops", async (t) => {
  const broker = await startBroker();
  const { page, see, press, fill, accessible } = await open(t, broker.url);
  await see("No topics yet");
  await press("Create topic");
  await fill("Name", "no/name");
  await press("Create");
  await see("INVALID_NAME");
  await accessible();
  await fill("Name", "hello");
  await press("Create");
  await see("0 messages");

  await page.getByRole("link", { name: "Messages" }).click();
  await press("Live tail");
  await see("Live: 0 messages scanned");
  await press("Send message");
  await fill("Value", '{"id":9007199254740993,"note":"<b id=injected>"}');
  await fill("Headers", `traceparent=00-${"a".repeat(32)}-${"b".repeat(16)}-01`);
  await press("Send");
  await see('"id": 9007199254740993');
  assert.equal(await page.locator("#injected").count(), 0);
  assert.equal(
    await page.getByText("View trace").getAttribute("href"),
    `http://traces.test/${"a".repeat(32)}`,
  );
  await fill("Filter", "value.id=1");
  await page.waitForResponse(/api\/v1\/topics\/hello\?/); // what is typed outlasts a refresh
  await press("Search");
  await see("Search complete: 1 message scanned.");
  await see("No messages found.");

  await page.getByRole("link", { name: "Settings" }).click();
  await page
    .getByRole("row", { name: /^retention.ms/ })
    .getByRole("button")
    .click();
  await fill("Value", "3h");
  await press("Save");
  await see("retention 3h");
  await press("Delete topic");
  await see("This permanently deletes 1 message.");
  assert.match(broker.ctl("topic list"), /hello/);
  await press("Delete topic");
  await see("0 topics");

  broker.child.kill();
  await see("Disconnected");
  await see("Showing data from");
});

const pages = {
  "": ["Overview", "warning", "Until durable"],
  topics: ["Topics", "5 topics"],
  "topics/orders": ["orders", "8 partitions", "warehouse", "shop-orders"],
  "topics/orders/messages": ["orders", /50 messages scanned, back to/],
  "topics/orders/scheduled": ["orders", "No cron schedules."],
  "topics/orders/remote": ["orders", "This topic is not tiered."],
  "topics/orders/settings": ["orders", "retention.bytes"],
  groups: ["Groups", "No consumers"],
  "groups/fraud-check": ["fraud-check", "No consumers are connected."],
  "groups/mailer": ["mailer", "mailer-1", "In flight"],
  queues: ["Queues", "1 queue", "on emails"],
  "dead-letters": ["Dead letters", "2 failure reasons"],
  transactions: ["Transactions", "No open transactions."],
  latency: ["Latency", "Produce p50", "shard 0"],
  clients: ["Clients", "busiest first", "search-index-1"],
  nodes: ["Node 1", "Up for", "This is the only node"],
  events: ["Events", "client=setup"],
  access: ["Access", "Authentication is off"],
  "topics/nothing": ["nothing", "UNKNOWN_TOPIC"],
};

async function assertFitsPhone(page) {
  await page.setViewportSize({ width: 390, height: 800 });
  const cutOff = await page.evaluate(() =>
    [...document.querySelectorAll("html, .scroll")]
      .filter((e) => e.scrollWidth > e.clientWidth)
      .map((e) => e.textContent.slice(0, 200)),
  );
  assert.deepEqual(cutOff, [], `${page.url()} must not scroll sideways`);
}

test("every page has its title, is accessible in light and dark, and fits a phone", async (t) => {
  const { page, go, see, accessible } = await open(t, shop.url);
  for (const [hash, [title, ...texts]] of Object.entries(pages)) {
    await page.setViewportSize({ width: 1400, height: 900 });
    await go(hash);
    await page.getByRole("heading", { level: 1, name: title, exact: true }).waitFor();
    for (const text of texts) await see(text);
    await accessible();
    await assertFitsPhone(page);
    const { height } = await page.locator("header").boundingBox();
    assert.ok(height < 80, `the header of #/${hash} is ${height} px high, want less than 80`);
  }
  await page.getByRole("button", { name: "Menu" }).click();
  await page.getByRole("link", { name: "Groups" }).click();
  await see("1 queue group");
});

test("a page shows its title and breadcrumbs while it loads", async (t) => {
  const { page, go, see } = await open(t, shop.url);
  let release;
  const released = new Promise((resolve) => {
    release = resolve;
  });
  await page.route(/api\/v1\/groups\/mailer\?/, (route) => released.then(() => route.continue()));
  await go("groups/mailer");
  await page.getByRole("heading", { level: 1, name: "mailer" }).waitFor();
  await see("Loading…");
  assert.match(await page.getByLabel("Breadcrumbs").innerText(), /^Groups \/ mailer$/);
  release();
  await page.getByRole("link", { name: "emails.dead" }).first().click();
  await see("550 no such mailbox");
  assert.match(
    await page.getByRole("button", { name: "Delete all" }).getAttribute("class"),
    /danger/,
  );
});

test("alerts are counted consistently, and their commands are copyable text", async (t) => {
  const { page, see, press } = await open(t, shop.url);
  const command = "pulsectl topic describe <b id=injected>";
  const alert = { alarm: "Test", scope: "cluster", subject: "", summary: "Test", page: "" };
  const texts = { detail: "a single ` stays", next: `Run \`${command}\` first.` };
  const findings = ["act", "watch", "watch"].map((severity) => ({ ...alert, ...texts, severity }));
  const overview = await (await fetch(`${shop.url}api/v1/overview`)).json();
  await page.route(/api\/v1\/overview/, (route) =>
    route.fulfill({ json: { ...overview, findings } }),
  );
  await see("a single ` stays");
  for (const where of ["header", ".status"]) {
    assert.match(await page.locator(where).innerText(), /1 critical\s+▲\s2 warnings/);
  }
  assert.equal(await page.locator("#injected").count(), 0);
  await page.context().grantPermissions(["clipboard-read", "clipboard-write"]);
  await press("Copy");
  await see("Copied");
  assert.equal(await page.evaluate(() => navigator.clipboard.readText()), command);
});

test("the Latency page does not blame the disk for a slow fsync stage", async (t) => {
  const { page, go, see } = await open(t, shop.url);
  const overview = await (await fetch(`${shop.url}api/v1/overview`)).json();
  const stages = ["produce", "sync"].map((name) => ({ name, p50: 0.1, p99: 0.2, p999: 0.3 }));
  const threads = [{ name: "shard 0", busy: 0.1 }];
  Object.assign(overview.brokers[0], { stages, threads });
  await page.route(/api\/v1\/overview/, (route) => route.fulfill({ json: overview }));
  await go("latency");
  await see("A slow disk or a busy CPU can cause this");
  threads[0].busy = 0.9;
  await see("CPU is the likely bottleneck: shard 0 is 90% busy.");
});

test("shards show their load and busiest partitions, with names as text", async (t) => {
  const broker = await startBroker("broker.shards=2");
  broker.ctl("topic create orders --partitions 2");
  const { page, go, see, accessible } = await open(t, broker.url);
  await go("topics/orders");
  for (const shard of [0, 1]) await see(new RegExp(`^\\d+% of shard ${shard}$`));

  const overview = await (await fetch(`${broker.url}api/v1/overview`)).json();
  const [node] = overview.brokers;
  node.stages = [{ name: "produce", p50: 0.1, p99: 0.2, p999: 0.3 }];
  Object.assign(node.threads[1], {
    busy: 0.95,
    busiest_partitions: [
      { topic: "orders", partition: 1, load: 0.8 },
      { topic: "<b id=injected>", partition: 0, follower: true, load: 0.1 },
      { topic: "__groups", partition: 7, load: 0.05 },
    ],
  });
  await page.route(/api\/v1\/overview/, (route) => route.fulfill({ json: overview }));
  await go("latency");
  await see("shard 1 is 95% busy. Its busiest partition is orders/1.");
  await go("nodes");
  await see("Is it safe to restart?");
  const row = page.getByRole("row", {
    name: "shard 1 95% orders/1 80%, <b id=injected>/0 follower 10%, __groups/7 5%",
  });
  await row.waitFor();
  assert.equal(await row.getByRole("link").count(), 2);
  assert.equal(await page.locator("#injected").count(), 0);
  await accessible();
  await assertFitsPhone(page);
  await page.getByRole("link", { name: "orders/1" }).click();
  await see("Messages by partition");
});

test("the Latency page names the causes of slow requests", async (t) => {
  const broker = await startBroker();
  const { page, go, see, accessible } = await open(t, broker.url);
  await go("latency");
  await see("No slow requests.");
  const traffic = start("traffic", broker.address);
  t.after(() => traffic.kill());
  for (const name of [/^Fsyncs/, /^Gaps/, /^Produce(?! \()/])
    await page.getByRole("img", { name }).locator("rect.in").first().waitFor();
  broker.child.kill("SIGSTOP");
  await page.waitForTimeout(1500);
  broker.child.kill("SIGCONT");
  await page
    .getByRole("row", { name: /\d\ss Pause: The whole process/ })
    .first()
    .waitFor();

  const items = [
    { cause: "disk", fsync_ms: "83", background: "writeback,compaction" },
    { cause: "follower", followers: "2,3", timed_out: "true" },
    { cause: "thread" },
  ].map((fields) => ({
    time: new Date().toISOString(),
    node: 1,
    fields: { took_ms: "84", topic: "orders", partition: "3", shard: "0", ...fields },
  }));
  await page.route(/api\/v1\/events/, (route) => route.fulfill({ json: { items } }));
  await see("Disk: An fsync took 83 ms. Background work: writeback, compaction.");
  await see("Follower: Waited for node 2 and node 3. The request timed out.");
  await see("Thread: Shard 0 was busy");
  await accessible();
  await assertFitsPhone(page);
});

test("hot keys are sampled on a click, and shown as text", async (t) => {
  const broker = await startBroker();
  broker.ctl("topic create visits --partitions 2");
  const hot = { key: "<b id=injected>\u202e\n", partition: 1 };
  const messages = [hot, hot, hot, { key_base64: "/w==", partition: 0 }];
  await broker.post("topics/visits/messages", { messages });
  const { page, go, see, press, accessible } = await open(t, broker.url);
  let asked = 0;
  page.on("request", (r) => r.url().includes("/keys") && asked++);
  await go("topics/visits");
  await press("Find hot keys");
  await see("Sampled 4 messages");
  await page.getByRole("row", { name: "<b id=injected>\\u{202e}\\u{a} 1 75%" }).waitFor();
  await page.getByRole("row", { name: "Base64 /w== 0 25%" }).waitFor();
  await accessible();
  for (const _ of [1, 2]) await page.waitForResponse(/api\/v1\/topics\/visits\?/);
  await see("Sampled 4 messages");
  assert.equal(asked, 1);
});

test("the console can be navigated by keyboard", async (t) => {
  const { page, see } = await open(t, shop.url);
  await page.keyboard.type("gt");
  await page.getByRole("heading", { level: 1, name: "Topics" }).waitFor();
  await see("5 topics");
  await page.keyboard.type("jjk\n");
  await see("shop-clicks");
  await page.keyboard.type("/wareh");
  await see("warehouse-1"); // the dialog lists this client, and so does the group's page
  await page.keyboard.press("Enter");
  await page.getByRole("heading", { level: 1, name: "warehouse" }).waitFor();
  await see("warehouse-1");
  await page.keyboard.type("?");
  await see("Next row, previous row");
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
  await see(/\d waiting, 0 replayed, 0 discarded/);
  await press("Replay these");
  await see("Destination topic");
  assert.doesNotMatch(shop.ctl("group list"), /dlq-replay/);
  await press("Replay");
  await see(/Replayed [1-9]\d* messages?\./);
  await see(/\d waiting, [1-9]\d* replayed, 0 discarded/);

  await go("groups/fraud-check");
  await press("Reset offsets");
  await fill("Reset to", "3");
  await press("Preview");
  await see("New offset");
  assert.match(shop.ctl("group lag fraud-check"), /payments +0 +0 /);
  await press("Reset offsets");
  await page.getByRole("row", { name: /^payments 0 3 / }).waitFor();
});

test("a user with one topic gets a working overview and no forbidden buttons", async (t) => {
  const broker = await startBroker();
  for (const command of ["topic create mine", "topic create theirs", "user create ops --admin"])
    broker.ctl(command);
  const [secret] = broker.ctl("user create reader").match(/pmq_[\w-]+/);
  broker.ctl("grant consume mine --to reader");
  const { page, go, see, press, fill, accessible } = await open(t, broker.url);
  await see("This broker requires authentication.");
  await accessible();
  await fill("User", "reader");
  await fill("Password", "not the secret of this user");
  await press("Sign in");
  await see(/^Wrong user name or password$/);
  await fill("Password", secret);
  await press("Sign in");
  await see("Your topics");
  assert.equal(await page.evaluate(() => document.cookie), "");
  assert.equal(await page.getByRole("link", { name: /theirs|Nodes/ }).count(), 0);
  await page.getByRole("link", { name: "mine" }).click();
  await see("Find hot keys");
  for (const [hash, loaded] of [
    ["topics", "1 topic"],
    ["topics/mine/messages", "No messages found."],
    ["topics/mine/settings", "retention.bytes"],
  ]) {
    await go(hash);
    await see(loaded);
    const forbidden = page.getByRole("button", { name: /Create|Send|Edit|Add|Delete/ });
    assert.deepEqual(await forbidden.allInnerTexts(), [], `#/${hash}`);
  }
  await go("topics/theirs");
  await see("NOT_ALLOWED");
  await go("nodes");
  await see("You need the operate permission");
  await go("access");
  await see("Signed in as user:reader");
  await see("consume");
  assert.equal(await page.getByText("Create user").count(), 0);
  await press("Sign out");
  await see("This broker requires authentication.");
});

sessionTests();
identityProviderTests();

test("an administrator grants and revokes a user's access", async (t) => {
  const broker = await startBroker();
  broker.ctl("topic create orders");
  const [own] = broker.ctl("user create ops --admin").match(/pmq_[\w-]+/);
  const { page, go, see, press, fill, accessible } = await open(t, broker.url);
  const told = async () => {
    const secret = await page.locator("dialog code").textContent();
    await press("Close");
    const headers = { Authorization: `Basic ${btoa(`shop:${secret}`)}` };
    return async () => (await fetch(`${broker.url}api/v1/topics/orders`, { headers })).status;
  };
  await fill("User", "ops");
  await fill("Password", own);
  await press("Sign in");
  await see("Sign out");
  await go("access");
  await press("Create user");
  await fill("Name", "shop");
  await press("Create");
  assert.equal(await (await told())(), 403);
  await see("0 roles · 0 permissions");
  await press("Grant");
  await fill("Topic, group or transactional ID", "ord*");
  await accessible();
  await press("Grant");
  await see("produce on topic:ord*");
  await accessible();
  await press("Reset password");
  await press("Generate password");
  assert.equal(await (await told())(), 200);
  await press("Revoke");
  await press("Revoke");
  await see("No roles or permissions yet.");
  await press("Grant");
  await page
    .getByRole("combobox", { name: "Permission or role" })
    .selectOption("manage on transaction");
  await fill("Topic, group or transactional ID", "<b id=injected>: *");
  await press("Grant");
  await see("manage on transaction:<b id=injected>: *");
  assert.match(broker.ctl("access export"), /manage on transaction:<b id=injected>: \*/);
  for (const [verb, outcome] of [
    ["Revoke", "No roles or permissions yet."],
    ["Disable", /Disabled$/],
  ]) {
    await press(verb);
    await press(verb);
    await see(outcome);
  }
  await press("Delete");
  await see("This permanently deletes user:shop");
  await press("Delete");
  await see("Signed in as user:ops");
  assert.doesNotMatch(broker.ctl("user list"), /shop/);
});

test("an administrator creates and deletes ACLs", async (t) => {
  const broker = await startBroker();
  broker.ctl("topic create orders");
  const [own] = broker.ctl("user create ops --admin").match(/pmq_[\w-]+/);
  const [secret] = broker.ctl("user create shop").match(/pmq_[\w-]+/);
  broker.ctl("access acl create allow User:* all topic ord --prefix");
  broker.ctl("access acl create allow User:CN=<i>x</i> read group g");
  const headers = { Authorization: `Basic ${btoa(`shop:${secret}`)}` };
  const status = async () => (await fetch(`${broker.url}api/v1/topics/orders`, { headers })).status;
  const { page, go, see, press, fill, signIn, accessible } = await open(t, broker.url);
  await signIn("ops", own);
  await go("access");
  await see("User:CN=<i>x</i>");
  await press("Create ACL");
  await page.getByRole("combobox", { name: "Effect" }).selectOption("deny");
  await page.getByRole("combobox", { name: "Operation" }).selectOption("all");
  await fill("Principal", "User:shop");
  await fill("Resource name", "ord*");
  await press("Create");
  await see("matches no topic");
  await accessible();
  await fill("Resource name", "orders");
  await press("Create");
  await see("topic:orders");
  await accessible();
  assert.equal(await status(), 403);

  await page.getByRole("link", { name: "user:shop" }).click();
  await see("Reset password");
  await see("topic:ord (prefix)");
  const deny = page.getByRole("row", { name: /Deny/ });
  await deny.getByRole("button").click();
  await see("Clients may gain access");
  await press("Delete");
  await deny.waitFor({ state: "detached" });
  assert.equal(await status(), 200);

  // A user who has only ACLs gets the buttons that they allow.
  await press("Sign out");
  await see("This broker requires authentication.");
  await signIn("shop", secret);
  await go("topics");
  await see("Create topic");
});

test("a cluster changes a leader, drains a node, and shows one that is lost", async (t) => {
  const [first, , third] = await startCluster();
  first.ctl("topic create orders --partitions 3 --replicas 3");
  first.ctl("cluster balance --execute");
  const { page, go, see, press, accessible } = await open(t, first.url);
  await go("nodes");
  await see("3 of 3 nodes up · all replicas in sync");
  await go("topics/orders/replicas");
  await see(/^In sync$/);
  await accessible();
  await press("Change leader");
  const to = await page.locator("dialog select").inputValue();
  await press("Preview");
  await press("Apply");
  await page.locator("dialog").waitFor({ state: "hidden" });
  assert.match(first.ctl("events"), new RegExp(`action=transfer.* node=${to} partition=\\d`));
  await go("nodes");
  await press("Rebalance");
  await see("0 B to copy.");
  await accessible();
  await press("Rebalance");

  await page.getByRole("link", { name: "Node 3", exact: true }).first().click();
  await press("Drain");
  await see("to copy.");
  assert.doesNotMatch(first.ctl("cluster nodes"), /draining/);
  await press("Drain");
  await see("draining · leads 0 partitions");
  await press("Undrain");
  await see("to copy.");
  await press("Undrain");
  await see(/^Drain$/);

  // The first consumer makes the cluster create its internal topic.
  await first.post("topics/orders/messages", { messages: [{ value: "job" }] });
  await first.post("groups/workers/lease", { topic: "orders", wait_seconds: 30 });
  third.child.kill("SIGKILL");
  await see("Replace disk");
  await go("nodes");
  await see("2 of 3 nodes up");
  await see("Out of sync on node 3");
  const unhealthy = page
    .locator("section", { hasText: "Unhealthy partitions" })
    .locator("tbody tr");
  for (const hasText of ["orders", "__groups"])
    await unhealthy.filter({ hasText }).first().waitFor();
  assert.match(await unhealthy.first().innerText(), /^orders/);
  assert.match(await unhealthy.last().innerText(), /^__/);
  await accessible();
  await go("events");
  await see("This list is incomplete: node 3 is not included");
  await see(/another node is down.*peer=3/);
  await go("clients");
  await see("busiest first");
  await see("This list is incomplete: node 3 is not included");
  await go("groups");
  await see("These numbers leave out any partitions led by node 3.");
  await go("");
  await see("2 of 3 nodes up");
  await page.locator(".alerts .down", { hasText: "Node 3" }).waitFor();
  await accessible();
});

test("messages and schedules are created, listed and canceled", async (t) => {
  const { page, go, see, press, fill, accessible } = await open(t, shop.url);
  await go("topics/emails/messages");
  await press("Send message");
  await fill("Value", "your cart waits");
  await fill("Deduplication ID", "cart-7");
  await fill("Delay or", "2027-01-31T12:00");
  await press("Send");
  await see("is not valid");
  await fill("Delay or", "2h");
  await page.getByLabel("Priority").selectOption("2");
  await accessible();
  await press("Send");
  await page.getByRole("row", { name: /cart-7 your cart waits 2/ }).waitFor();
  const { items } = await (await fetch(`${shop.url}api/v1/topics/emails/scheduled`)).json();
  assert.equal(Math.round((Date.parse(items[0].deliver_at) - Date.now()) / 3_600_000), 2);
  await press("Add schedule");
  await fill("Name", "digest");
  await fill("Cron", "@yearly");
  await fill("Value", "news");
  await press("Add");
  await press("View message");
  await see('"value": "news"');
  await press("Close");
  await accessible();
  await press("Cancel");
  await press("Cancel message");
  await see("No scheduled messages.");
  await press("Delete");
  await press("Delete schedule");
  await see("No cron schedules.");
});

test("a queue group is limited, paused and resumed", async (t) => {
  const { page, go, see, press, fill } = await open(t, shop.url);
  await go("groups/mailer");
  await page
    .getByRole("row", { name: /^max.rate/ })
    .getByRole("button")
    .click();
  await fill("Value", "500");
  await press("Save");
  await see("500 custom");
  await press("Pause");
  await press("Pause");
  await see("Paused · Queue group");
  await press("Resume");
  await press("Resume");
  await see("Keeping up · Queue group");
});

test("a queue is created, and its jobs are retried, canceled and replayed one at a time", async (t) => {
  const broker = await startBroker();
  const { page, go, see, press, fill, accessible } = await open(t, broker.url);
  await go("queues");
  await see("No queues yet.");
  await press("Create queue");
  await fill("Name", "hooks");
  await fill("Partitions", "1");
  await press("Create");
  await see("No jobs are waiting for a retry.");
  const lease = async (max) =>
    (await broker.post("groups/hooks/lease", { topic: "hooks", max, lease_seconds: 600 })).items;
  await broker.post("topics/hooks/messages", {
    messages: [{ value: "a" }, { value: "b", id: "hook-b" }],
  });
  const failure = { outcome: "nack", seconds: 3600, reason: "<b id=injected>503" };
  const jobs = (await lease(2)).map(({ receipt }) => ({ receipt, ...failure }));
  await broker.post("groups/hooks/settle", { jobs });
  await page.getByRole("row", { name: /@1 hook-b 1 .*<b id=injected>503 b Retry now/ }).waitFor();
  assert.equal(await page.getByRole("row", { name: /^hooks\/0@1 / }).count(), 1);
  assert.equal(await page.locator("#injected").count(), 0);
  await accessible();
  await press("Retry now");
  await see("This retries 1 job");
  await press("Retry");
  assert.deepEqual(
    (await lease(1)).map((job) => [job.value, job.attempt]),
    [["b", 2]],
  );
  await page.getByRole("row", { name: /@1 .*Retry now/ }).waitFor({ state: "hidden" });
  await press("Cancel");
  await see("The job fails permanently.");
  await press("Cancel retry");
  await see("No jobs are waiting for a retry.");
  await go("queues");
  await page.getByRole("row", { name: /^hooks on hooks 1 0 1 0 0 1 / }).waitFor();
  await page.getByRole("link", { name: "1", exact: true }).click();
  await press("Replay");
  await see("Destination topic");
  await press("Replay");
  await see("0 waiting, 1 replayed");

  await go("topics/hooks/settings");
  await page
    .getByRole("row", { name: /^message.ttl.ms/ })
    .getByRole("button")
    .click();
  await fill("Value", "1ms");
  await press("Save");
  await see("up to 2 unfinished jobs expire sooner");
  assert.doesNotMatch(broker.ctl("topic describe hooks"), /message.ttl.ms +1ms/);
  await press("Save anyway");
  await see("1ms custom");
});

failedJobTests();
inputTests();

test("a transaction is aborted after a confirmation, but not a later one with its ID", async (t) => {
  const broker = await startBroker("kafka.port=0");
  broker.ctl("topic create orders");
  const id = "eu/../~<b id=injected>%2F?";
  await openTransaction(broker.kafka, id, "orders");
  const { page, go, see, press, accessible } = await open(t, broker.url);
  await go("transactions");
  await see(id);
  await page.getByRole("row", { name: / open till.* orders\/0 0 Abort$/ }).waitFor();
  await accessible();
  await press("Abort");
  await see("Its messages will be discarded");
  assert.equal(await page.locator("#injected").count(), 0);

  await openTransaction(broker.kafka, id, "orders");
  await press("Abort");
  await see("that transaction has already ended");
  await press("Cancel");
  await page.reload();
  await press("Abort");
  await see("Its messages will be discarded");
  await press("Abort");
  await see("No open transactions.");

  await openTransaction(broker.kafka, "..", "orders");
  await page.reload();
  await press("Abort");
  await see("Its messages will be discarded");
  await press("Abort");
  await see("This ID can't be part of a URL.");

  const partial = { items: [], missing: "partition 3 is unavailable" };
  await page.route("**/v1/transactions?*", (route) => route.fulfill({ json: partial }));
  await page.reload();
  await see("This list is incomplete: partition 3 is unavailable");
});

test("a tiered topic is flushed and verified, and a missing object is reported", async (t) => {
  const broker = await startBroker("storage.retention-interval=1s local.retention.bytes=0");
  broker.ctl("topic create events --config remote.storage.enable=true");
  broker.ctl("topic create copy --config mirror=true");
  for (let i = 0; i < 3; i++) {
    await broker.post("topics/events/messages", { messages: [{ value: "v".repeat(500_000) }] });
  }
  const { page, go, see, press, accessible } = await open(t, broker.url);
  await go("topics/copy");
  await see("read-only mirror");
  await go("topics/events");
  await see(/^tiered$/);
  await page.getByRole("link", { name: "Tiered storage" }).click();
  await press("Upload restore points");
  await press("Upload");
  await see("Flushed 1 partition.");
  await press("Close");
  // The leader would upload a missing object again, so wait until all three messages are offloaded.
  await page.getByRole("row", { name: /^0 ok 0 3 3 3 .* 1\.4 MiB/ }).waitFor();
  await accessible();

  const keys = readdirSync(`${broker.data}/remote`, { recursive: true });
  rmSync(`${broker.data}/remote/${keys.find((key) => key.includes("/data/"))}`);
  await press("Verify objects");
  await press("Verify");
  await page
    .getByRole("dialog")
    .getByText("has 1 missing or corrupt object in the bucket")
    .waitFor();
  await press("Close");
  await go("nodes");
  await page.getByRole("row", { name: /^events missing objects/ }).waitFor();
  await accessible();
  await go("");
  await page.getByRole("link", { name: "Objects of topic events are missing" }).click();
  await see("In the bucket");
});
