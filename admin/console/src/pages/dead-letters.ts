// A dead-letter topic: its failure reasons, and its messages with their states.
import { html, nothing, type TemplateResult } from "lit-html";
import { call, ifAllowed } from "../api";
import { code } from "../code";
import { preview } from "../dialog";
import { action, flagged, heading, link, section, table, tabs } from "../parts";
import { may } from "../permissions";
import type { ListedLetter, Reason, Replay, ReplayTarget } from "../schema";
import { cached, href, type Page, type Route } from "../state";
import { clock, counted, descending, exact, visible } from "../words";
import { brief, errorWithStack, jobLink, messageHref, taskColumn } from "./message";

type Filters = Record<string, string>;

/** Makes the Replay and Discard buttons for the messages that match some filters. */
type Buttons = (filters: Filters, again?: boolean) => TemplateResult;

const pageSize = 50;
const states = { waiting: "Waiting", replayed: "Replayed", discarded: "Discarded" };

/** Says which groups will get the messages that are replayed to a topic. */
function receivers(t: ReplayTarget): unknown[] {
  const list = (text: string, groups?: string[]) =>
    groups ? html`<p>${text}: ${groups.join(", ")}.</p>` : nothing;
  return [
    list(
      t.all_groups
        ? `In ${t.topic}, every queue group will run every message`
        : `In ${t.topic}, each message will run only in the queue group in which it failed`,
      t.queue_groups,
    ),
    list(`These queue groups no longer consume ${t.topic}`, t.absent_groups),
    list(`These consumer groups read all of ${t.topic} and will also get them`, t.consumer_groups),
  ];
}

