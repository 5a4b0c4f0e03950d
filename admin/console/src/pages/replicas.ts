// Where partitions lie, and the orders that change it.
import { html, nothing, type TemplateResult } from "lit-html";
import { call } from "../api";
import { type Fields, field, preview, select, show } from "../dialog";
import { action, flagged, link, table } from "../parts";
import type { ClusterPartition, ListClusterPartition, Order, PlannedMove, Topic } from "../schema";
import type { View } from "../state";
import { bytes, counted, exact } from "../words";
import { wholeNumber } from "./topics";

function partition(p: { topic: string; partition: number }): TemplateResult {
  return p.topic.startsWith("__")
    ? html`${p.topic} <small>${p.partition}</small>`
    : link("topics", p.topic, p.partition);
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

/** Shows what an order would move, and offers to give it. */
export function previewOrder(
  title: string,
  follows: string,
  give: (execute: boolean) => Promise<Order>,
): Promise<void> {
  return preview(
    title,
    "Give the order",
    give,
    (plan) => html`<p>${follows}</p>
    <p><b>${counted(plan.moves.length, "move")}, ${bytes(plan.bytes)} to copy.</b></p>
    ${plannedMoves(plan.moves)}`,
  );
}

function askOrder(
  title: string,
  follows: string,
  body: unknown,
  give: (fields: Fields, execute: boolean) => Promise<Order>,
): void {
  const plan = (fields: Fields): Promise<void> =>
    previewOrder(title, follows, (execute) => give(fields, execute));
  show({ title, body, submit: ["Show what would move", plan] });
}

function transfer({ topic, partition, leader, in_sync }: ClusterPartition): void {
  askOrder(
    `Another leader for ${topic} ${partition}`,
    "Clients follow by themselves.",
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
  askOrder(
    `Move ${topic} ${partition}`,
    "It is served meanwhile, and stays there until the next balance.",
    field("Nodes, one for each replica", "to", "", replicas.join(", ")),
    (fields, execute) => {
      const to = fields("to").trim().split(/[ ,]+/).map(wholeNumber);
      return call("movePartition", { topic, partition, body: { to, execute } });
    },
  );
}

function setFactor(t: Topic): void {
  askOrder(
    `Replicas of ${t.name}`,
    "A partition is served while most of its replicas are up: 2 have no failover, 3 do.",
    field("Replicas of each partition", "replicas", "", String(t.replicas)),
    (fields, execute) =>
      call("setReplicas", {
        topic: t.name,
        body: { replicas: wholeNumber(fields("replicas")), execute },
      }),
  );
}

function standing(p: ClusterPartition): unknown {
  const behind = p.replicas.filter((node) => !p.in_sync.includes(node));
  if (!p.leader) return flagged("act", "no leader");
  if (behind.length > 0) return flagged("watch", `not in sync: ${behind.join(", ")}`);
  return html`<small>${p.moving_to ? `moves to ${p.moving_to.join(", ")}` : "in sync"}</small>`;
}

export function replicaTable({ items }: ListClusterPartition): TemplateResult {
  const led = (say: (p: ClusterPartition) => unknown) => (p: ClusterPartition) =>
    p.leader ? say(p) : "–";
  const actions = (p: ClusterPartition): TemplateResult => html`
    ${p.in_sync.length > 1 ? action("Change leader", () => transfer(p)) : nothing}
    ${action("Move", () => move(p))}`;
  return table(items, (p) => `${p.topic} ${p.partition}`, "There are none.", [
    ["Partition", partition],
    ["Leader", led((p) => p.leader)],
    ["Replicas", (p) => p.replicas.join(", ")],
    ["State", standing],
    [
      "Slowest lacks",
      led((p) => exact(Math.max(0, ...p.followers.map((f) => f.lag_records)))),
      "number",
    ],
    ["Stored", led((p) => bytes(p.size_bytes)), "number"],
    ["(Change)", led(actions), "number"],
  ]);
}

export async function replicasView(t: Topic): Promise<View> {
  const list = await call("listReplicas", { topic: [t.name], limit: 1000 });
  return () => html`
    <div class="row">${action("Change the number of replicas", () => setFactor(t))}</div>
    ${replicaTable(list)}`;
}
