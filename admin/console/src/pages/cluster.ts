// The nodes side by side, what lacks and what moves.
import { html, nothing, type TemplateResult } from "lit-html";
import { call } from "../api";
import { bar } from "../chart";
import { action, code, findings, flagged, headline, section, table } from "../parts";
import type { Broker, Cluster, ClusterHealth, ClusterNode, Overview } from "../schema";
import { href, type View } from "../state";
import { bytes, count, counted, exact, percent, seconds } from "../words";
import { plannedMoves, previewOrder, replicaTable } from "./replicas";

function sentence(h: ClusterHealth): string {
  const [all, down] = [counted(h.nodes, "node"), h.nodes - h.up];
  const nodes = down ? `${down} of ${all} ${down > 1 ? "are" : "is"} down` : `All ${all} are up`;
  if (h.unavailable) return `${nodes}; ${counted(h.unavailable, "partition")} cannot serve.`;
  return `${nodes}; every ${h.under_replicated ? "partition serves" : "replica is in sync"}.`;
}

const orders = {
  drainNode: [
    "Drain",
    "It would lead nothing, and keep only replicas that no other node can take. A mere restart needs no drain.",
  ],
  undrainNode: ["Use again", "It would get its share of leaders and replicas."],
  decommissionNode: [
    "Decommission",
    "It would be drained and leave the cluster for good: its data folder cannot join again.",
  ],
  replaceNode: [
    "Replace its disk",
    "Its data folder would be given up for good. Then start it with an empty one, which is filled from the others.",
  ],
} as const;

export function nodeActions({ node, state, up }: ClusterNode): TemplateResult {
  const button = (name: keyof typeof orders, offered: boolean): unknown => {
    const [verb, follows] = orders[name];
    const ask = (): Promise<void> =>
      previewOrder(`${verb}: node ${node}`, follows, (execute) =>
        call(name, { node, body: { execute } }),
      );
    return offered ? action(verb, ask) : nothing;
  };
  return html`<div class="row">
    ${button("drainNode", state === "active")}
    ${button("undrainNode", state === "draining" || state === "decommissioning")}
    ${button("decommissionNode", state !== "decommissioning")} ${button("replaceNode", !up)}
  </div>`;
}

function balance(): void {
  previewOrder("Balance the cluster", "Replicas and leaders would be spread evenly.", (execute) =>
    call("balance", { body: { execute } }),
  );
}

function nodeTable(o: Overview, c: Cluster): TemplateResult {
  const up = (say: (b: Broker) => unknown) => (b: Broker) => (b.error ? "" : say(b));
  const member = (b: Broker): ClusterNode | undefined => c.nodes.find((n) => n.node === b.node);
  const role = (b: Broker): unknown => {
    const n = member(b);
    return (
      n && html`${n.role} <b>${n.state === "active" ? "" : n.state}</b> <small>${n.rack}</small>`
    );
  };
  return table(o.brokers, (b) => b.node, "", [
    ["Node", (b) => html`<a href=${href(["nodes", b.node])}>Node ${b.node}</a>`],
    ["Address", (b) => code(b.address)],
    ["Role", role],
    ["Version", (b) => b.version, "prose"],
    [
      "Up for",
      (b) => (b.error || !member(b)?.up ? flagged("act", "down") : seconds(b.uptime_seconds)),
      "number",
    ],
    ["Replicas", up((b) => exact(member(b)?.replicas ?? 0)), "number"],
    ["Leads", up((b) => exact(member(b)?.leads ?? 0)), "number"],
    ["Connections", up((b) => exact(b.connections)), "number"],
    ["In /s", up((b) => count(b.messages_in)), "number"],
    ["Out /s", up((b) => count(b.messages_out)), "number"],
    ["Busiest thread", up((b) => percent(Math.max(...b.threads.map((t) => t.busy)))), "number"],
    ["Disk free", up((b) => bytes(b.disk_free_bytes)), "number"],
    ["Disk used", up((b) => bar(1 - b.disk_free_bytes / b.disk_total_bytes, "in"))],
  ]);
}

export async function clusterView(o: Overview): Promise<View> {
  const c = await call("getCluster", {});
  const h = c.health;
  const lacking =
    h.unavailable + h.under_replicated > 0
      ? await call("listReplicas", { unhealthy: true, limit: 1000 })
      : undefined;
  lacking?.items.sort((a, b) => Math.sign(a.leader) - Math.sign(b.leader));
  const facts =
    h.problems.join(" · ").replace(/ \(pulsectl .*?\)/g, "") ||
    `${counted(h.partitions, "partition")}, with those that keep the groups · feature level ${h.level}`;
  const moving = section("Moving", `${bytes(c.bytes)} to copy`, plannedMoves(c.moves));
  return () => html`${headline(sentence(h), facts)}
    ${findings(o.findings.filter((f) => f.scope === "node"))}
    ${section("Nodes", action("Balance", balance), nodeTable(o, c))}
    ${c.moves.length > 0 ? moving : nothing}
    ${lacking && section("Partitions that lack something", "", replicaTable(lacking))}`;
}
