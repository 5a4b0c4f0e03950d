import { html, nothing, type TemplateResult } from "lit-html";
import { call, ifAllowed, past } from "../api";
import { bar, pulseChart, spanChoice } from "../chart";
import {
  code,
  columns,
  figures,
  findings,
  findingsOf,
  flagged,
  headline,
  rowsMax,
  section,
  table,
  tabs,
  traffic,
} from "../parts";
import type { Partition, Topic, TopicActivity } from "../schema";
import { href, type Page, type Route, state, type View } from "../state";
import { bytes, count, counted, exact, sum } from "../words";
import { groupTable } from "./groups";
import { messagesView } from "./messages";
import { replicasView } from "./replicas";
import { scheduledView } from "./scheduled";
import { keysView } from "./topic-keys";
import { settingsView } from "./topic-settings";

function sentence(t: Topic, activity?: TopicActivity): string {
  const away = t.partitions.filter((p) => p.error).length;
  if (away > 0) return `${t.name} has ${counted(away, "partition")} that cannot serve.`;
  if (activity && activity.messages_in >= 1.05) {
    return `${t.name} takes ${count(activity.messages_in)} messages a second.`;
  }
  if (t.records === 0 && activity?.scheduled) return `${t.name} is empty so far.`;
  return t.records > 0 ? `${t.name} holds ${bytes(t.size_bytes)}.` : `${t.name} is empty.`;
}

function shape(t: Topic): string {
  const setting = (key: string): string => t.settings.find((s) => s.key === key)?.value ?? "";
  const when = { sync: "on disk", batch: "written" }[setting("durability")] ?? "in memory";
  const kept =
    setting("cleanup.policy") === "compact" ? "compacted" : `retention ${setting("retention.ms")}`;
  return `${counted(t.partitions.length, "partition")} · acknowledged when ${when} · ${kept}`;
}

function cells(t: Topic): TemplateResult {
  const most = Math.max(...t.partitions.map((p) => p.end - p.start));
  const several = (state.overview?.brokers.length ?? 0) > 1;
  const cell = (p: Partition): TemplateResult => html`
    <a href=${href(["topics", t.name, "messages"], { partition: String(p.partition) })}>
      <b>${p.partition} <small>${several && p.leader ? `on node ${p.leader}` : ""}</small></b>
      ${p.error ? flagged("act", "away") : exact(p.end - p.start)}
      ${p.damages ? flagged("act", "damaged") : bar((p.end - p.start) / most, "in")}</a>`;
  const note =
    t.partitions.length > rowsMax
      ? `the first ${rowsMax}`
      : "a long line beside short ones is a hot key";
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
    "Lost records",
    "",
    table(all, (d) => `${d.in}@${d.base}`, "", [
      ["Partition", (d) => d.in],
      ["Offsets", (d) => `${d.base} to ${d.next - 1}`],
      ["What is wrong", (d) => d.text, "prose"],
    ]),
  );
}

async function nowView(t: Topic, keys: View, activity?: TopicActivity): Promise<View> {
  const series = ["produced", "consumed"].map((way) => `topic_messages_${way}_total:${t.name}`);
  const [pulse, readers, writers] = await Promise.all([
    past(series, state.span),
    groupTable(state.overview?.groups.filter((g) => Object.hasOwn(g.topics, t.name)) ?? []),
    ifAllowed(call("listConnections", { topic: t.name, limit: 20 })),
  ]);
  const damaged = sum(t.partitions, (p) => p.damages?.length ?? 0);
  const people =
    writers &&
    columns(
      section("Groups that read it", "", readers),
      section(
        "Clients that write to it",
        "",
        table(writers.items, (c) => c.id, "None is connected.", [
          [
            "Client",
            (c) => html`<a href=${href(["clients"], { match: c.id })}>${c.name || c.id}</a>`,
          ],
          ["Address", (c) => code(c.address)],
          ["Sends in all", (c) => `${bytes(c.bytes_in)}/s`, "number"],
        ]),
      ),
    );
  return () => html`${findings(findingsOf("topic", t.name))}
    ${figures([
      ...(activity ? traffic(activity) : []),
      ["stored", bytes(t.size_bytes), `${count(t.records)} offsets`],
      activity?.scheduled ? ["scheduled", count(activity.scheduled)] : undefined,
      ["damage", damaged ? counted(damaged, "range") : "none", "known"],
    ])}
    ${activity && section("Pulse", spanChoice(3600), pulseChart(pulse))}
    ${cells(t)} ${keys()} ${damages(t)} ${people}`;
}

function choice(route: Route): TemplateResult {
  const replicas = (state.overview?.brokers.length ?? 0) > 1 && { Replicas: "replicas" };
  const places = {
    Now: "",
    Messages: "messages",
    Scheduled: "scheduled",
    ...replicas,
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
  ["scheduled", scheduledView],
  ["settings", settingsView],
]);

export function topicPage(route: Route): Page {
  let messages: View | undefined;
  const keys = keysView(route.name);
  return async () => {
    const t = await call("getTopic", { topic: route.name });
    const activity = state.overview?.topics.find((one) => one.name === t.name);
    if (route.tab === "messages") messages ??= messagesView(t, route);
    const view =
      messages ?? (await (views.get(route.tab)?.(t, route) ?? nowView(t, keys, activity)));
    return () => html`${headline(sentence(t, activity), shape(t))} ${choice(route)} ${view()}`;
  };
}
