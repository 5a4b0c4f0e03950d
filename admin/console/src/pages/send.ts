// The form for sending a message now or later.

import { html, type TemplateResult } from "lit-html";
import { call } from "../api";
import { type Fields, field, select, show } from "../dialog";
import type { NewMessage } from "../schema";
import { href } from "../state";

export function contentFields(): TemplateResult {
  return html`${field("Key", "key", "Optional")}
    <label class="field">Value <textarea name="value" rows="4"></textarea></label>
    <label class="field">Headers
      <textarea name="headers" rows="2" placeholder="name=value, one per line"></textarea></label>`;
}

export function contentOf(fields: Fields): NewMessage {
  const lines = [...fields("headers").matchAll(/^([^=\n]+)=?(.*)$/gm)];
  const headers = lines.map(([, key = "", value]) => ({ key, value }));
  return { key: fields("key") || undefined, value: fields("value"), headers };
}

const units: Record<string, number> = { ms: 0.001, s: 1, m: 60, h: 3600, d: 86_400 };

/** Reads a duration or a time. One without a zone is refused, since it would be a guess. */
function moment(text: string): [seconds?: number, time?: string] {
  const [, amount, unit = ""] = text.match(/^(\d+) ?(ms|s|m|h|d)$/) ?? [];
  if (amount) return [Number(amount) * (units[unit] ?? 0)];
  if (text === "") return [];
  if (/T.*(Z|[+-]\d\d:\d\d)$/.test(text)) return [undefined, text];
  throw new Error(
    `"${text}" is not valid. Enter a duration (90s, 15m, 2h, 7d) or a time with a time zone (2027-01-31T12:00:00Z).`,
  );
}

export function send(topic: string, sent: () => unknown): void {
  const submit = async (fields: Fields): Promise<void> => {
    const [delay_seconds, deliver_at] = moment(fields("deliver").trim());
    const [ttl_seconds, expires_at] = moment(fields("expire").trim());
    const times = { delay_seconds, deliver_at, ttl_seconds, expires_at };
    const message = {
      ...contentOf(fields),
      ...times,
      id: fields("id"),
      priority: Number(fields("priority")),
    };
    const [stored] = (await call("produce", { topic, body: { messages: [message] } })).items;
    if (stored?.duplicate) throw new Error("Not sent: a message with this ID is already stored.");
    if (stored?.scheduled) location.hash = href(["topics", topic, "scheduled"]);
    else sent();
  };
  show({
    title: `Send a message to ${topic}`,
    body: html`${contentFields()} <div class="fields">
      ${field("Delay or delivery time", "deliver", "15m or 2027-01-31T12:00:00Z")}
      ${field("TTL or expiration time", "expire", "Optional")}
      ${field("Deduplication ID", "id", "Optional")}
      ${select("Priority", "priority", [0, 1, 2, 3])}</div>`,
    submit: ["Send", submit],
  });
}
