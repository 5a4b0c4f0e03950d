import { html } from "lit-html";
import { call } from "../api";
import { flagged, headline, searchBox, table } from "../parts";
import type { Event } from "../schema";
import type { Page } from "../state";
import { clock } from "../words";

function details(e: Event): string {
  return Object.entries(e.fields)
    .map((pair) => pair.join("="))
    .join(" · ");
}

function message(e: Event): unknown {
  return e.level === "INFO" ? e.message : flagged(e.level === "WARN" ? "watch" : "act", e.message);
}

export function eventsPage(): Page {
  let match = "";
  const search = searchBox("A topic, a client, any word", (text) => {
    match = text;
  });
  return async () => {
    const { items } = await call("listEvents", { limit: 1000 });
    const rows = items.filter((e) => `${e.level} ${e.message} ${details(e)}`.includes(match));
    const [last] = items;
    return () => html`
      ${headline(
        last ? `Last, at ${clock(last.time)}: ${last.message}.` : "Nothing has happened.",
        "What was changed, by whom, and what went wrong since the nodes started.",
      )}
      <div class="row">${search}</div>
      ${table(rows, (e) => e, "Nothing matches.", [
        ["Time", (e) => clock(e.time)],
        ["Node", (e) => e.node, "number"],
        ["Event", (e) => html`<b>${message(e)}</b> <small>${details(e)}</small>`, "prose"],
      ])}`;
  };
}
