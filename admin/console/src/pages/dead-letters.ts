import { html, nothing, type TemplateResult } from "lit-html";
import { call, ifAllowed } from "../api";
import { bar } from "../chart";
import { preview } from "../dialog";
import { action, headline, link, section, table, tabs } from "../parts";
import type { DeadLetterTopic, Message, Reason, Reasons, Replay } from "../schema";
import { cached, href, type Page, type Route } from "../state";
import { clock, counted, descending, exact } from "../words";
import { brief, place } from "./message";
import { messageHref } from "./messages";

function plan({ result }: Replay): TemplateResult {
  return html`${table(
    result?.targets ?? [],
    (t) => t.topic,
    "This replay has nothing left to send.",
    [
      ["Back to", (t) => t.topic],
      ["Letters", (t) => exact(t.records), "number"],
    ],
  )}
    <p>Every group that reads the topic gets them again. The letters stay here: the same replay
      does not send them twice, but one with another choice of letters does.</p>`;
}

function progress(r: Replay): TemplateResult {
  const sent = counted(r.result?.records ?? 0, "letter");
  const text = {
    running: `Replaying: ${exact(r.passed)} of ${exact(r.letters)} gone through.`,
    done: `${sent} sent again.`,
    failed: `The replay stopped after ${sent}: ${r.error}`,
  }[r.state];
  return html`<p class="notice ${r.error ? "act" : "in"}" role="status">${text}</p>`;
}

/** A replay of chosen letters keeps how far it came, not which it chose: hence the bounds. */
function standing(t?: DeadLetterTopic): string {
  if (!t?.records || t.waiting === undefined || t.replayed === undefined) return "";
  if (!t.maybe_replayed) return ` · ${exact(t.waiting)} waiting, ${exact(t.replayed)} replayed`;
  return ` · up to ${exact(t.waiting)} waiting, ${exact(t.replayed)} to ${exact(t.replayed + t.maybe_replayed)} replayed`;
}

function reasonTable(
  all: Reasons,
  replay: (filters: Record<string, string>) => void,
): TemplateResult {
  const filters = ({ topic, group, reason, text }: Reason): Record<string, string> => ({
    topic,
    group,
    reason,
    text,
  });
  return table(all.items, (r) => JSON.stringify(filters(r)), "There are none.", [
    [
      "Reason",
      (r) => html`<b>${r.text || r.reason}</b> <small>${r.text && r.reason}</small>`,
      "prose",
    ],
    ["Given up by", (r) => link("groups", r.group, `in ${r.topic}`)],
    ["Letters", (r) => exact(r.letters), "number"],
    ["(Share)", (r) => bar(r.letters / all.looked, "out")],
    ["Replayed", (r) => (r.replayed === undefined ? "?" : exact(r.replayed)), "number"],
    ["First", (r) => clock(r.first), "number"],
    ["Newest", (r) => clock(r.newest), "number"],
    ["(Replay)", (r) => action("Replay these", () => replay(filters(r))), "number"],
  ]);
}

function letterTable(topic: string, letters: Message[]): TemplateResult {
  const was = (m: Message, name: string): string =>
    m.headers?.find((h) => h.key === `mq-${name}`)?.value ?? "";
  return table(letters, place, "There are none.", [
    [
      "Died",
      (m) => html`<a href=${messageHref(topic, m.partition, m.offset)}>${clock(m.time)}</a>`,
    ],
    ["Was", (m) => `${was(m, "topic")} ${was(m, "partition")}@${was(m, "offset")}`],
    ["Attempts", (m) => was(m, "attempts"), "number"],
    ["Reason", (m) => html`<small>${was(m, "reason").slice(0, 60)}</small>`],
    ["Value", (m) => brief(m.value, m.value_base64), "clipped"],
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
      "Replay dead letters",
      "Replay",
      (execute) => call("replay", { topic, body: { filters, execute } }),
      plan,
      (begun) => {
        running = begun;
      },
    );
  const purge = (): Promise<void> =>
    preview(
      `Delete the letters in ${topic}`,
      "Delete them",
      (execute) => call("purge", { topic, body: { execute } }),
      (effect) => html`<p>${counted(effect.records, "letter")} would be gone for good.</p>`,
    );
  return async () => {
    if (running?.state === "running") {
      running = await call("getReplay", { id: running.id });
      if (running.state !== "running") load = cached(15, read); // it has changed the counts
    }
    const { topics, reasons, newest } = await load();
    if (!topic) {
      const how = "Set dead.letter.topic on a topic to keep what its queue groups give up.";
      return () => headline("No topic keeps dead letters.", how);
    }
    const listed = topics.find((t) => t.topic === topic);
    const records = reasons?.records ?? listed?.records ?? 0;
    const partly = reasons && reasons.looked < records;
    const why = reasons?.reasons
      ? `, for ${partly ? "at least " : ""}${counted(reasons.reasons, "reason")}`
      : "";
    const choice = tabs(
      "Dead-letter topics",
      topics.map((t) => [
        `${t.topic} (${exact(t.records)})`,
        href(["dead-letters", t.topic]),
        t.topic === topic,
      ]),
    );
    const actions = html`${action("Replay all", () => replay({}))} ${action("Delete all", purge)}`;
    const title = partly ? `Why ${exact(reasons.looked)} of the newest died` : "Why they died";
    const search = html`<a href=${href(["topics", topic, "messages"])}>search them</a>`;
    return () => html`
      ${headline(`${counted(records, "dead letter")}${why}.`, `in ${topic}, from ${listed?.sources.join(", ") ?? "no topic"}${standing(listed)}`)}
      ${topics.length > 1 ? choice : nothing} ${running && progress(running)}
      ${reasons ? section(title, actions, reasonTable(reasons, replay)) : "You may not read them."}
      ${newest && section("The newest", search, letterTable(topic, newest.items))}`;
  };
}
