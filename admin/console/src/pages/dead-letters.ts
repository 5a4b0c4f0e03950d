import { html, nothing, type TemplateResult } from "lit-html";
import { call, ifAllowed } from "../api";
import { bar } from "../chart";
import { code } from "../code";
import { preview } from "../dialog";
import { action, heading, link, section, table, tabs } from "../parts";
import { may } from "../permissions";
import type { DeadLetterTopic, Message, Reason, Reasons, Replay, ReplayTarget } from "../schema";
import { cached, href, type Page, type Route } from "../state";
import { clock, counted, descending, exact } from "../words";
import { brief, position } from "./message";
import { messageHref } from "./messages";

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
  return html`${table(
    result?.targets ?? [],
    (t) => t.topic,
    "There are no messages left to replay.",
    [
      ["Destination topic", (t) => t.topic],
      ["Messages", (t) => exact(t.records), "number"],
    ],
  )}
    ${result?.targets.map(receivers)}
    ${result?.incomplete ? html`<p>Some groups may be missing here: ${result.incomplete}</p>` : nothing}
    ${result?.refused?.map((t) => html`<p>Cannot replay ${counted(t.records, "message")} from ${t.topic}, which does not use this dead-letter topic. The replay will stop there.</p>`)}
    ${result?.repeats ? html`<p class="act">Another replay has already sent ${exact(result.repeats)} of them, so those jobs will run again.</p>` : nothing}
    ${result?.singles ? html`<p>This skips ${counted(result.singles, "message")} already replayed individually.</p>` : nothing}
    <p>The messages also stay in the dead-letter topic. Repeating this replay won't send them twice.</p>`;
}

function progress(r: Replay): TemplateResult {
  const sent = counted(r.result?.records ?? 0, "message");
  const text = {
    running: `Replaying: ${exact(r.passed)} of ${exact(r.letters)} messages scanned.`,
    done: `Replayed ${sent}.`,
    failed: `The replay stopped after ${sent}: ${r.error}`,
  }[r.state];
  return html`<p class="notice ${r.error ? "act" : "in"}" role="status">${text}</p>`;
}

/** A filtered replay stores its progress but not which messages it sent, so counts are ranges. */
function replayCounts(t?: DeadLetterTopic): string {
  if (!t?.records || t.waiting === undefined || t.replayed === undefined) return "";
  if (!t.maybe_replayed) return `${exact(t.waiting)} waiting, ${exact(t.replayed)} replayed`;
  return `up to ${exact(t.waiting)} waiting, ${exact(t.replayed)} to ${exact(t.replayed + t.maybe_replayed)} replayed`;
}

function reasonTable(
  all: Reasons,
  replay: (filters: Record<string, string>) => void,
  allowed: boolean,
): TemplateResult {
  const filters = ({ topic, group, reason, text }: Reason): Record<string, string> => ({
    topic,
    group,
    reason,
    text,
  });
  return table(all.items, (r) => JSON.stringify(filters(r)), "No dead-lettered messages.", [
    [
      "Reason",
      (r) => html`<b>${r.text || r.reason}</b> <small>${r.text && r.reason}</small>`,
      "prose",
    ],
    ["Group", (r) => link("groups", r.group, `on ${r.topic}`)],
    ["Messages", (r) => exact(r.letters), "number"],
    ["(Share)", (r) => bar(r.letters / all.looked, "out")],
    ["Replayed", (r) => (r.replayed === undefined ? "?" : exact(r.replayed)), "number"],
    ["First failure", (r) => clock(r.first), "number"],
    ["Last failure", (r) => clock(r.newest), "number"],
    ["(Replay)", (r) => action("Replay these", () => replay(filters(r)), allowed), "number"],
  ]);
}

function letterTable(
  topic: string,
  letters: Message[],
  replay: (filters: Record<string, string>) => void,
  allowed: boolean,
): TemplateResult {
  const header = (m: Message, name: string): string =>
    m.headers?.find((h) => h.key === `mq-${name}`)?.value ?? "";
  return table(letters, position, "No dead-lettered messages.", [
    [
      "Failed at",
      (m) => html`<a href=${messageHref(topic, m.partition, m.offset)}>${clock(m.time)}</a>`,
    ],
    [
      "Source",
      (m) =>
        header(m, "topic") &&
        `${header(m, "topic")}, ${position({ partition: header(m, "partition"), offset: header(m, "offset") })}`,
    ],
    ["Attempts", (m) => header(m, "attempts"), "number"],
    ["Reason", (m) => html`<small>${header(m, "reason").slice(0, 60)}</small>`],
    ["Value", (m) => brief(m.value, m.value_base64), "clipped"],
    [
      "(Replay)",
      (m) =>
        action("Replay this", () => replay({ message: `${m.partition}@${m.offset}` }), allowed),
      "number",
    ],
  ]);
}

export function deadLettersPage(route: Route): Page {
  let topic = route.name;
  let running: Replay | undefined;
  const read = async () => {
    const topics = (await call("listDeadLetterTopics", {})).items;
    topic ||= descending(topics, (t) => t.records)[0]?.topic ?? "";
    if (!topic) return { topics };
    const reasons = await ifAllowed(call("countReasons", { topic }));
    return {
      topics,
      reasons,
      newest: await ifAllowed(call("searchMessages", { topic, limit: 20 })),
    };
  };
  let load = cached(15, read);
  const replay = (filters: Record<string, string>): Promise<void> =>
    preview(
      "Replay dead-lettered messages",
      "Replay",
      (execute) => call("replay", { topic, body: { filters, execute } }),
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
    const { topics, reasons, newest } = await load();
    if (!topic) {
      return () => html`${heading("Dead letters", ["No dead-letter topics"])}
        <p>To collect jobs that fail permanently, set ${code("dead.letter.topic")} on their topic.</p>`;
    }
    const listed = topics.find((t) => t.topic === topic);
    const records = reasons?.records ?? listed?.records ?? 0;
    const partly = reasons && reasons.looked < records;
    const status = [
      !route.name && `Topic ${topic}`,
      counted(records, "dead-lettered message"),
      reasons?.reasons &&
        `${partly ? "at least " : ""}${counted(reasons.reasons, "failure reason")}`,
      listed && `from ${listed.sources.join(", ")}`,
      replayCounts(listed),
    ];
    const choice = tabs(
      "Dead-letter topics",
      topics.map((t) => [
        `${t.topic} (${exact(t.records)})`,
        href(["dead-letters", t.topic]),
        t.topic === topic,
      ]),
    );
    const mayReplay =
      may("consume", "topic", topic) &&
      (listed?.sources ?? [undefined]).some((source) => may("produce", "topic", source));
    const actions = [
      action("Replay all", () => replay({}), mayReplay, "primary"),
      action("Delete all", purge, may("manage", "topic", topic), "danger"),
    ];
    const sample = partly ? `Based on ${exact(reasons.looked)} of the newest messages` : "";
    const search = html`<a href=${href(["topics", topic, "messages"])}>Search all messages</a>`;
    const forbidden = html`<p class="quiet">You don't have permission to read these messages.</p>`;
    return () => html`
      ${heading(route.name || "Dead letters", status, actions)}
      ${topics.length > 1 ? choice : nothing} ${running && progress(running)}
      ${reasons ? section("Failure reasons", sample, reasonTable(reasons, replay, mayReplay)) : forbidden}
      ${newest && section("Newest messages", search, letterTable(topic, newest.items, replay, mayReplay))}`;
  };
}
