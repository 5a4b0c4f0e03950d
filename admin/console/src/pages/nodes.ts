// One node's page. A standalone broker shows this instead of the cluster page.

import { html, type TemplateResult } from "lit-html";
import { alerts, alertsOf } from "../alerts";
import { call, past } from "../api";
import { lineChart, spanChoice } from "../chart";
import { code, withCode } from "../code";
import { columns, figures, flagged, heading, section, table } from "../parts";
import type { Broker, Setting } from "../schema";
import { overview, type Page, type Route, state, type View } from "../state";
import { bytes, counted, exact, seconds } from "../words";
import { clusterView, nodeActions } from "./cluster";
import { threadSection } from "./latency";
import { remoteSection } from "./remote";
import { described } from "./topic-settings";

function settingTable(settings: Setting[]): TemplateResult {
  return table(settings, (s) => s.key, "", [
    ["Setting", (s) => code(s.key)],
    ["Value", (s) => html`<b>${s.value}</b>`],
    ["Default", (s) => html`<small>${s.default}</small>`],
    ["Description", (s) => described(s.doc), "prose"],
  ]);
}

async function nodeView(b: Broker): Promise<View> {
  const cluster = overview().brokers.length > 1 ? await call("getCluster", {}) : undefined;
  const member = cluster?.nodes.find((n) => n.node === b.node);
  const actions = member && nodeActions(member);
  const title = `Node ${b.node}`;
  if (b.error) {
    return () => html`${heading(title, [flagged("act", "Down"), b.address], actions)}
      ${alerts(alertsOf("node", String(b.node)))}`;
  }
  const [settings, restart, [disk, memory], remote] = await Promise.all([
    call("listSettings", { node: b.node }),
    call("checkRestart", { node: b.node }),
    past(["disk_free_bytes", "arena_in_use_bytes"], state.span, b.node),
    cluster ? undefined : remoteSection(),
  ]);
  const status = [
    `Up for ${seconds(b.uptime_seconds)}`,
    member && member.state !== "active" && html`<b>${member.state}</b>`,
    member && `leads ${counted(member.leads, "partition")}`,
    b.address,
    `version ${b.version}`,
    `feature level ${b.level}`,
    `disk I/O with ${b.io_uring ? "io_uring" : "threads"}`,
  ];
  const full = b.disk_seconds_left ? ` · full in ${seconds(b.disk_seconds_left)}` : "";
  const verdict = html`<p><b>${restart.ok ? "Yes." : flagged("act", "Not now.")}</b></p>
    ${[...restart.objections, ...restart.notes].map((text) => html`<p class="quiet">${withCode(text)}</p>`)}`;
  return () => html`
    ${heading(title, status, actions)}
    ${alerts(alertsOf("node", String(b.node)))}
    ${figures([
      ["Disk", bytes(b.disk_free_bytes), `free of ${bytes(b.disk_total_bytes)}${full}`],
      ["Message memory", bytes(b.payload_bytes), `node limit ${bytes(b.memory_limit_bytes)}`],
      ["Partitions", exact(b.partitions), "including internal ones"],
      ["Connections", exact(b.connections)],
    ])}
    ${columns(
      section("Free disk space", "", lineChart("Free disk space", disk, bytes)),
      section("Message memory", spanChoice(), lineChart("Memory", memory, bytes)),
    )}
    ${columns(section("Is it safe to restart?", "", verdict), threadSection(b.threads))}
    ${remote}
    ${section("Settings", "Loaded at startup", settingTable(settings.items))}`;
}

export function nodesPage(route: Route): Page {
  return async () => {
    const o = overview();
    const one = o.brokers.find((b) => o.brokers.length === 1 || String(b.node) === route.name);
    return one ? nodeView(one) : clusterView(o);
  };
}
