// The building blocks of pages.
import { html, nothing, type TemplateResult } from "lit-html";
import { repeat } from "lit-html/directives/repeat.js";
import type { Finding } from "./schema";
import { href, refresh } from "./state";
import { bytes, count, exact, visible } from "./words";

/** The top of a page: a title that never changes, a status line, and the page's buttons. */
export function heading(
  title: string,
  status: unknown[] = [],
  actions: unknown = nothing,
): TemplateResult {
  const facts = status
    .filter(Boolean)
    .map((fact, i) => html`${i ? " · " : ""}<span>${fact}</span>`);
  return html`<div class="heading">
    <div><h1>${visible(title)}</h1><p class="status">${facts}</p></div>
    <div class="row">${actions}</div>
  </div>`;
}

export function loading(text = "Loading…"): TemplateResult {
  return html`<span class="loading quiet" role="status">${text}</span>`;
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
    html`<span class=${way} aria-hidden="true">●</span> ${way === "in" ? "Messages in" : "Messages out"}`,
    count(t[`messages_${way}`]),
    `/s · ${bytes(t[`bytes_${way}`])}/s`,
  ]);
}

/** A title in parentheses is for screen readers only. */
export type Column<T> = [
  title: string,
  cell: (row: T, i: number) => unknown,
  kind?: "number" | "prose" | "clipped" | "error",
];

export const rowsMax = 200;

/** Rows keep their elements by key, so that the focus stays on its row when the order changes. */
export function table<T>(
  rows: T[],
  key: (row: T, i: number) => unknown,
  empty: string,
  all: Column<T>[],
  most = rowsMax,
): TemplateResult {
  if (rows.length === 0) return html`<p class="quiet">${empty}</p>`;
  const head = ([title, , kind]: Column<T>): TemplateResult => html`<th class=${kind ?? ""}>
    <span class=${title.startsWith("(") ? "unseen" : ""}>${title}</span></th>`;
  // On a phone, each cell shows its own label instead of the table's header.
  const line = (row: T, i: number): TemplateResult =>
    html`<tr>${all.map(
      ([title, cell, kind]) => html`<td class=${kind ?? ""}
        data-label=${title.startsWith("(") ? nothing : title}>${visible(cell(row, i))}</td>`,
    )}</tr>`;
  const more = rows.length - most;
  return html`<div class="scroll"><table>
      <thead><tr>${all.map(head)}</tr></thead>
      <tbody>${repeat(rows.slice(0, most), key, line)}</tbody>
    </table></div>
    ${more > 0 ? html`<p class="quiet">Showing the first ${most} of ${exact(rows.length)} rows.</p>` : nothing}`;
}

export function link(place: string, name: string, note: unknown = ""): TemplateResult {
  return html`<a class="name" href=${href([place, name])}>${visible(name)}</a> <small>${note}</small>`;
}

export function tabs(
  label: string,
  list: [title: string, to: string, current: boolean][],
): TemplateResult {
  return html`<nav class="tabs" aria-label=${label}>${list.map(
    ([title, to, current]) =>
      html`<a href=${to} aria-current=${current ? "page" : "false"}>${title}</a>`,
  )}</nav>`;
}

/** A button that is shown only to users who are allowed to use it. */
export function action(
  label: string,
  act: () => unknown,
  allowed: boolean,
  kind: "" | "primary" | "danger" = "",
): unknown {
  if (!allowed) return nothing;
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

/** Says which nodes a list leaves out, and why. */
export function missingNodes(reasons: string[] = []): TemplateResult[] {
  return reasons.map((why) => html`<p class="notice act">This list is incomplete: ${why}</p>`);
}

/** Shows a severity with a shape and text as well as a color. */
export function flagged(severity: Finding["severity"], text: string): TemplateResult {
  const shape = severity === "act" ? "■" : "▲";
  return html`<span class=${severity}><span aria-hidden="true">${shape}</span>&nbsp;${text}</span>`;
}
