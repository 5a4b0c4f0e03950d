// A real broker and a real browser.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { createInterface } from "node:readline";
import axe from "axe-core";
import { chromium } from "playwright-core";

export const folder = mkdtempSync(`${tmpdir()}/console-`);
const children = [];
process.on("exit", () => {
  for (const child of children) child.kill("SIGKILL");
  rmSync(folder, { recursive: true, maxRetries: 5 });
});
// clients/check uses the same directory and flags, so Go links each program only once.
const programs = `${process.cwd()}/../../bin/clients`;
const flags = ["-buildvcs=false", "-ldflags=-w", "-o", `${programs}/`];
execFileSync(
  "go",
  ["build", ...flags, "./cmd/pulsemq", "./cmd/pulsectl", "./tools/system/traffic"],
  {
    cwd: "../..",
  },
);

export function start(program, ...args) {
  const child = spawn(`${programs}/${program}`, args, { env: { HOME: folder } });
  children.push(child);
  return child;
}

export async function firstLine(child, stream, text) {
  let said = "";
  const found = new Promise((resolve) => {
    createInterface(child[stream]).on("line", (line) => {
      said += `${line}\n`;
      if (line.includes(text)) resolve(line);
    });
  });
  return Promise.race([found, once(child, "close").then(() => assert.fail(said))]);
}

export async function startBroker(more = "", data = mkdtempSync(`${folder}/data-`)) {
  const settings = `storage.data-dir=${data} network.port=0 admin.port=0 kafka.port=off
    broker.shards=1 broker.reactors=1 broker.pin-threads=false memory.limit=256MiB storage.disk=posix
    storage.journal-size=16MiB storage.journal-file-size=4MiB storage.min-free=1MiB
    admin.trace-url=http://traces.test/{trace} ${more}`.trim();
  const child = start("pulsemq", ...settings.split(/\s+/).map((setting) => `--set=${setting}`));
  const { address, admin, kafka } = JSON.parse(await firstLine(child, "stderr", '"msg":"ready"'));
  const brokers = more.includes("cluster.") ? address : `unix:${data}/admin.sock`;
  const ctl = (args) =>
    execFileSync(`${programs}/pulsectl`, [`--brokers=${brokers}`, ...args.split(" ")], {
      encoding: "utf8",
      stdio: "pipe",
      timeout: 120_000,
    });
  const post = async (path, body) => {
    const response = await fetch(`http://${admin}/api/v1/${path}`, {
      method: "POST",
      headers: { "Content-Type": "application/json" },
      body: JSON.stringify(body),
    });
    const text = await response.text();
    assert.ok(response.ok, text);
    return text && JSON.parse(text);
  };
  return {
    child,
    data,
    address,
    kafka,
    ctl,
    post,
    get: async (path) => (await fetch(`http://${admin}/api/v1/${path}`)).json(),
    socket: `unix:${data}/admin.sock`,
    url: `http://${admin}/`,
  };
}

/** Free ports below those that the system hands out by itself. */
async function freeAddresses(count) {
  const found = [];
  for (let port = 10_000 + (process.pid % 1900); found.length < count; port++) {
    const server = createServer().listen(port, "127.0.0.1");
    if (await once(server, "listening").catch(() => false)) found.push(`127.0.0.1:${port}`);
    await once(server.close(), "close");
  }
  return found;
}

/** Starts a broker that keeps its data and the console's address when it is restarted. */
export async function startRestartable() {
  const [address] = await freeAddresses(1);
  const port = `admin.port=${address.split(":")[1]}`;
  const broker = await startBroker(port);
  broker.shutDown = () => {
    broker.child.kill();
    return once(broker.child, "close");
  };
  broker.restart = async () => Object.assign(broker, await startBroker(port, broker.data));
  return broker;
}

export async function startCluster() {
  const seeds = await freeAddresses(6);
  const ports = seeds.splice(3).map((address) => address.split(":")[1]);
  const nodes = await Promise.all(
    seeds.map((own, i) =>
      startBroker(`broker.node-id=${i + 1} network.port=${ports[i]}
    cluster.listen=${own} cluster.seeds=${seeds}`),
    ),
  );
  nodes[0].ctl("cluster health --exit-when-healthy");
  return nodes;
}

// The headless shell needs half the CPU time of the full browser.
const findBrowser = "command -v chromium-headless-shell || command -v chromium";
const browser = await chromium.launch({
  executablePath: process.env.CHROMIUM ?? execFileSync("sh", ["-c", findBrowser]).toString().trim(),
});

export async function stop() {
  await browser.close();
  for (const child of children) child.kill("SIGKILL");
}

/** Opens a page that fails its test by an exception, a broken policy, or a foreign request. */
export async function open(t, url, otherOrigin, options) {
  const page = await browser.newPage({ viewport: { width: 1400, height: 900 }, ...options });
  const faults = [];
  page.setDefaultTimeout(60_000);
  page.on("pageerror", (error) => faults.push(error.stack));
  const origins = [new URL(url).origin, otherOrigin];
  page.on("request", (r) => origins.includes(new URL(r.url()).origin) || faults.push(r.url()));
  page.on("console", (m) => {
    if (m.type() === "error" && !m.text().startsWith("Failed to load")) faults.push(m.text());
  });
  t.after(async () => {
    await page.close();
    assert.deepEqual(faults, []);
  });
  await page.goto(url);
  // A busy dialog swallows keys and clicks, and its text can look like the result of its action.
  const idle = page.locator("body:not(:has(dialog[open] .loading))");
  const site = {
    page,
    go: (hash) => page.evaluate(navigate, hash),
    see: (text) => idle.getByText(text).filter({ visible: true }).first().waitFor(),
    press: (name) => idle.getByRole("button", { name, exact: true }).last().click(),
    fill: (label, text) => page.getByLabel(label).last().fill(text),
    accessible: () => accessible(page),
    signIn: async (user, password) => {
      await site.fill("User", user);
      await site.fill("Password", password);
      await site.press("Sign in");
      await site.see("Sign out");
    },
    edit: async (setting, value) => {
      const name = new RegExp(`^${setting} `);
      await page.getByRole("row", { name }).getByRole("button").click();
      await site.fill("Value", value);
      await site.press("Save");
    },
  };
  return site;
}

/** Runs in the browser. The previous page stays visible until the hashchange event. */
async function navigate(hash) {
  const previous = location.href;
  location.assign(`#/${hash}`);
  if (location.href === previous) return;
  await new Promise((resolve) => addEventListener("hashchange", resolve, { once: true }));
}

async function accessible(page) {
  if (await page.evaluate(() => !globalThis.axe)) await page.evaluate(axe.source);
  for (const [colorScheme, options] of [
    ["light", {}],
    ["dark", { runOnly: ["color-contrast"] }],
  ]) {
    await page.emulateMedia({ colorScheme });
    const found = await page.evaluate(async (o) => {
      const { violations } = await globalThis.axe.run({
        ...o,
        resultTypes: ["violations"],
        preload: false,
      });
      return violations.map((v) => `${v.id}: ${v.nodes[0].html}`);
    }, options);
    assert.deepEqual(found, [], `${page.url()}, ${colorScheme}: ${found}`);
  }
}
