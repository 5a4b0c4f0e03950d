// What pages are made of.
import { html, nothing, type TemplateResult } from "lit-html";
import { repeat } from "lit-html/directives/repeat.js";
import type { Finding } from "./schema";
import { href, refresh, state } from "./state";
import { bytes, count, exact } from "./words";

/** The sentence that a page opens with. */
export function headline(sentence: string, below: unknown = ""): TemplateResult {
  return html`<h1>${sentence} ${below ? html`<small>${below}</small>` : nothing}</h1>`;
}

export function section(title: string, aside: unknown, body: unknown): TemplateResult {
  return html`<section>
    <div class="row"><h2>${title}</h2><span class="right quiet">${aside}</span></div>${body}
  </section>`;
}

export function columns(...parts: unknown[]): TemplateResult {
  return html`<div class="columns">${parts.map((part) => html`<div>${part}</div>`)}</div>`;
}

export type Figure = [label: unknown, value: string, note?: string];

export function figures(list: (Figure | undefined | false)[]): TemplateResult {
  const one = ([label, value, note]: Figure): TemplateResult =>
    html`<div><dt>${label}</dt><dd>${value} <small>${note}</small></dd></div>`;
  return html`<dl class="figures">${list.map((f) => (f ? one(f) : nothing))}</dl>`;
}

type Traffic = Record<"messages_in" | "messages_out" | "bytes_in" | "bytes_out", number>;

export function traffic(t: Traffic): Figure[] {
  return (["in", "out"] as const).map((way) => [
    html`<span class=${way} aria-hidden="true">●</span> ${way}`,
    count(t[`messages_${way}`]),
    `/s · ${bytes(t[`bytes_${way}`])}/s`,
  ]);
}

/** A title in brackets is for screen readers only. */
export type Column<T> = [
  title: string,
  cell: (row: T, i: number) => unknown,
  kind?: "number" | "prose" | "clipped",
];

export const rowsMax = 200;

/** Rows keep their elements by key, so that the focus stays on its row when the order changes. */
export function table<T>(
  rows: T[],
  key: (row: T) => unknown,
  empty: string,
  all: Column<T>[],
): TemplateResult {
  if (rows.length === 0) return html`<p class="quiet">${empty}</p>`;
  const head = ([title, , kind]: Column<T>): TemplateResult => html`<th class=${kind ?? ""}>
    <span class=${title.startsWith("(") ? "unseen" : ""}>${title}</span></th>`;
  const line = (row: T, i: number): TemplateResult =>
    html`<tr>${all.map(([, cell, kind]) => html`<td class=${kind ?? ""}>${cell(row, i)}</td>`)}</tr>`;
  const more = rows.length - rowsMax;
  return html`<div class="scroll"><table>
      <thead><tr>${all.map(head)}</tr></thead>
      <tbody>${repeat(rows.slice(0, rowsMax), key, line)}</tbody>
    </table></div>
    ${more > 0 ? html`<p class="quiet">${exact(more)} more are not shown.</p>` : nothing}`;
}

export function link(place: string, name: string, note: unknown = ""): TemplateResult {
  return html`<a href=${href([place, name])}>${name}</a> <small>${note}</small>`;
}

export function code(text: unknown): TemplateResult {
  return html`<code>${text}</code>`;
}

export function tabs(
  label: string,
  list: [title: string, to: string, current: boolean][],
): TemplateResult {
  return html`<nav aria-label=${label}>${list.map(
    ([title, to, current]) =>
      html`<a href=${to} aria-current=${current ? "page" : "false"}>${title}</a>`,
  )}</nav>`;
}

/** A button that changes something; there is none where nothing may be changed. */
export function action(label: string, act: () => unknown, kind = ""): unknown {
  if (state.session?.view_only) return nothing;
  return html`<button type="button" class=${kind} @click=${act}>${label}</button>`;
}

export function searchBox(label: string, set: (text: string) => void, value = ""): TemplateResult {
  const typed = (event: Event): void => {
    set((event.target as HTMLInputElement).value);
    refresh();
  };
  return html`<input type="search" aria-label=${label} placeholder=${label} value=${value}
    @input=${typed}>`;
}

/** Colour never stands alone: a shape and a word go with it. */
export function flagged(severity: Finding["severity"], text: string): TemplateResult {
  const shape = severity === "act" ? "■" : "▲";
  return html`<span class=${severity}><span aria-hidden="true">${shape}</span> ${text}</span>`;
}

export function findingsOf(scope: Finding["scope"], subject: string): Finding[] {
  return state.overview?.findings.filter((f) => f.scope === scope && f.subject === subject) ?? [];
}

export function findings(list: Finding[]): unknown {
  if (list.length === 0) return nothing;
  const one = (f: Finding): TemplateResult => {
    const to = f.alarm === "DeadLetters" ? ["dead-letters"] : [`${f.scope}s`, f.subject];
    return html`<li>${flagged(f.severity, f.severity)} <a href=${href(to)}>${f.summary}</a>
      <span class="quiet">${f.detail}</span> <span class="quiet">${f.next}</span></li>`;
  };
  return html`<ul class="findings">${list.slice(0, rowsMax).map(one)}</ul>`;
}
