import { html, type TemplateResult } from "lit-html";
import { call } from "../api";
import { code, headline, searchBox, table } from "../parts";
import type { Grant } from "../schema";
import { cached, type Page } from "../state";

function grant(g: Grant): TemplateResult {
  return html`<div>${g.right} <small>${g.resource}</small> ${code(g.name + (g.prefix ? "*" : ""))}</div>`;
}

export function accessPage(): Page {
  let match = "";
  const search = searchBox("Part of a user, role or topic", (text) => {
    match = text;
  });
  const load = cached(10, () => call("getAccess", {}));
  return async () => {
    const { caller, complete, principals } = await load();
    if (caller === "anonymous") {
      return () =>
        headline(
          "This broker asks for no login.",
          "Whoever reaches it may do everything. See pulsectl user --help.",
        );
    }
    const rows = principals.filter((p) => JSON.stringify(p).includes(match));
    const note = complete
      ? "pulsectl user and pulsectl grant change these."
      : "Others are shown with the right secure.";
    return () => html`${headline(`You are ${caller}.`, note)} <div class="row">${search}</div>
      ${table(rows, (p) => p.name, "Nobody matches.", [
        ["Who", (p) => html`<b>${p.name}</b> <small>${p.disabled ? "disabled" : ""}</small>`],
        ["Roles", (p) => p.roles?.join(", "), "prose"],
        ["Rights", (p) => p.grants?.map(grant), "prose"],
      ])}`;
  };
}
