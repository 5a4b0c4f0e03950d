import { html } from "lit-html";
import { call } from "../api";
import { flagged, heading, missingNodes, searchBox, table } from "../parts";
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
  const search = searchBox("Filter by topic, client or any text", (text) => {
    match = text;
  });
  return async () => {
    const { items, missing } = await call("listEvents", { limit: 1000 });
    const rows = items.filter((e) => `${e.level} ${e.message} ${details(e)}`.includes(match));
    return () => html`
      ${heading("Events", ["Changes and errors since each node started, newest first"])}
      ${missingNodes(missing)}
      <div class="row">${search}</div>
      ${table(rows, (e) => e, "No matching events.", [
        ["Time", (e) => clock(e.time)],
        ["Node", (e) => e.node, "number"],
        ["Event", (e) => html`<b>${message(e)}</b> <small>${details(e)}</small>`, "prose"],
      ])}`;
  };
}
