// How messages and jobs are shown.

import { html, nothing, type TemplateResult } from "lit-html";
import { call, url } from "../api";
import { code, preformatted } from "../code";
import type { Column } from "../parts";
import type { JobRef, Message } from "../schema";
import { href, redraw, state } from "../state";
import { bytes, visible } from "../words";

let form = "JSON";

export function position(m: Record<"partition" | "offset", number | string>): string {
  return `partition ${m.partition}, offset ${m.offset}`;
}

export function messageHref(topic: string, partition: number, offset: number): string {
  return href(["topics", topic, "messages"], { partition: `${partition}`, from: `${offset}` });
}

export function jobName(job: JobRef): string {
  return `${job.topic}/${job.partition}@${job.offset}`;
}

export function jobLink(group: string, job: JobRef): TemplateResult {
  return html`<a href=${href(["queues", group], { job: jobName(job) })}>${jobName(job)}</a>`;
}

/** Returns undefined if the message is no longer stored. */
export async function readMessage(job: JobRef): Promise<Message | undefined> {
  const query = { topic: job.topic, partition: job.partition, from: `${job.offset}`, limit: 1 };
  return (await call("searchMessages", query)).items.find((m) => m.offset === job.offset);
}

export function header(m: Pick<Message, "headers"> | undefined, key: string): string | undefined {
  return m?.headers?.find((h) => h.key === key)?.value;
}

/** A column for the names of tasks, such as Celery's. It is left out if no row has one. */
export function taskColumn<T>(rows: T[], task: (row: T) => string | undefined): Column<T>[] {
  return rows.some(task) ? [["Task", (row) => task(row) && brief(task(row), undefined, 60)]] : [];
}

export function errorWithStack(error?: string, stack?: string): unknown {
  if (!stack) return error;
  return html`${visible(error)}<details><summary>Stack trace</summary>${preformatted(stack)}</details>`;
}

/** Shows a key or value on one line, distinguishing null, empty and binary. */
export function brief(text?: string, base64?: string, most = 300): TemplateResult {
  if (text) return code(text.length > most ? `${text.slice(0, most)}…` : text);
  if (base64) return html`<small>Base64</small> ${brief(base64, undefined, most)}`;
  return html`<small>${text === "" ? "empty" : "null"}</small>`;
}

/** Indents JSON without parsing its numbers, which would round those above 2^53. */
function indented(text: string): string | undefined {
  try {
    JSON.parse(text);
  } catch {
    return undefined;
  }
  let depth = 0;
  const line = (by: number): string => {
    depth += by;
    return `\n${"  ".repeat(Math.min(depth, 20))}`;
  };
  return text.replace(/"(?:\\.|[^"\\])*"|\{\}|\[\]|[{}[\],:]|\s+/g, (token) => {
    if (token === "{" || token === "[") return token + line(1);
    if (token === "}" || token === "]") return line(-1) + token;
    if (token === ",") return token + line(0);
    return token === ":" ? ": " : token.trim();
  });
}

function hex(m: Message): string {
  const all = m.value_base64
    ? Array.from(atob(m.value_base64), (c) => c.charCodeAt(0))
    : [...new TextEncoder().encode(m.value)];
  return all.map((b, i) => b.toString(16).padStart(2, "0") + (i % 16 === 15 ? "\n" : " ")).join("");
}

function traceLink(m: Message): unknown {
  const parent = header(m, "traceparent");
  const id = parent?.match(/^[0-9a-f]{2}-([0-9a-f]{32})-/)?.[1];
  const to = id && state.session?.trace_url?.replaceAll("{trace}", id);
  return to ? html` · <a href=${to} target="_blank" rel="noreferrer">View trace</a>` : nothing;
}

export function messageDetail(
  topic: string,
  m: Message,
  label = "Selected message",
  download: JobRef = { topic, partition: m.partition, offset: m.offset },
): TemplateResult {
  const forms = Object.entries({
    JSON: indented(m.value ?? ""),
    Text: m.value,
    Hex: hex(m),
  }).filter(([, text]) => text);
  const [current, text = ""] = forms.find(([name]) => name === form) ?? forms[0] ?? [];
  const button = (name: string): TemplateResult => {
    const choose = (): void => {
      form = name;
      redraw();
    };
    return html`<button class="plain" aria-pressed=${name === current} @click=${choose}>${name}</button>`;
  };
  const copy = (): Promise<void> => navigator.clipboard.writeText(m.value ?? text);
  const whole = url("getValue", { ...download });
  return html`<section class="detail" aria-label=${label}>
    <div class="row"><h2>Partition ${m.partition}, offset ${m.offset}</h2>
      <span class="right quiet">${forms.map(([name]) => button(name))}
        <button id="copy" class="plain" ?hidden=${!navigator.clipboard || m.cut} @click=${copy}>
          Copy <kbd>c</kbd></button></span></div>
    <dl class="pairs">
      <dt>Timestamp</dt><dd>${code(m.time)}</dd>
      <dt>Key</dt><dd>${brief(m.key, m.key_base64)}</dd>
      ${m.headers?.map((h) => html`<dt>${visible(h.key)}</dt><dd>${brief(h.value, h.value_base64, 1100)}</dd>`)}
    </dl>
    ${m.cut ? html`<p class="notice">Showing the first 64 KiB. Download the value to see all of it.</p>` : nothing}
    ${preformatted(text)}
    <small><a href=${whole} download="${topic}-${m.partition}-${m.offset}">Download ${bytes(m.value_bytes)}</a>
      ${traceLink(m)}</small>
  </section>`;
}
