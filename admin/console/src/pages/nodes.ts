// The cluster, and one node. A broker that is alone has only the second.
import { html, type TemplateResult } from "lit-html";
import { call, past } from "../api";
import { bar, lineChart, spanChoice } from "../chart";
import {
  code,
  columns,
  figures,
  findings,
  findingsOf,
  flagged,
  headline,
  section,
  table,
} from "../parts";
import type { Broker, Overview, Setting } from "../schema";
import { href, overview, type Page, type Route, state, type View } from "../state";
import { bytes, count, counted, exact, percent, seconds } from "../words";
import { threadSection } from "./latency";
import { described } from "./topic-settings";

function clusterView(o: Overview): View {
  const down = o.brokers.filter((b) => b.error).length;
  const all = counted(o.brokers.length, "node");
  const sentence = down
    ? `${down} of ${all} ${down > 1 ? "do" : "does"} not answer.`
    : `All ${all} answer.`;
  const up = (say: (b: Broker) => unknown) => (b: Broker) => (b.error ? "" : say(b));
  return () => html`${headline(sentence)} ${findings(o.findings.filter((f) => f.scope === "node"))}
    ${table(o.brokers, (b) => b.node, "", [
      ["Node", (b) => html`<a href=${href(["nodes", b.node])}>Node ${b.node}</a>`],
      ["Address", (b) => code(b.address)],
      ["Version", (b) => b.version, "prose"],
      ["Up for", (b) => (b.error ? flagged("act", "down") : seconds(b.uptime_seconds)), "number"],
      ["Replicas", up((b) => exact(b.partitions)), "number"],
      ["Leads", up((b) => exact(b.leaders)), "number"],
      ["Out of sync", up((b) => exact(b.under_replicated)), "number"],
      ["Connections", up((b) => exact(b.connections)), "number"],
      ["In /s", up((b) => count(b.messages_in)), "number"],
      ["Out /s", up((b) => count(b.messages_out)), "number"],
      ["Busiest thread", up((b) => percent(Math.max(...b.threads.map((t) => t.busy)))), "number"],
      ["Disk free", up((b) => bytes(b.disk_free_bytes)), "number"],
      ["Disk used", up((b) => bar(1 - b.disk_free_bytes / b.disk_total_bytes, "in"))],
    ])}`;
}

function settingTable(settings: Setting[]): TemplateResult {
  return table(settings, (s) => s.key, "", [
    ["Setting", (s) => code(s.key)],
    ["Value", (s) => html`<b>${s.value}</b>`],
    ["Default", (s) => html`<small>${s.default}</small>`],
    ["Meaning", (s) => described(s.doc), "prose"],
  ]);
}

async function nodeView(b: Broker): Promise<View> {
  if (b.error) return () => headline(`Node ${b.node} does not answer.`, b.error);
  const [settings, restart, [disk, memory]] = await Promise.all([
    call("listSettings", { node: b.node }),
    call("checkRestart", { node: b.node }),
    past(["disk_free_bytes", "arena_in_use_bytes"], state.span, b.node),
  ]);
  const facts = [
    b.address,
    b.version,
    `feature level ${b.level}`,
    b.io_uring ? "io_uring" : "worker threads",
  ];
  const lasts = b.disk_seconds_left ? `, for ${seconds(b.disk_seconds_left)}` : "";
  const verdict = html`<p><b>${restart.ok ? "Yes." : flagged("act", "Not now.")}</b></p>
    ${[...restart.objections, ...restart.notes].map((text) => html`<p class="quiet">${text}</p>`)}`;
  return () => html`
    ${headline(`Node ${b.node} has served for ${seconds(b.uptime_seconds)}.`, facts.join(" · "))}
    ${findings(findingsOf("node", String(b.node)))}
    ${figures([
      ["disk", bytes(b.disk_free_bytes), `free of ${bytes(b.disk_total_bytes)}${lasts}`],
      ["records in memory", bytes(b.payload_bytes), `limit ${bytes(b.memory_limit_bytes)}`],
      ["partitions", exact(b.partitions), "with its own"],
      ["connections", exact(b.connections)],
    ])}
    ${columns(
      section("Free disk space", "", lineChart("Free disk space", disk, bytes)),
      section("Records in memory", spanChoice(), lineChart("Memory", memory, bytes)),
    )}
    ${columns(section("Can it be restarted now?", "", verdict), threadSection(b.threads))}
    ${section("Settings", "read at the start", settingTable(settings.items))}`;
}

export function nodesPage(route: Route): Page {
  return async () => {
    const o = overview();
    const one = o.brokers.find((b) => o.brokers.length === 1 || String(b.node) === route.name);
    return one ? nodeView(one) : clusterView(o);
  };
}
