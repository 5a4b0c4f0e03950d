import { html, svg, type TemplateResult } from "lit-html";
import { call, ifAllowed, past } from "../api";
import { bar, heatMap, spanChoice } from "../chart";
import { type Column, columns, heading, missingNodes, section, table } from "../parts";
import type { Broker, PartitionLoad, Stage, Thread } from "../schema";
import { href, overview, type Page, state } from "../state";
import { descending, percent, seconds } from "../words";
import { slowRequestSection } from "./slow-requests";

/** The bucket bounds of pulsemq_stage_seconds. */
const bounds = [
  1e-4,
  2e-4,
  5e-4,
  0.001,
  0.002,
  0.005,
  0.01,
  0.02,
  0.05,
  0.1,
  0.2,
  0.5,
  1,
  2,
  5,
  10,
  30,
  Infinity,
];

const stageNames: Record<string, string> = {
  produce: "Produce (total)",
  ring: "Waiting for the shard",
  write: "Until written",
  sync: "Until durable",
  shard: "Until the shard responds",
  fetch: "Fetch (including wait)",
};

/** Percentiles cannot be combined across nodes, so each stage shows its slowest node. */
export function slowestStages(brokers: Broker[]): Stage[] {
  const all = descending(
    brokers.flatMap((b) => b.stages),
    (s) => s.p99,
  );
  return Object.keys(stageNames).flatMap((name) => all.find((s) => s.name === name) ?? []);
}

export function stageSection(stages: Stage[]): TemplateResult {
  const title = `Latency by stage${overview().brokers.length > 1 ? " (slowest node)" : ""}`;
  if (stages.length === 0)
    return section(title, "", html`<p class="quiet">No recent requests.</p>`);
  const low = Math.floor(Math.log10(Math.min(...stages.map((s) => s.p50))));
  const high = Math.floor(Math.log10(Math.max(...stages.map((s) => s.p999)))) + 1;
  const x = (s: number): number => ((Math.log10(s) - low) * 100) / (high - low);
  const decades = Array.from({ length: high - low + 1 }, (_, i) => Number(`1e${low + i}`));
  const said = (s: Stage): string =>
    `${stageNames[s.name]}: p50 ${seconds(s.p50)}, p99 ${seconds(s.p99)}`;
  const decade = (s: number): unknown => svg`<line x1="${x(s)}%" x2="${x(s)}%" y2="100%" />
    <text class=${decades.indexOf(s) % 2 ? "middle" : ""} x="${x(s)}%" y="-6" text-anchor="middle">${seconds(s)}</text>`;
  const stage = (s: Stage, i: number): unknown => svg`<g transform="translate(0 ${14 + i * 27})">
    <title>${said(s)}</title><text x="-170" dy="4">${stageNames[s.name]}</text>
    <line class="axis" x1="${x(s.p50)}%" x2="${x(s.p999)}%" stroke-width="3" />
    <rect x="${x(s.p99)}%" y="-6" width="2.5" height="12" />
    <circle class=${s.name === "fetch" ? "out" : "in"} cx="${x(s.p50)}%" r="4.5" /></g>`;
  return section(
    title,
    "● p50 · ▮ p99 · line ends at p99.9",
    html`<svg class="chart stages" height=${stages.length * 27} role="img"
      aria-label=${stages.map(said).join("; ")}>${decades.map(decade)}${stages.map(stage)}</svg>`,
  );
}

/** Internal topics have no page. */
function partitionLoad(p: PartitionLoad): TemplateResult {
  const name = `${p.topic}/${p.partition}`;
  const linked = p.topic.startsWith("__")
    ? name
    : html`<a href=${href(["topics", p.topic])}>${name}</a>`;
  return html`${linked}${p.follower ? html`&nbsp;<small>follower</small>` : ""}&nbsp;${percent(p.load)}`;
}

