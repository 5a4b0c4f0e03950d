import { html, type TemplateResult } from "lit-html";
import { call, past } from "../api";
import { spark } from "../chart";
import { field, show } from "../dialog";
import { action, headline, link, searchBox, table } from "../parts";
import type { ListedTopic, TopicActivity } from "../schema";
import { href, type Page, refresh, state } from "../state";
import { bytes, count, counted, descending, sum } from "../words";

/** More names would not fit into an address. */
export const sparksMax = 30;

type Row = ListedTopic & Partial<TopicActivity>;

export async function topicTable(rows: Row[]): Promise<TemplateResult> {
  const names = rows.slice(0, sparksMax).map((t) => `topic_messages_produced_total:${t.name}`);
  const trends = await past(names, 600);
  const known = (n: number | undefined, say = count): string => (n === undefined ? "–" : say(n));
  return table(rows, (t) => t.name, "No topics.", [
    ["Name", (t) => link("topics", t.name)],
    ["Partitions", (t) => t.partitions, "number"],
    ["In /s", (t) => known(t.messages_in), "number"],
    ["(Trend)", (_, i) => spark(trends[i], "in")],
    ["Out /s", (t) => known(t.messages_out), "number"],
    [
      (state.overview?.brokers.length ?? 0) > 1 ? "With replicas" : "Stored",
      (t) => known(t.size_bytes, bytes),
      "number",
    ],
    [
      "(Messages)",
      (t) => html`<a class="quiet" href=${href(["topics", t.name, "messages"])}>messages</a>`,
      "number",
    ],
  ]);
}

export function createTopic(): void {
  show({
    title: "Create a topic",
    body: [field("Name", "name"), field("Partitions", "partitions", "the broker's default")],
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

export function wholeNumber(text: string): number {
  if (!/^\d*$/.test(text.trim())) throw new Error(`"${text}" is no whole number.`);
  return Number(text);
}

function sentence(rows: Row[]): string {
  const [largest] = descending(rows, (t) => t.size_bytes ?? 0);
  if (!largest?.size_bytes) return `${counted(rows.length, "topic")}.`;
  const all = bytes(sum(rows, (t) => t.size_bytes ?? 0));
  if (rows.length === 1) return `${largest.name} holds ${all}.`;
  return `${counted(rows.length, "topic")} hold ${all}; ${largest.name} is the largest.`;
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
  const search = searchBox("Part of a name", (text) => {
    match = text;
  });
  return async () => {
    const list = await call("listTopics", { match, limit: 1000 });
    const activity = new Map(state.overview?.topics.map((t) => [t.name, t]));
    const rows = list.items.map((t): Row => ({ ...activity.get(t.name), ...t }));
    const topics = await topicTable(descending(rows, (t) => orders[order]?.(t) ?? 0));
    return () => html`${headline(sentence(rows), list.next && "There are more: search by name.")}
      <div class="row">${search}
        <select aria-label="Order" @change=${sort}>
          ${Object.keys(orders).map((key) => html`<option value=${key}>by ${key}</option>`)}
        </select>
        ${action("Create a topic", createTopic, "primary")}
      </div>${topics}`;
  };
}
