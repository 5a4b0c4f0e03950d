import { html, nothing, type TemplateResult } from "lit-html";
import { call, Refusal } from "../api";
import { code, withCode } from "../code";
import { field, preview, show } from "../dialog";
import { action, link, section, table } from "../parts";
import { may } from "../permissions";
import type { Effect, QueueChange, Topic, TopicSetting } from "../schema";
import type { View } from "../state";
import { withZone } from "../times";
import { counted, descending, exact, visible } from "../words";
import { settingOf, wholeNumber } from "./topics";

/** A setting's description, which has code between backticks. */
export function described(doc: string): TemplateResult {
  return html`<small>${withCode(doc)}</small>`;
}

export function moveTable(effect: Effect): TemplateResult {
  return table(effect.moves ?? [], (m) => m.partition, "Nothing would change.", [
    ["Partition", (m) => m.partition],
    ["Current offset", (m) => (m.from < 0 ? "–" : exact(m.from)), "number"],
    ["New offset", (m) => exact(m.to), "number"],
  ]);
}

export type Alter = (change: QueueChange, allowDataLoss: boolean) => Promise<unknown>;

/** Makes a change. If the broker says that it would lose or reorder messages, the user must confirm that. */
async function saveOrAsk(
  title: string,
  save: (allowDataLoss: boolean) => Promise<unknown>,
): Promise<void> {
  try {
    await save(false);
  } catch (error) {
    if (!(error instanceof Refusal && error.code === "UNCONFIRMED_DATA_LOSS")) throw error;
    show({
      title,
      body: html`<p>${visible(error.message)}</p>`,
      submit: [{ destructive: "Save anyway" }, () => save(true)],
    });
  }
}

/** The value of a queue group's setting that follows the group's topics. */
const followsTopic = "@topic";

function change(alter: Alter, s: TopicSetting): void {
  const current = s.value === followsTopic ? "" : s.value;
  show({
    title: `Edit ${s.key}`,
    body: [field("Value", "value", "Leave empty for the default", current), described(s.doc)],
    submit: [
      "Save",
      (fields) => {
        const value = fields("value").trim();
        const body = value ? { set: { [s.key]: value } } : { unset: [s.key] };
        const title = value ? `Set ${s.key} to ${value}?` : `Reset ${s.key} to its default?`;
        return saveOrAsk(title, (allowDataLoss) => alter(body, allowDataLoss));
      },
    ],
  });
}

function valueInEffect({ key, value, own }: TopicSetting, topics: Topic[]): unknown {
  if (own) return html`<b>${value}</b> <small>custom</small>`;
  if (value !== followsTopic) return value;
  if (topics.length === 0) return html`<small>set by the topic</small>`;
  return topics.map(
    (t) =>
      html`<div>${settingOf(t, key) || "none"} <small>from ${link("topics", t.name)}</small></div>`,
  );
}

/** The settings of a topic, or of a queue group that consumes the given topics. */
export function settingTable(
  settings: TopicSetting[],
  alter: Alter,
  editable: boolean,
  topics: Topic[] = [],
): TemplateResult {
  return table(
    descending(settings, (s) => Number(s.own)),
    (s) => s.key,
    "",
    [
      ["Setting", (s) => code(s.key)],
      ["Value", (s) => valueInEffect(s, topics)],
      ["Description", (s) => described(s.doc), "prose"],
      ["(Edit)", (s) => action("Edit", () => change(alter, s), editable), "number"],
    ],
  );
}

function grow(t: Topic): void {
  show({
    title: `Add partitions to ${t.name}`,
    body: html`${field("New total number of partitions", "partitions", `More than ${t.partitions.length}`)}
      <small>New messages may go to a different partition than earlier messages with the same key.
        You can't remove partitions later.</small>`,
    submit: [
      "Add",
      (fields) => {
        const body = { partitions: wholeNumber(fields("partitions")) };
        return saveOrAsk(`Add partitions to ${t.name}?`, (allow_data_loss) =>
          call("alterTopic", { topic: t.name, body, allow_data_loss }),
        );
      },
    ],
  });
}

function lossesText(effect: Effect): string {
  const bound = effect.moves ? "up to " : "";
  const losses = [
    effect.scheduled && counted(effect.scheduled, "scheduled message"),
    effect.schedules && counted(effect.schedules, "cron schedule"),
    ...(effect.unfinished ?? []).map(
      (g) => `${bound}${counted(g.jobs, "unfinished job")} of queue group ${g.group}`,
    ),
    effect.incomplete && `possibly more (the count is incomplete: ${effect.incomplete})`,
  ].filter(Boolean);
  return losses.length > 0 ? `You would lose ${losses.join(", ")}.` : "";
}

function gone(effect: Effect): TemplateResult {
  const losses = lossesText(effect);
  return html`<p>This permanently deletes ${counted(effect.records, "message")}.</p>
    ${losses ? html`<p>${losses}</p>` : ""}`;
}

function trim(topic: string): void {
  const title = `Delete old messages from ${topic}`;
  show({
    title,
    body: field("Delete messages before", "before", "-7d, 2026-01-31T12:00:00Z, or end"),
    submit: [
      "Preview",
      (fields) =>
        preview(
          title,
          { destructive: "Delete messages" },
          (execute) =>
            call("trimTopic", { topic, body: { before: withZone(fields("before")), execute } }),
          (effect) => [gone(effect), moveTable(effect)],
        ),
    ],
  });
}

function remove(topic: string): void {
  preview(
    `Delete topic ${topic}`,
    { destructive: "Delete topic" },
    (execute) => call("deleteTopic", { topic, execute }),
    gone,
    () => location.assign("#/topics"),
  );
}

export function settingsView(t: Topic): View {
  const allowed = may("manage", "topic", t.name);
  const alter: Alter = (body, allow_data_loss) =>
    call("alterTopic", { topic: t.name, body, allow_data_loss });
  const deletion = html`<div class="row">
    ${action("Delete old messages", () => trim(t.name), allowed, "danger")}
    ${action("Delete topic", () => remove(t.name), allowed, "danger")}</div>`;
  return () => html`<div class="row">${action("Add partitions", () => grow(t), allowed)}</div>
    ${settingTable(t.settings, alter, allowed)}
    ${allowed ? section("Delete data", "", deletion) : nothing}`;
}
