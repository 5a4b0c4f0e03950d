// The depth of every work queue.
import { html, nothing, type TemplateResult } from "lit-html";
import { call } from "../api";
import { field, show } from "../dialog";
import { action, type Column, heading, link, searchBox, table } from "../parts";
import { may } from "../permissions";
import type { GroupActivity, QueueSummary } from "../schema";
import { cached, href, type Page, state } from "../state";
import { count, counted, sum } from "../words";
import { statusLabel } from "./groups";
import { wholeNumber } from "./topics";

/** Each queue takes several requests to the brokers, so the list is short and cached. */
const listed = 100;
const cacheSeconds = 4;

/** Creating a queue also names a dead-letter topic and joins the group once. */
function mayCreate(): boolean {
  const topic = (["manage", "produce", "consume"] as const).every((p) => may(p, "topic"));
  return topic && may("join", "group");
}

function createQueue(): void {
  show({
    title: "Create queue",
    body: html`<p>This creates a topic with retries, its dead-letter topic and a queue group.</p>
      ${field("Name", "name")} ${field("Group", "group", "Leave empty to use the same name")}
      ${field("Partitions", "partitions", "Leave empty for the default")}`,
    submit: [
      "Create",
      async (fields) => {
        const partitions = wholeNumber(fields("partitions"));
        const body = { name: fields("name"), group: fields("group"), partitions };
        location.hash = href(["queues", (await call("createQueue", { body })).group]);
      },
    ],
  });
}

function scheduled(q: QueueSummary): unknown {
  const [topic, ...others] = q.topics;
  if (!topic || others.length > 0 || q.scheduled === 0) return count(q.scheduled);
  return html`<a href=${href(["topics", topic, "scheduled"])}>${count(q.scheduled)}</a>`;
}

function deadLettered(q: QueueSummary): unknown {
  const [topic] = q.dead_letter_topics;
  if (!topic) return html`<small>No topic${q.dead > 0 ? `, ${count(q.dead)} dead` : ""}</small>`;
  const text = q.dead_lettered === undefined ? "?" : count(q.dead_lettered);
  return html`<a href=${href(["dead-letters", topic])}>${text}</a>`;
}

function queueTable(queues: QueueSummary[], empty: string): TemplateResult {
  const activity = new Map(state.overview?.groups.map((g) => [g.name, g]));
  const known = (say: (g: GroupActivity) => unknown) => (q: QueueSummary) => {
    const g = activity.get(q.group);
    return g ? say(g) : "–";
  };
  const metrics: Column<QueueSummary>[] = [
    ["Acks/s", known((g) => count(g.jobs?.acks ?? 0)), "number"],
    ["Failures/s", known((g) => count(g.jobs?.failures ?? 0)), "number"],
    ["Status", known(statusLabel)],
  ];
  return table(queues, (q) => q.group, empty, [
    [
      "Queue",
      (q) => link("queues", q.group, q.topics.length > 0 ? `on ${q.topics.join(", ")}` : ""),
      "prose",
    ],
    ["Workers", (q) => q.workers, "number"],
    ["Ready", (q) => count(q.ready), "number"],
    ["In flight", (q) => count(q.in_flight), "number"],
    ["Retrying", (q) => count(q.retrying), "number"],
    ["Scheduled", scheduled, "number"],
    ["Dead-lettered", deadLettered, "number"],
    ...(state.overview ? metrics : []),
  ]);
}

export function queuesPage(): Page {
  let match = "";
  const read = () => call("listQueues", { match, limit: listed });
  let load = cached(cacheSeconds, read);
  const search = searchBox("Filter by name", (text) => {
    [match, load] = [text, cached(cacheSeconds, read)];
  });
  return async () => {
    const { items, next } = await load();
    const status = [
      counted(items.length, "queue"),
      `${count(sum(items, (q) => q.ready))} ready`,
      `${count(sum(items, (q) => q.in_flight))} in flight`,
      `${count(sum(items, (q) => q.retrying))} retrying`,
      next && "Search by name to find more",
    ];
    const incomplete = items.find((q) => q.incomplete)?.incomplete;
    const create = action("Create queue", createQueue, mayCreate(), "primary");
    return () => html`${heading("Queues", status, create)}
      ${incomplete ? html`<p class="notice act">Some numbers are incomplete: ${incomplete}</p>` : nothing}
      <div class="row">${search}</div>
      ${queueTable(items, match ? "No matching queues." : "No queues yet.")}`;
  };
}
