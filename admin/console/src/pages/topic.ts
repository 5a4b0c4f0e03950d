import { html, nothing, type TemplateResult } from "lit-html";
import { alerts, alertsOf } from "../alerts";
import { call, ifAllowed, past } from "../api";
import { bar, pulseChart, spanChoice } from "../chart";
import { code } from "../code";
import {
  columns,
  type Figure,
  figures,
  flagged,
  heading,
  rowsMax,
  section,
  table,
  tabs,
  traffic,
} from "../parts";
import { may } from "../permissions";
import type { Partition, Topic, TopicActivity } from "../schema";
import { href, type Page, type Route, state, type View } from "../state";
import { bytes, count, counted, exact, sum, visible } from "../words";
import { groupTable } from "./groups";
import { forbiddenView, messagesView } from "./messages";
import { remoteView } from "./remote";
import { replicasView } from "./replicas";
import { scheduledView } from "./scheduled";
import { keysView } from "./topic-keys";
import { settingsView } from "./topic-settings";
import { settingOf } from "./topics";

function status(t: Topic): unknown[] {
  const setting = (key: string): string => settingOf(t, key);
  const unavailable = t.partitions.filter((p) => p.error).length;
  const when =
    { sync: "after fsync", batch: "before fsync" }[setting("durability")] ?? "from memory";
  return [
    unavailable && flagged("act", `${counted(unavailable, "partition")} unavailable`),
    counted(t.records, "message"),
    counted(t.partitions.length, "partition"),
    t.replicas > 1 && `${t.replicas} replicas`,
    `acknowledged ${when}`,
    setting("cleanup.policy") === "compact" ? "compacted" : `retention ${setting("retention.ms")}`,
    setting("remote.storage.enable") === "true" && "tiered",
    setting("mirror") === "true" && "read-only mirror",
  ];
}

/** Estimates the produce rate from end offsets, for users who cannot read the broker's metrics. */
function rateMeter(): (t: Topic) => number | undefined {
  let samples: { end: number; at: number }[] = [];
  return (t) => {
    if (t.partitions.some((p) => p.error)) return undefined;
    const now = { end: sum(t.partitions, (p) => p.end), at: performance.now() };
    samples = [...samples.slice(-5), now];
    const [first = now] = samples;
    if (now.at - first.at < 1000) return undefined;
    return (Math.max(0, now.end - first.end) * 1000) / (now.at - first.at);
  };
}

function cells(t: Topic): TemplateResult {
  const most = Math.max(...t.partitions.map((p) => p.end - p.start));
  const several = (state.overview?.brokers.length ?? 0) > 1;
  const cell = (p: Partition): TemplateResult => html`
    <a href=${href(["topics", t.name, "messages"], { partition: String(p.partition) })}>
      <b>${p.partition} <small>${several && p.leader ? `on node ${p.leader}` : ""}</small></b>
      ${p.error ? flagged("act", "unavailable") : exact(p.end - p.start)}
      ${p.damages ? flagged("act", "corrupt") : bar((p.end - p.start) / most, "in")}
      ${p.shard === undefined ? nothing : html`<small>${Math.round((p.load ?? 0) * 100)}% of shard ${p.shard}</small>`}</a>`;
  const note =
    t.partitions.length > rowsMax
      ? `Showing the first ${rowsMax}`
      : "Uneven partitions can indicate a hot key";
  return section(
    "Messages by partition",
    note,
    html`<div class="cells">${t.partitions.slice(0, rowsMax).map(cell)}</div>`,
  );
}

function damages(t: Topic): unknown {
  const all = t.partitions.flatMap((p) =>
    (p.damages ?? []).map((d) => ({ ...d, in: p.partition })),
  );
  if (all.length === 0) return nothing;
  return section(
    "Corrupt data",
    "",
    table(all, (d) => `${d.in}@${d.base}`, "", [
      ["Partition", (d) => d.in],
      ["Offsets", (d) => `${d.base} to ${d.next - 1}`],
      ["Problem", (d) => d.text, "prose"],
    ]),
  );
}

async function overviewTab(
  t: Topic,
  keys: View,
  activity?: TopicActivity,
  rate?: number,
): Promise<View> {
  const series = ["produced", "consumed"].map((way) => `topic_messages_${way}_total:${t.name}`);
  const [pulse, readers, writers] = await Promise.all([
    past(series, state.span),
    groupTable(state.overview?.groups.filter((g) => Object.hasOwn(g.topics, t.name)) ?? [], "wide"),
    ifAllowed(call("listConnections", { topic: t.name, limit: 20 })),
  ]);
  const damaged = sum(t.partitions, (p) => p.damages?.length ?? 0);
  const people =
    writers &&
    columns(
      section("Groups", "", readers),
      section(
        "Producers",
        "",
        table(writers.items, (c) => c.id, "No producers are connected.", [
          [
            "Client",
            (c) =>
              html`<a href=${href(["clients"], { match: c.id })}>${visible(c.name) || c.id}</a>`,
          ],
          ["Address", (c) => code(c.address)],
          ["Sent (all topics)", (c) => `${bytes(c.bytes_in)}/s`, "number"],
        ]),
      ),
    );
  const tiered = t.settings.some((s) => s.key === "remote.storage.enable" && s.value === "true");
  const estimate: Figure = ["Messages in", rate === undefined ? "–" : count(rate), "/s"];
  return () => html`${alerts(alertsOf("topic", t.name))}
    ${figures([
      ...(activity ? traffic(activity) : [estimate]),
      [
        t.replicas > 1 ? "Size (one replica)" : "Size",
        bytes(t.size_bytes),
        tiered ? "on disk" : "",
      ],
      activity?.scheduled ? ["Scheduled", count(activity.scheduled)] : undefined,
      damaged > 0 && ["Corrupt", counted(damaged, "range")],
    ])}
    ${activity && section("Throughput", spanChoice(3600), pulseChart(pulse))}
    ${cells(t)} ${keys()} ${damages(t)} ${people}`;
}

function choice(route: Route): TemplateResult {
  const replicas = (state.overview?.brokers.length ?? 0) > 1 && { Replicas: "replicas" };
  const places = {
    Overview: "",
    Messages: "messages",
    Scheduled: "scheduled",
    ...replicas,
    "Tiered storage": "remote",
    Settings: "settings",
  };
  return tabs(
    "Topic",
    Object.entries(places).map(([title, tab]) => [
      title,
      href(["topics", route.name, tab]),
      tab === route.tab,
    ]),
  );
}

const views = new Map<string, (t: Topic, route: Route) => View | Promise<View>>([
  ["replicas", replicasView],
  ["remote", remoteView],
  ["scheduled", scheduledView],
  ["settings", settingsView],
]);

export function topicPage(route: Route): Page {
  let messages: View | undefined;
  const keys = keysView(route.name);
  const meter = rateMeter();
  return async () => {
    const t = await call("getTopic", { topic: route.name });
    const activity = state.overview?.topics.find((one) => one.name === t.name);
    if (route.tab === "messages" && !may("consume", "topic", t.name)) {
      return () => html`${heading(t.name, status(t))} ${choice(route)} ${forbiddenView(t)}`;
    }
    if (route.tab === "messages") messages ??= messagesView(t, route);
    const view =
      messages ??
      (await (views.get(route.tab)?.(t, route) ?? overviewTab(t, keys, activity, meter(t))));
    return () => html`${heading(t.name, status(t))} ${choice(route)} ${view()}`;
  };
}
