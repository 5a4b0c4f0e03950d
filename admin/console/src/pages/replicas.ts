// Where replicas are placed, and the dialogs that move them.

import { html, type TemplateResult } from "lit-html";
import { call } from "../api";
import { type Button, type Fields, field, preview, select, show } from "../dialog";
import { action, flagged, link, table } from "../parts";
import { may } from "../permissions";
import type { ClusterPartition, ListClusterPartition, Order, PlannedMove, Topic } from "../schema";
import type { View } from "../state";
import { bytes, counted, exact } from "../words";
import { wholeNumber } from "./topics";

function partition(p: { topic: string; partition: number }): TemplateResult {
  return p.topic.startsWith("__")
    ? html`${p.topic} <small>partition ${p.partition} (internal)</small>`
    : link("topics", p.topic, `partition ${p.partition}`);
}

export function plannedMoves(moves: PlannedMove[]): TemplateResult {
  const what = (m: PlannedMove): string =>
    m.next_leader
      ? `leader ${m.leader} → ${m.next_leader}`
      : `replicas ${m.replicas.join(", ")} → ${m.next_replicas.join(", ")}`;
  return table(moves, (m) => `${m.topic} ${m.partition} ${what(m)}`, "", [
    ["Partition", partition],
    ["Move", what],
    ["To copy", (m) => bytes(m.bytes), "number"],
  ]);
}

/** Shows what a change would move, and offers to start it. */
export function previewMoves(
  title: string,
  button: Button,
  effect: string,
  run: (execute: boolean) => Promise<Order>,
): Promise<void> {
  return preview(
    title,
    button,
    run,
    (plan) => html`<p>${effect}</p>
    <p><b>${counted(plan.moves.length, "move")}, ${bytes(plan.bytes)} to copy.</b></p>
    ${plannedMoves(plan.moves)}`,
  );
}

function askMoves(
  title: string,
  effect: string,
  body: unknown,
  run: (fields: Fields, execute: boolean) => Promise<Order>,
): void {
  const plan = (fields: Fields): Promise<void> =>
    previewMoves(title, "Apply", effect, (execute) => run(fields, execute));
  show({ title, body, submit: ["Preview", plan] });
}

function transfer({ topic, partition, leader, in_sync }: ClusterPartition): void {
  askMoves(
    `Change the leader of ${topic}, partition ${partition}`,
    "Clients switch to the new leader automatically.",
    select(
      "Node",
      "to",
      in_sync.filter((node) => node !== leader),
    ),
    (fields, execute) =>
      call("transferLeader", { topic, partition, body: { to: Number(fields("to")), execute } }),
  );
}

function move({ topic, partition, replicas }: ClusterPartition): void {
  askMoves(
    `Move ${topic}, partition ${partition}`,
    "The partition stays available during the move. The next rebalance may move it again.",
    field("Node IDs, one for each replica", "to", "", replicas.join(", ")),
    (fields, execute) => {
      const to = fields("to").trim().split(/[ ,]+/).map(wholeNumber);
      return call("movePartition", { topic, partition, body: { to, execute } });
    },
  );
}

function setFactor(t: Topic): void {
  askMoves(
    `Change the replication factor of ${t.name}`,
    "A partition is available while a majority of its replicas are up, so failover requires at least 3.",
    field("Replicas per partition", "replicas", "", String(t.replicas)),
    (fields, execute) =>
      call("setReplicas", {
        topic: t.name,
        body: { replicas: wholeNumber(fields("replicas")), execute },
      }),
  );
}

function nodes(ids: number[]): string {
  return `${ids.length > 1 ? "nodes" : "node"} ${ids.join(", ")}`;
}

function status(p: ClusterPartition): unknown {
  const behind = p.replicas.filter((node) => !p.in_sync.includes(node));
  if (!p.leader) return flagged("act", "No leader");
  if (behind.length > 0) return flagged("watch", `Out of sync on ${nodes(behind)}`);
  return html`<small>${p.moving_to ? `Moving to ${nodes(p.moving_to)}` : "In sync"}</small>`;
}

export function replicaTable({ items }: ListClusterPartition): TemplateResult {
  const led = (say: (p: ClusterPartition) => unknown) => (p: ClusterPartition) =>
    p.leader ? say(p) : "–";
  const actions = (p: ClusterPartition): TemplateResult => html`
    ${action("Change leader", () => transfer(p), p.in_sync.length > 1 && may("manage", "cluster"))}
    ${action("Move", () => move(p), may("manage", "cluster"))}`;
  return table(items, (p) => `${p.topic} ${p.partition}`, "No partitions.", [
    ["Partition", partition],
    ["Leader", led((p) => nodes([p.leader]))],
    ["Replicas", (p) => nodes(p.replicas)],
    ["Status", status],
    [
      "Max replica lag",
      led((p) => exact(Math.max(0, ...p.followers.map((f) => f.lag_records)))),
      "number",
    ],
    ["Size", led((p) => bytes(p.size_bytes)), "number"],
    ["(Change)", led(actions), "number"],
  ]);
}

export async function replicasView(t: Topic): Promise<View> {
  const list = await call("listReplicas", { topic: [t.name], limit: 1000 });
  return () => html`
    <div class="row">${action("Change replication factor", () => setFactor(t), may("manage", "cluster"))}</div>
    ${replicaTable(list)}`;
}
