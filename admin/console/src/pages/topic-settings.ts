import { html, nothing, type TemplateResult } from "lit-html";
import { call } from "../api";
import { code, withCode } from "../code";
import { field, preview, show } from "../dialog";
import { action, section, table } from "../parts";
import { may } from "../permissions";
import type { Effect, QueueChange, Topic, TopicSetting } from "../schema";
import type { View } from "../state";
import { counted, descending, exact } from "../words";
import { wholeNumber } from "./topics";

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

type Alter = (change: QueueChange) => Promise<unknown>;

function change(alter: Alter, s: TopicSetting): void {
  show({
    title: `Edit ${s.key}`,
    body: [field("Value", "value", "Leave empty for the default", s.value), described(s.doc)],
    submit: [
      "Save",
      (fields) => {
        const value = fields("value");
        const body = value ? { set: { [s.key]: value } } : { unset: [s.key] };
        return alter(body);
      },
    ],
  });
}

/** The settings of a topic or a queue group. */
export function settingTable(
  settings: TopicSetting[],
  alter: Alter,
  editable: boolean,
): TemplateResult {
  return table(
    descending(settings, (s) => Number(s.own)),
    (s) => s.key,
    "",
    [
      ["Setting", (s) => code(s.key)],
      ["Value", (s) => (s.own ? html`<b>${s.value}</b> <small>custom</small>` : s.value)],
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
      (fields) =>
        call("alterTopic", {
          topic: t.name,
          body: { partitions: wholeNumber(fields("partitions")) },
        }),
    ],
  });
}

type Losses = Pick<Effect, "scheduled" | "schedules" | "unfinished" | "incomplete">;

function lossesText(effect: Losses, bound: string): string {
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
  const losses = lossesText(effect, effect.moves ? "up to " : "");
  return html`<p>This permanently deletes ${counted(effect.records, "message")}.</p>
    ${losses ? html`<p>${losses}</p>` : ""}`;
}

/** Changes a topic's settings, and asks first if that would delete unfinished jobs. */
async function alterTopic(topic: string, body: QueueChange): Promise<unknown> {
  const save = () => call("alterTopic", { topic, body });
  const dryRun = await call("alterTopic", { topic, body: { ...body, dry_run: true } });
  const losses = lossesText(dryRun, "up to ");
  if (!losses) return save();
  return show({
    title: `Delete unfinished jobs from ${topic}`,
    body: html`<p>The new setting also applies to existing messages.</p><p>${losses}</p>`,
    submit: [{ destructive: "Save anyway" }, save],
  });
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
          (execute) => call("trimTopic", { topic, body: { before: fields("before"), execute } }),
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
  const alter: Alter = (body) => alterTopic(t.name, body);
  const deletion = html`<div class="row">
    ${action("Delete old messages", () => trim(t.name), allowed, "danger")}
    ${action("Delete topic", () => remove(t.name), allowed, "danger")}</div>`;
  return () => html`<div class="row">${action("Add partitions", () => grow(t), allowed)}</div>
    ${settingTable(t.settings, alter, allowed)}
    ${allowed ? section("Delete data", "", deletion) : nothing}`;
}
