// The header and footer of every page.
import { html, nothing, type TemplateResult } from "lit-html";
import { alertCounts } from "./alerts";
import { pulseLine } from "./chart";
import { code } from "./code";
import { find, help, sections } from "./keys";
import { flagged, tabs } from "./parts";
import { signOut } from "./session";
import { href, redraw, state } from "./state";
import { count } from "./words";

const root = document.documentElement.dataset;
root.theme = localStorage.getItem("theme") ?? "system";

function nextTheme(): void {
  root.theme = { system: "light", light: "dark" }[root.theme ?? ""] ?? "system";
  localStorage.setItem("theme", root.theme);
  redraw();
}

function nextZone(): void {
  state.utc = !state.utc;
  localStorage.setItem("zone", state.utc ? "utc" : "local");
  redraw();
}

function vitalSigns(live: boolean): unknown {
  const o = state.overview;
  if (!o) return nothing;
  if (!live) return flagged("act", "Disconnected");
  return html`<a href="#/"><span role="status">${alertCounts(o)}</span></a>
    <span class="wide">· ${count(o.messages_in)}/s in · ${count(o.messages_out)}/s out</span>`;
}

function account(): unknown {
  if (state.session?.certificate) return state.session.user;
  if (state.session?.logged_in) {
    return html`${state.session.user} <button class="plain" @click=${signOut}>Sign out</button>`;
  }
  return state.session?.view_only
    ? html`Read-only access (see ${code("admin.anonymous")})`
    : nothing;
}

/** On narrow screens the sections are behind a Menu button. */
let menuOpen = false;

function setMenu(open: boolean): void {
  menuOpen = open;
  redraw();
}

const needOperate = ["latency", "clients", "nodes", "events"];

function menu(current: string): TemplateResult {
  const restricted = state.access && !state.overview;
  const offered = sections.filter(([, , path]) => !(restricted && needOperate.includes(path)));
  return html`<div class="menu ${menuOpen ? "open" : ""}" @click=${() => setMenu(false)}>
    ${tabs(
      "Sections",
      offered.map(([, title, path]) => [title, href([path]), path === current]),
    )}</div>`;
}

export function frame(current: string, live: boolean, page: unknown): TemplateResult {
  return html`<header>
      <div class="row">
        <a class="brand" href="#/" aria-label="PulseMQ">
          <img src="icon.svg" alt="" width="22" height="22"><span>PulseMQ</span></a>
        ${menu(current)}
        <span class="right quiet number">${vitalSigns(live)}</span>
        <button class="quiet" @click=${find}>Find <kbd class="wide">/</kbd></button>
        <button class="quiet narrow" aria-expanded=${menuOpen}
          @click=${() => setMenu(!menuOpen)}>Menu</button>
      </div>
      ${pulseLine(live ? state.pulse : [])}
    </header>
    <main tabindex="-1">${page}</main>
    <footer class="row quiet">
      <span>${account()}</span>
      <button class="plain right" @click=${nextZone}>Time zone: ${state.utc ? "UTC" : "local"}</button>
      <button class="plain" @click=${nextTheme}>Theme: ${root.theme}</button>
      <button class="plain wide" @click=${help}>Shortcuts <kbd>?</kbd></button>
      <a href="../api/v1/openapi.json">API</a>
    </footer>`;
}
