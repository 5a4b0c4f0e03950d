// The form for sending a message now or later.

import { html, type TemplateResult } from "lit-html";
import { call, outcomeUnknown } from "../api";
import { type Fields, field, select, show } from "../dialog";
import type { Header, NewMessage, Stored, Topic } from "../schema";
import { announce, href } from "../state";
import { parseDuration, withZone } from "../times";
import { reason } from "../words";
import { messageHref, position } from "./message";
import { settingOf } from "./topics";

export function contentFields(): TemplateResult {
  return html`${field("Key", "key", "Optional")}
    <label class="field">Value <textarea name="value" rows="4"></textarea></label>
    <label class="field">Headers
      <textarea name="headers" rows="2" placeholder="name=value, one per line"></textarea></label>`;
}

function headerOf(line: string): Header {
  const [, key, value] = line.match(/^([^=:]+?)\s*(?:=|:\s|:$)\s*(.*)$/) ?? [];
  if (!key) throw new Error(`"${line}" is not a header. Enter name=value or name: value.`);
  return { key, value };
}

export function contentOf(fields: Fields): NewMessage {
  const lines = fields("headers")
    .split("\n")
    .map((line) => line.trim());
  const headers = lines.filter(Boolean).map(headerOf);
  return { key: fields("key") || undefined, value: fields("value"), headers };
}

/** Reads a duration or a time. */
function moment(typed: string): [seconds?: number, time?: string] {
  const text = withZone(typed);
  if (text === "") return [];
  const seconds = parseDuration(text);
  if (seconds !== undefined) return [seconds];
  if (/T.*(Z|[+-]\d\d:\d\d)$/.test(text)) return [undefined, text];
  throw new Error(
    `"${text}" is not valid. Enter a duration (90s, 1h30m, 7d) or a time with a time zone (2027-01-31T12:00:00Z).`,
  );
}

function messageOf(fields: Fields): NewMessage {
  const [delay_seconds, deliver_at] = moment(fields("deliver"));
  const [ttl_seconds, expires_at] = moment(fields("expire"));
  if (expires_at && Date.parse(expires_at) <= Date.now()) {
    throw new Error("The expiration time is in the past, so the message would never be delivered.");
  }
  const times = { delay_seconds, deliver_at, ttl_seconds, expires_at };
  return {
    ...contentOf(fields),
    ...times,
    id: fields("id").trim(),
    priority: Number(fields("priority")),
  };
}

/** With an ID, a message can be sent again safely. crypto.randomUUID would need HTTPS. */
function newID(): string {
  return `console-${crypto.getRandomValues(new BigUint64Array(1))[0]?.toString(36)}`;
}

function adviceAfterNoResponse(t: Topic, message: NewMessage): string {
  const window = settingOf(t, "dedup.window.ms");
  return message.id && window !== "0s"
    ? `If you send it again within ${window}, its deduplication ID prevents a second copy.`
    : "Look for it before you send it again.";
}

/** Calls sent once the message is stored, unless it is scheduled for later. */
export function send(t: Topic, sent?: () => unknown): void {
  let unconfirmed = ""; // the last message that got no response
  const submit = async (fields: Fields): Promise<void> => {
    const message = messageOf(fields);
    const body = { messages: [message] };
    const { items } = await call("produce", { topic: t.name, body }).catch((error) => {
      if (!outcomeUnknown(error)) throw error;
      unconfirmed = JSON.stringify(message);
      throw new Error(
        `The broker did not confirm the message, but may have stored it. ${adviceAfterNoResponse(t, message)} (${reason(error)})`,
      );
    });
    const [{ duplicate, scheduled, partition, offset }] = items as [Stored];
    if (duplicate && unconfirmed !== JSON.stringify(message)) {
      throw new Error("Not sent: a message with this ID is already stored.");
    }
    if (scheduled) {
      location.hash = href(["topics", t.name, "scheduled"]);
      return announce("The message is scheduled.");
    }
    sent?.();
    announce(html`${duplicate ? "The first attempt had stored the message" : "The message is stored"} at
      <a href=${messageHref(t.name, partition, offset)}>${position({ partition, offset })}</a>.`);
  };
  show({
    title: `Send a message to ${t.name}`,
    body: html`${contentFields()} <div class="fields">
      ${field("Delay or delivery time", "deliver", "1h30m or 2027-01-31T12:00:00Z")}
      ${field("TTL or expiration time", "expire", "Optional")}
      ${field("Deduplication ID", "id", "Optional", newID())}
      ${select("Priority", "priority", [0, 1, 2, 3])}</div>`,
    submit: ["Send", submit],
  });
}