export function threadSection(threads: Thread[]): TemplateResult {
  const all: Column<Thread>[] = [
    ["Thread", (t) => t.name],
    ["Busy", (t) => percent(t.busy), "number"],
    ["(Share)", (t) => bar(t.busy, "in")],
  ];
  const busiest = (t: Thread): unknown =>
    html`<span>${t.busiest_partitions?.map((p, i) => html`${i ? ", " : ""}${partitionLoad(p)}`)}</span>`;
  if (threads.some((t) => t.busiest_partitions)) all.push(["Busiest partitions", busiest, "prose"]);
  return section(
    "Thread utilization",
    "Last few seconds",
    table(threads, (t) => t.name, "", all),
  );
}

/** Stages measure elapsed time, so they show where requests wait but not always why. */
function diagnosis(stages: Stage[], threads: Thread[]): string {
  const [produce, ring, sync] = ["produce", "ring", "sync"].map((name) =>
    stages.find((s) => s.name === name),
  );
  if (!produce) return "";
  const busy = threads.find((t) => t.busy > 0.85);
  if (busy) {
    const [p] = busy.busiest_partitions ?? [];
    const partition = p ? ` Its busiest partition is ${p.topic}/${p.partition}.` : "";
    return `CPU is the likely bottleneck: ${busy.name} is ${percent(busy.busy)} busy.${partition}`;
  }
  if (ring && ring.p50 > produce.p50 / 2)
    return "Requests spend most of their time waiting for their shard.";
  if (sync && sync.p50 > produce.p50 / 2) {
    const [steps, causes] =
      overview().brokers.length > 1
        ? ["fsync and replication", "A slow disk, a slow network or a busy CPU"]
        : ["fsync", "A slow disk or a busy CPU"];
    return `Requests spend most of their time waiting for ${steps}. ${causes} can cause this. The slow requests, fsyncs and event loop gaps below show which.`;
  }
  return "No single stage accounts for most of the latency.";
}

function status(stages: Stage[]): string[] {
  const produce = stages.find((s) => s.name === "produce");
  if (!produce) return ["No recent produce requests"];
  return [
    `Produce p50 ${seconds(produce.p50)}`,
    `p99 ${seconds(produce.p99)}`,
    `p99.9 ${seconds(produce.p999)}`,
  ];
}

export function latencyPage(): Page {
  const buckets = (prefix: string): string[] =>
    bounds.map((b) => `${prefix}${b === Infinity ? "+Inf" : b}`);
  return async () => {
    const { brokers } = overview();
    const [produce, sync, fsyncs, gaps, slow] = await Promise.all([
      past(buckets("stage_seconds_bucket:produce/"), state.span),
      past(buckets("stage_seconds_bucket:sync/"), state.span),
      past(buckets("fsync_seconds_bucket:journal/"), state.span),
      past(buckets("shard_turn_gap_seconds_bucket:"), state.span),
      ifAllowed(call("listEvents", { slow: true, limit: 10 })),
    ]);
    const stages = slowestStages(brokers);
    const threads = brokers.flatMap((b) =>
      b.threads.map((t) =>
        brokers.length > 1 ? { ...t, name: `${t.name} of node ${b.node}` } : t,
      ),
    );
    return () => html`${heading("Latency", status(stages))}
      <p>${diagnosis(stages, threads)}</p>
      ${columns(
        section(
          "Produce latency",
          "Stronger color means more requests",
          heatMap("Produce", produce, bounds),
        ),
        section("Time until durable", spanChoice(), heatMap("Sync", sync, bounds)),
      )}
      ${slow ? [slowRequestSection(slow.items), missingNodes(slow.missing)] : ""}
      ${columns(
        section(
          "Journal fsyncs",
          "High when the disk is slow",
          heatMap("Fsyncs", fsyncs, bounds, "fsyncs"),
        ),
        section(
          "Event loop gaps",
          "High when a shard is busy or paused",
          heatMap("Gaps", gaps, bounds, "turns"),
        ),
      )}
      ${columns(stageSection(stages), threadSection(threads))}`;
  };
}
