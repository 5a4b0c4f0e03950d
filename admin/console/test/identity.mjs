// Tokens and single sign-on with a real identity provider.
import assert from "node:assert/strict";
import { once } from "node:events";
import { renameSync, writeFileSync } from "node:fs";
import { describe, test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { clientSecret, startProvider } from "./provider.mjs";
import { firstLine, folder, open, start, startBroker } from "./site.mjs";

const tokenSeconds = 8;

async function until(reached) {
  while (!reached()) await setTimeout(50);
}

/** Waits until the token that the provider has issued most recently has expired. */
function outliveToken() {
  return setTimeout(tokenSeconds * 1000 + 100);
}

async function produce(broker, value) {
  const child = start("pulsectl", `--brokers=${broker.socket}`, "produce", "mine");
  child.stdin.end(`${value}\n`);
  assert.deepEqual(await once(child, "close"), [0, null]);
}

async function singleSignOn(t) {
  const provider = await startProvider(t, tokenSeconds);
  writeFileSync(`${folder}/client-secret`, `${clientSecret}\n`);
  const broker = await startBroker(`oidc.issuer=${provider.issuer} oidc.audience=pulsemq,console
    oidc.console-client-id=console oidc.console-secret-file=${folder}/client-secret`);
  provider.serve(`${broker.url}console/`);
  broker.ctl("topic create mine");
  broker.ctl("topic create inbox");
  broker.ctl("grant consume mine --as mailer --to group:developers");
  broker.ctl("grant produce inbox --to group:developers");
  const { page, go, see, press, accessible } = await open(t, broker.url, provider.issuer);
  await see("Sign in with SSO");
  await accessible();

  await page.goto(`${broker.url}console/?code=planted&state=planted`);
  await see("not started in this browser tab");
  await press("Sign in with SSO");
  await press("Deny");
  await see("refused the sign-in: <b>not today</b>");

  await go("topics/mine/messages");
  await press("Sign in with SSO");
  await press("Allow");
  await see("token:dana");
  assert.equal(page.url(), `${broker.url}console/#/topics/mine/messages`);
  assert.equal(await page.evaluate(() => document.cookie + sessionStorage.length), "0");

  await press("Live tail");
  await see("Live: 0 messages scanned");
  provider.rotate();
  await outliveToken();
  await produce(broker, "after a renewal");
  await see("Live: 1 message scanned");
  assert.ok(provider.refreshes > 0);

  for (const [hash, loaded, offered] of [
    ["", "Your topics", []],
    ["topics/mine/settings", "retention.bytes", []],
    ["topics/inbox/messages", "You don't have permission to read", ["Send message"]],
  ]) {
    await go(hash);
    await see(loaded);
    assert.deepEqual(await page.locator("main button").allInnerTexts(), offered, `#/${hash}`);
  }

  provider.userExists = false;
  await see("This broker requires authentication.");
}

async function keyRotation(t) {
  const [people, services] = [await startProvider(t, 60), await startProvider(t, tokenSeconds)];
  writeFileSync(`${folder}/issuers`, `ci: {issuer: "${services.issuer}", audience: pulsemq}`);
  const broker = await startBroker(`oidc.issuer=${people.issuer} oidc.audience=pulsemq
    oidc.extra-issuers-file=${folder}/issuers`);
  broker.ctl("topic create mine");
  broker.ctl("grant consume mine --as billing --to token:ci:worker");
  const headers = { Authorization: `Bearer ${await people.serviceToken()}` };
  const namesake = await fetch(`${broker.url}api/v1/topics/mine`, { headers });
  assert.equal(namesake.status, 403, "the other issuer's worker has no permission");

  const file = `${folder}/token`;
  const renew = async () => {
    writeFileSync(`${file}.new`, await services.serviceToken());
    renameSync(`${file}.new`, file);
  };
  await renew();
  let renewed;
  const renewing = setInterval(() => {
    renewed = Promise.all([renewed, renew()]);
  }, 500);
  const flags = `--brokers=${broker.address} --token-file=${file} -g billing --from=start -n 2`;
  const consumer = start("pulsectl", "consume", "mine", ...flags.split(" "));
  try {
    let output = "";
    consumer.stdout.on("data", (data) => (output += data));
    await Promise.all([produce(broker, "before"), firstLine(consumer, "stdout", "before")]);
    services.rotate();
    await outliveToken();
    await produce(broker, "after");
    await until(() => consumer.exitCode !== null && consumer.stdout.closed);
    assert.deepEqual([consumer.exitCode, output], [0, "before\nafter\n"]);
  } finally {
    clearInterval(renewing);
    await renewed; // a request in flight would fail when the provider closes
  }
}

async function tokenSignIn(t) {
  const provider = await startProvider(t, 2 * tokenSeconds);
  const broker = await startBroker(`oidc.issuer=${provider.issuer} oidc.audience=pulsemq`);
  broker.ctl("topic create mine");
  broker.ctl("grant consume mine --to token:worker");
  const { page, see, signIn } = await open(t, broker.url);
  await see("This broker requires authentication.");
  await signIn("", await provider.serviceToken());
  await see("Your topics");
  await see("This broker requires authentication.");
  assert.equal(await page.getByText("token:worker").count(), 0);
}

export function identityProviderTests() {
  describe("with an OpenID Connect server", { concurrency: true, timeout: 120_000 }, () => {
    test("single sign-on outlives its tokens, and ends with the account", singleSignOn);
    test("a session that began with a token ends when the token expires", tokenSignIn);
    test("a consumer keeps running while its issuer replaces its key", keyRotation);
  });
}