function plan({ result }: Replay): TemplateResult {
  return html`${table(result?.targets ?? [], (t) => t.topic, "No messages can be replayed.", [
    ["Destination topic", (t) => t.topic],
    ["Messages", (t) => exact(t.records), "number"],
  ])}
    ${result?.targets.map(receivers)}
    ${result?.incomplete ? html`<p>Some groups may be missing here: ${result.incomplete}</p>` : nothing}
    ${result?.refused?.map((t) => html`<p>${t.topic} does not use this dead-letter topic.</p>`)}
    ${result?.blocked ? html`<p class="act">${counted(result.blocked, "message")} can't be replayed and will keep waiting.</p>` : nothing}
    ${result?.problem ? html`<p>Reason: ${result.problem}.</p>` : nothing}
    ${result?.unchecked ? html`<p>This preview is incomplete: ${result.unchecked}. The replay may skip more messages.</p>` : nothing}
    ${result?.repeats ? html`<p class="act">This job was already replayed, and will run again.</p>` : nothing}`;
}

function progress(r: Replay): TemplateResult {
  const sent = counted(r.result?.records ?? 0, "message");
  const text = {
    running: `Replaying: ${exact(r.passed)} of ${exact(r.letters)} messages scanned.`,
    done: `Replayed ${sent}.`,
    failed: `Replayed ${sent}, then failed: ${r.error}`,
  }[r.state];
  return html`<p class="notice ${r.error ? "act" : "in"}" role="status">${text}</p>`;
}

/** Unlike href, this keeps empty values, because an empty error text is a filter too. */
function listHref(topic: string, query: Filters): string {
  return `${href(["dead-letters", topic])}?${new URLSearchParams(query)}`;
}

function reasonTable(topic: string, reasons: Reason[], buttons: Buttons): TemplateResult {
  const filters = ({ topic, group, reason, shape = "", task = "" }: Reason): Filters => ({
    topic,
    group,
    reason,
    shape,
    task,
  });
  const waiting = (r: Reason): number => r.letters - (r.replayed ?? 0) - (r.discarded ?? 0);
  const title = (r: Reason): TemplateResult =>
    html`<a href=${listHref(topic, { ...filters(r), state: "all" })}>${visible((r.letters > 1 ? r.shape : r.text) || r.reason)}</a>
      <small>${r.text && r.reason}</small>`;
  const key = (r: Reason): string => JSON.stringify(filters(r));
  return table(descending(reasons, waiting), key, "No dead-lettered messages.", [
    ["Reason", title, "prose"],
    ...taskColumn(reasons, (r) => r.task),
    ["Group", (r) => link("queues", r.group, `on ${r.topic}`)],
    ["Waiting", (r) => exact(waiting(r)), "number"],
    ["Replayed", (r) => exact(r.replayed ?? 0), "number"],
    ["Discarded", (r) => exact(r.discarded ?? 0), "number"],
    ["First failure", (r) => clock(r.first), "number"],
    ["Last failure", (r) => clock(r.newest), "number"],
    ["(Actions)", (r) => (waiting(r) > 0 ? buttons(filters(r)) : nothing), "number"],
  ]);
}

function letterTable(topic: string, letters: ListedLetter[], buttons: Buttons): TemplateResult {
  const failedAt = ({ message: m }: ListedLetter): TemplateResult =>
    html`<a href=${messageHref(topic, m.partition, m.offset)}>${clock(m.time)}</a>`;
  return table(letters, (l) => l.position, "No matching messages.", [
    ["Job", (l) => l.origin && jobLink(l.group ?? "", l.origin)],
    ...taskColumn(letters, (l) => l.task),
    ["ID", (l) => (l.id || l.task_id) && brief(l.id || l.task_id, undefined, 36)],
    ["State", (l) => (l.state === "waiting" ? flagged("watch", states.waiting) : states[l.state])],
    ["Failed at", failedAt],
    ["Attempts", (l) => l.attempts, "number"],
    ["Error", (l) => errorWithStack(l.text || l.reason, l.stack), "error"],
    ["Payload", (l) => brief(l.message.value, l.message.value_base64), "clipped"],
    ["(Actions)", (l) => buttons({ message: l.position }, l.state !== "waiting"), "number"],
  ]);
}

/** Asks for one message more than a page shows, to learn whether there is another page. */
async function readPage(topic: string, query: Filters) {
  const { after, state = "waiting", ...others } = query;
  const filter = Object.entries(state === "all" ? others : { ...others, state }).map(
    ([name, value]) => `${name}=${value}`,
  );
  const { items, next } = await call("listDeadLetters", {
    topic,
    filter,
    after,
    limit: pageSize + 1,
  });
  const last = items.length > pageSize ? items[pageSize - 1]?.position : next;
  return { items: items.slice(0, pageSize), next: last };
}

function discard(topic: string, filters: Filters): Promise<void> {
  return preview(
    "Discard dead-lettered messages",
    { destructive: "Discard" },
    (execute) => call("discardDeadLetters", { topic, body: { filters, execute } }),
    ({ records }) => html`<p>This discards ${counted(records, "message")}. Replays skip discarded
      messages, but you can still replay each one from the Discarded tab.</p>`,
  );
}

export function deadLettersPage(route: Route): Page {
  let topic = route.name;
  let running: Replay | undefined;
  const query = Object.fromEntries(route.query);
  const { after, state = "waiting", ...filters } = query;
  const read = async () => {
    const topics = (await call("listDeadLetterTopics", {})).items;
    topic ||= descending(topics, (t) => t.waiting ?? t.records)[0]?.topic ?? "";
    if (!topic) return { topics };
    const reasons = await ifAllowed(call("countReasons", { topic, by: "task" }));
    return { topics, reasons, letters: await ifAllowed(readPage(topic, query)) };
  };
  let load = cached(15, read);
  const replay = (filters: Filters, again = false): Promise<void> =>
    preview(
      "Replay dead-lettered messages",
      "Replay",
      (execute) => call("replay", { topic, body: { filters, again, execute } }),
      plan,
      (begun) => {
        running = begun;
      },
    );
  const purge = (): Promise<void> =>
    preview(
      `Delete all messages in ${topic}`,
      { destructive: "Delete messages" },
      (execute) => call("purge", { topic, body: { execute } }),
      (effect) => html`<p>This permanently deletes ${counted(effect.records, "message")}.</p>`,
    );
  return async () => {
    if (running?.state === "running") {
      running = await call("getReplay", { id: running.id });
      if (running.state !== "running") load = cached(15, read); // it has changed the counts
    }
    const { topics, reasons, letters } = await load();
    if (!topic) {
      return () => html`${heading("Dead letters", ["No dead-letter topics"])}
        <p>To collect jobs that fail permanently, set ${code("dead.letter.topic")} on their topic or group.</p>`;
    }
    const listed = topics.find((t) => t.topic === topic);
    const partly = reasons && reasons.looked < reasons.records;
    const status = [
      !route.name && `Topic ${topic}`,
      listed?.waiting === undefined
        ? counted(reasons?.records ?? listed?.records ?? 0, "dead-lettered message")
        : `${exact(listed.waiting)} waiting, ${exact(listed.replayed ?? 0)} replayed, ${exact(listed.discarded ?? 0)} discarded`,
      reasons?.reasons &&
        `${partly ? "at least " : ""}${counted(reasons.reasons, "failure reason")}`,
      listed?.sources[0] && `from ${listed.sources.join(", ")}`,
    ];
    const choice = tabs(
      "Dead-letter topics",
      topics.map((t) => [
        `${t.topic} (${exact(t.waiting ?? t.records)})`,
        href(["dead-letters", t.topic]),
        t.topic === topic,
      ]),
    );
    const mayMark =
      may("consume", "topic", topic) &&
      (may("manage", "topic", topic) || may("manage", "group", `dlq-replay.${topic}.`));
    const mayReplay =
      mayMark && (listed?.sources ?? [undefined]).some((source) => may("produce", "topic", source));
    const buttons: Buttons = (selected, again = false) => {
      const which = selected.message ? "" : " these";
      return html`${action(again ? "Send again" : `Replay${which}`, () => replay(selected, again), mayReplay)}
        ${action(`Discard${which}`, () => discard(topic, selected), mayMark && !again, "danger")}`;
    };
    const actions = [
      action("Replay all", () => replay({}), mayReplay, "primary"),
      action("Delete all", purge, may("manage", "topic", topic), "danger"),
    ];
    const sample = partly ? `Based on ${exact(reasons.looked)} of the newest messages` : "";
    const stateTabs = tabs(
      "States",
      Object.entries({ ...states, all: "All" }).map(([name, title]) => [
        title,
        listHref(topic, { ...filters, state: name }),
        name === state,
      ]),
    );
    const selection = filters.shape || filters.reason || filters.message;
    const aside = selection
      ? html`Only ${code(selection)}${filters.task && html` in ${code(filters.task)}`} · <a href=${listHref(topic, { state })}>Clear filter</a>`
      : html`<a href=${href(["topics", topic, "messages"])}>Search payloads</a>`;
    const pages = html`<p class="row">
      ${after && html`<a href=${listHref(topic, { ...filters, state })}>First page</a>`}
      ${letters?.next && html`<a href=${listHref(topic, { ...query, after: letters.next })}>Next page</a>`}</p>`;
    const forbidden = html`<p class="quiet">You don't have permission to read these messages.</p>`;
    return () => html`
      ${heading(route.name || "Dead letters", status, actions)}
      ${topics.length > 1 ? choice : nothing} ${running && progress(running)}
      ${reasons ? section("Failure reasons", sample, reasonTable(topic, reasons.items, buttons)) : forbidden}
      ${letters && section("Messages", aside, [stateTabs, letterTable(topic, letters.items, buttons), pages])}`;
  };
}
