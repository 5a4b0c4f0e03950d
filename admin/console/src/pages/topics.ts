import { html, type TemplateResult } from "lit-html";
import { until } from "lit-html/directives/until.js";
import { call, past } from "../api";
import { spark } from "../chart";
import { field, show } from "../dialog";
import { action, type Column, heading, link, searchBox, table } from "../parts";
import { may } from "../permissions";
import type { ListedTopic, Topic, TopicActivity } from "../schema";
import { href, type Page, refresh, state } from "../state";
import { bytes, count, counted, descending, sum } from "../words";

/** More series names would not fit in a URL. */
export const sparksMax = 30;

type Row = ListedTopic & Partial<TopicActivity>;

const messageCounts = new Map<string, { text: Promise<string>; at: number; changes: number }>();

/** Each count takes a request, so counts are cached and the table does not wait for them. */
function messageCount(topic: string): Promise<string> {
  const { changes } = state;
  for (const [name, kept] of messageCounts) {
    if (Date.now() - kept.at > 10_000 || kept.changes !== changes) messageCounts.delete(name);
  }
  const kept = messageCounts.get(topic);
  if (kept) return kept.text;
  const text = call("getTopic", { topic }).then(
    (t) => (t.partitions.some((p) => p.error) ? "–" : count(t.records)),
    () => "–",
  );
  messageCounts.set(topic, { text, at: Date.now(), changes });
  return text;
}

export async function topicTable(rows: Row[], withCounts = false): Promise<TemplateResult> {
  const names = rows.slice(0, sparksMax).map((t) => `topic_messages_produced_total:${t.name}`);
  const trends = await past(names, 600);
  const known = (n: number | undefined, say = count): string => (n === undefined ? "–" : say(n));
  const several = (state.overview?.brokers.length ?? 0) > 1;
  const messages: Column<Row> = [
    "Messages",
    (t, i) => (i < sparksMax ? until(messageCount(t.name)) : "–"),
    "number",
  ];
  const metrics: Column<Row>[] = [
    ["In/s", (t) => known(t.messages_in), "number"],
    ["(Trend)", (_, i) => spark(trends[i], "in")],
    ["Out/s", (t) => known(t.messages_out), "number"],
    [several ? "Size (all replicas)" : "Size", (t) => known(t.size_bytes, bytes), "number"],
  ];
  return table(rows, (t) => t.name, "No topics.", [
    ["Name", (t) => link("topics", t.name)],
    ["Partitions", (t) => t.partitions, "number"],
    ...(withCounts ? [messages] : []),
    ...(state.overview ? metrics : []),
    ["(Browse)", (t) => html`<a href=${href(["topics", t.name, "messages"])}>Browse</a>`, "number"],
  ]);
}

export function createTopic(): void {
  show({
    title: "Create topic",
    body: [field("Name", "name"), field("Partitions", "partitions", "Leave empty for the default")],
    submit: [
      "Create",
      async (fields) => {
        const body = { name: fields("name"), partitions: wholeNumber(fields("partitions")) };
        await call("createTopic", { body });
        location.hash = href(["topics", body.name]);
      },
    ],
  });
}

export function settingOf(t: Topic, key: string): string {
  return t.settings.find((s) => s.key === key)?.value ?? "";
}

export function wholeNumber(text: string): number {
  if (!/^\d*$/.test(text.trim())) throw new Error(`"${text}" is not a whole number.`);
  return Number(text);
}

function status(rows: Row[]): unknown[] {
  const size = sum(rows, (t) => t.size_bytes ?? 0);
  const partitions = sum(rows, (t) => t.partitions);
  return [counted(rows.length, "topic"), counted(partitions, "partition"), size && bytes(size)];
}

const orders: Record<string, (t: Row) => number> = {
  size: (t) => t.size_bytes ?? 0,
  rate: (t) => t.messages_in ?? 0,
  name: () => 0,
};

export function topicsPage(): Page {
  let [match, order] = ["", "size"];
  const sort = (event: Event): void => {
    order = (event.target as HTMLSelectElement).value;
    refresh();
  };
  const search = searchBox("Filter by name", (text) => {
    match = text;
  });
  return async () => {
    const list = await call("listTopics", { match, limit: 1000 });
    const activity = new Map(state.overview?.topics.map((t) => [t.name, t]));
    const rows = list.items.map((t): Row => ({ ...activity.get(t.name), ...t }));
    const topics = await topicTable(
      descending(rows, (t) => orders[order]?.(t) ?? 0),
      true,
    );
    const create = action("Create topic", createTopic, may("manage", "topic"), "primary");
    const more = list.next && "Search by name to find more";
    return () => html`${heading("Topics", [...status(rows), more], create)}
      <div class="row">${search}
        <select aria-label="Sort order" ?hidden=${!state.overview} @change=${sort}>
          ${Object.keys(orders).map((key) => html`<option value=${key}>Sort by ${key}</option>`)}
        </select>
      </div>${topics}`;
  };
}
