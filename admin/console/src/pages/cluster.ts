// The cluster's nodes, unhealthy partitions and moves in progress.

import { html, nothing, type TemplateResult } from "lit-html";
import { alerts, nodesUp } from "../alerts";
import { call } from "../api";
import { bar } from "../chart";
import { code, withCode } from "../code";
import { action, flagged, heading, section, table } from "../parts";
import { may } from "../permissions";
import type {
  Broker,
  Cluster,
  ClusterHealth,
  ClusterNode,
  ClusterPartition,
  Overview,
  Voter,
} from "../schema";
import { href, type View } from "../state";
import { bytes, count, counted, exact, percent, seconds, sum } from "../words";
import { remoteSection } from "./remote";
import { plannedMoves, previewMoves, replicaTable } from "./replicas";

function status(o: Overview, h: ClusterHealth): unknown[] {
  // The overview has only the first 1,000 topics, and none of the internal ones.
  const own = sum(o.topics, (t) => t.partitions);
  return [
    nodesUp(h.up, h.nodes),
    h.unavailable && flagged("act", `${counted(h.unavailable, "partition")} unavailable`),
    h.under_replicated && flagged("watch", `${exact(h.under_replicated)} under-replicated`),
    h.unavailable + h.under_replicated === 0 && "all replicas in sync",
    o.topics.length < 1000 && own <= h.partitions
      ? `${counted(own, "partition")} plus ${exact(h.partitions - own)} internal`
      : `${counted(h.partitions, "partition")}, including internal ones`,
    `feature level ${h.level}`,
  ];
}

const changes = {
  drainNode: [
    "Drain",
    "The node will lead no partitions and keep only the replicas that no other node can take. You don't need to drain a node to restart it.",
  ],
  undrainNode: ["Undrain", "The node will get its share of leaders and replicas again."],
  decommissionNode: [
    "Decommission",
    "The node will be drained and permanently removed from the cluster. It can't rejoin with its current data directory.",
  ],
  replaceNode: [
    "Replace disk",
    "The cluster will permanently abandon this node's data. Then start the node with an empty data directory, and it will copy its replicas from the other nodes.",
  ],
} as const;

export function nodeActions({ node, state, up }: ClusterNode): unknown[] {
  const button = (
    name: keyof typeof changes,
    offered: boolean,
    kind: "" | "danger" = "",
  ): unknown => {
    const [verb, effect] = changes[name];
    const ask = (): Promise<void> =>
      previewMoves(
        `${verb}: node ${node}`,
        kind ? { destructive: verb } : verb,
        effect,
        (execute) => call(name, { node, body: { execute } }),
      );
    return action(verb, ask, offered && may("manage", "cluster"), kind);
  };
  return [
    button("drainNode", state === "active"),
    button("undrainNode", state === "draining" || state === "decommissioning"),
    button("decommissionNode", state !== "decommissioning", "danger"),
    button("replaceNode", !up, "danger"),
  ];
}

function balance(): void {
  const effect = "Replicas and leaders will be spread evenly across the nodes.";
  previewMoves("Rebalance the cluster", "Rebalance", effect, (execute) =>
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
    [
      "Status",
      (b) =>
        b.error || !member(b)?.up ? html`<b class="down">${flagged("act", "Down")}</b>` : "Up",
    ],
    ["Address", (b) => code(b.address)],
    ["Role", role],
    ["Version", (b) => b.version, "prose"],
    ["Uptime", up((b) => seconds(b.uptime_seconds)), "number"],
    ["Replicas", up((b) => exact(member(b)?.replicas ?? 0)), "number"],
    ["Leaders", up((b) => exact(member(b)?.leads ?? 0)), "number"],
    ["Connections", up((b) => exact(b.connections)), "number"],
    ["In/s", up((b) => count(b.messages_in)), "number"],
    ["Out/s", up((b) => count(b.messages_out)), "number"],
    ["Busiest thread", up((b) => percent(Math.max(...b.threads.map((t) => t.busy)))), "number"],
    ["Disk free", up((b) => bytes(b.disk_free_bytes)), "number"],
    ["(Disk used)", up((b) => bar(1 - b.disk_free_bytes / b.disk_total_bytes, "in"))],
  ]);
}

function voterTable(voters: Voter[]): TemplateResult {
  return table(voters, (v) => v.node, "", [
    ["Node", (v) => html`<a href=${href(["nodes", v.node])}>Node ${v.node}</a>`],
    ["Role", (v) => (v.controller ? "controller" : "voter")],
    ["Status", (v) => (v.up ? "Up" : flagged("act", "Down"))],
    ["Rack", (v) => v.rack],
    ["Metadata epoch", (v) => (v.epoch ? exact(v.epoch) : ""), "number"],
    ["Lag", (v) => (v.epoch ? exact(v.lag) : ""), "number"],
  ]);
}

export async function clusterView(o: Overview): Promise<View> {
  const [c, remote] = await Promise.all([call("getCluster", {}), remoteSection()]);
  const h = c.health;
  const unhealthy =
    h.unavailable + h.under_replicated > 0
      ? await call("listReplicas", { unhealthy: true, limit: 1000 })
      : undefined;
  const internal = (p: ClusterPartition): number => Number(p.topic.startsWith("__"));
  unhealthy?.items.sort(
    (a, b) => internal(a) - internal(b) || Math.sign(a.leader) - Math.sign(b.leader),
  );
  const problems = html`<ul>${h.problems.map((text) => html`<li>${withCode(text)}</li>`)}</ul>`;
  const moving = section(
    "Moves in progress",
    `${bytes(c.bytes)} left to copy`,
    plannedMoves(c.moves),
  );
  return () => html`${heading("Nodes", status(o, h), action("Rebalance", balance, may("manage", "cluster")))}
    ${alerts(o.findings.filter((f) => f.scope === "node" || f.scope === "cluster"))}
    ${nodeTable(o, c)}
    ${h.problems.length > 0 ? section("Cluster health", "", problems) : nothing}
    ${section("Metadata voters", c.quorum.summary, voterTable(c.quorum.voters))}
    ${c.moves.length > 0 ? moving : nothing}
    ${unhealthy && section("Unhealthy partitions", "", replicaTable(unhealthy))}
    ${remote}`;
}
