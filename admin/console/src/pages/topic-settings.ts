import { html, type TemplateResult } from "lit-html";
import { call } from "../api";
import { field, preview, show } from "../dialog";
import { action, code, table } from "../parts";
import type { Effect, QueueChange, Topic, TopicSetting } from "../schema";
import type { View } from "../state";
import { counted, descending, exact } from "../words";
import { wholeNumber } from "./topics";

/** A setting's description, which has code between backticks. */
export function described(doc: string): TemplateResult {
  return html`<small>${doc.split("`").map((part, i) => (i % 2 ? code(part) : part))}</small>`;
}

export function moveTable(effect: Effect): TemplateResult {
  return table(effect.moves ?? [], (m) => m.partition, "Nothing would change.", [
    ["Partition", (m) => m.partition],
    ["Now at", (m) => (m.from < 0 ? "–" : exact(m.from)), "number"],
    ["Then at", (m) => exact(m.to), "number"],
  ]);
}

type Alter = (change: QueueChange) => Promise<unknown>;

function change(alter: Alter, s: TopicSetting): void {
  show({
    title: `Change ${s.key}`,
    body: [field("Value", "value", "empty for the default", s.value), described(s.doc)],
    submit: [
      "Change",
      (fields) => {
        const value = fields("value");
        const body = value ? { set: { [s.key]: value } } : { unset: [s.key] };
        return alter(body);
      },
    ],
  });
}

/** Of a topic or a queue group. */
export function settingTable(settings: TopicSetting[], alter: Alter): TemplateResult {
  return table(
    descending(settings, (s) => Number(s.own)),
    (s) => s.key,
    "",
    [
      ["Setting", (s) => code(s.key)],
      ["Value", (s) => (s.own ? html`<b>${s.value}</b> <small>its own</small>` : s.value)],
      ["Meaning", (s) => described(s.doc), "prose"],
      ["(Change)", (s) => action("Change", () => change(alter, s)), "number"],
    ],
  );
}

function grow(t: Topic): void {
  show({
    title: `Add partitions to ${t.name}`,
    body: html`${field("Partitions in all", "partitions", `more than ${t.partitions.length}`)}
      <small>Keys go to other partitions from then on. This cannot be taken back.</small>`,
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

function gone(effect: Effect): TemplateResult {
  return html`<p>${counted(effect.records, "message")} would be gone for good.</p>`;
}

function trim(topic: string): void {
  const title = `Delete old messages of ${topic}`;
  show({
    title,
    body: field("Keep from", "before", "-7d, 2026-01-31T12:00:00Z, or end"),
    submit: [
      "Show what would go",
      (fields) =>
        preview(
          title,
          "Delete them",
          (execute) => call("trimTopic", { topic, body: { before: fields("before"), execute } }),
          (effect) => [gone(effect), moveTable(effect)],
        ),
    ],
  });
}

function remove(topic: string): void {
  preview(
    `Delete ${topic}`,
    "Delete it",
    (execute) => call("deleteTopic", { topic, execute }),
    gone,
    () => location.assign("#/topics"),
  );
}

export function settingsView(t: Topic): View {
  const settings = settingTable(t.settings, (body) => call("alterTopic", { topic: t.name, body }));
  return () => html`<div class="row">
      ${action("Add partitions", () => grow(t))}
      ${action("Delete old messages", () => trim(t.name))}
      ${action("Delete the topic", () => remove(t.name))}
    </div>${settings}`;
}
