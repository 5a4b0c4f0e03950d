// What stands around every page.
import { html, nothing, type TemplateResult } from "lit-html";
import { call } from "./api";
import { pulseLine } from "./chart";
import { find, help, sections } from "./keys";
import { flagged, tabs } from "./parts";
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

async function logOut(): Promise<void> {
  await call("logOut", {});
  location.reload();
}

function vitalSigns(live: boolean): unknown {
  const o = state.overview;
  if (!o) return nothing;
  if (!live) return flagged("act", "not live");
  const worst = o.findings[0]?.severity;
  const n = o.findings.filter((f) => f.severity === worst).length;
  const verdict = worst
    ? flagged(worst, `${n} to ${worst === "act" ? "act on" : "watch"}`)
    : html`<span class="in">● well</span>`;
  return html`<a href="#/"><span role="status">${verdict}</span></a> ·
    ${count(o.messages_in)}/s in · ${count(o.messages_out)}/s out`;
}

function account(): unknown {
  if (state.session?.certificate) return state.session.user;
  if (state.session?.logged_in) {
    return html`${state.session.user} <button class="plain" @click=${logOut}>Log out</button>`;
  }
  return state.session?.view_only ? "Figures only: see admin.anonymous" : nothing;
}

export function frame(current: string, live: boolean, page: unknown): TemplateResult {
  return html`<header>
      <div class="row">
        <a class="brand" href="#/"><img src="icon.svg" alt="" width="22" height="22">PulseMQ</a>
        ${tabs(
          "Sections",
          sections.map(([, title, path]) => [title, href([path]), path === current]),
        )}
        <span class="right quiet number">${vitalSigns(live)}</span>
        <button class="quiet" @click=${find}>Find <kbd>/</kbd></button>
      </div>
      ${pulseLine(live ? state.pulse : [])}
    </header>
    <main tabindex="-1">${page}</main>
    <footer class="row quiet">
      <span>${account()}</span>
      <button class="plain right" @click=${nextZone}>Times: ${state.utc ? "UTC" : "local"}</button>
      <button class="plain" @click=${nextTheme}>Theme: ${root.theme}</button>
      <button class="plain" @click=${help}>Keys <kbd>?</kbd></button>
      <a href="../api/v1/openapi.json">API</a>
    </footer>`;
}
