// One node. A broker that is alone has no page of its cluster.
import { html, type TemplateResult } from "lit-html";
import { call, past } from "../api";
import { lineChart, spanChoice } from "../chart";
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
import type { Broker, Setting } from "../schema";
import { overview, type Page, type Route, state, type View } from "../state";
import { bytes, counted, exact, seconds } from "../words";
import { clusterView, nodeActions } from "./cluster";
import { threadSection } from "./latency";
import { described } from "./topic-settings";

function settingTable(settings: Setting[]): TemplateResult {
  return table(settings, (s) => s.key, "", [
    ["Setting", (s) => code(s.key)],
    ["Value", (s) => html`<b>${s.value}</b>`],
    ["Default", (s) => html`<small>${s.default}</small>`],
    ["Meaning", (s) => described(s.doc), "prose"],
  ]);
}

async function nodeView(b: Broker): Promise<View> {
  const cluster = overview().brokers.length > 1 ? await call("getCluster", {}) : undefined;
  const member = cluster?.nodes.find((n) => n.node === b.node);
  const actions = member && nodeActions(member);
  const silent = headline(`Node ${b.node} does not answer.`, b.error);
  if (b.error) return () => html`${silent} ${actions}`;
  const sentence =
    member && member.state !== "active"
      ? `Node ${b.node} is ${member.state}, and leads ${counted(member.leads, "partition")}.`
      : `Node ${b.node} has served for ${seconds(b.uptime_seconds)}.`;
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
    ${headline(sentence, facts.join(" · "))} ${actions}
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
