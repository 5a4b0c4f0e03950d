import { html } from "lit-html";
import { call } from "../api";
import { code } from "../code";
import { preview } from "../dialog";
import { action, flagged, heading, missingNodes, rowsMax, searchBox, table } from "../parts";
import { may } from "../permissions";
import type { Connection, Connections } from "../schema";
import type { Page, Route } from "../state";
import { bytes, counted, exact, seconds, visible } from "../words";

function stuck(c: Connection): boolean {
  return c.blocked_seconds >= 1;
}

function status({ items, total }: Connections): unknown[] {
  const blocked = items.filter(stuck).length;
  return [
    counted(total, "connection"),
    blocked && flagged("watch", `${blocked} not reading`),
    total > rowsMax ? `showing the busiest ${rowsMax}` : "busiest first",
  ];
}

function trouble(c: Connection): unknown {
  if (stuck(c)) return flagged("watch", `Not reading for ${seconds(c.blocked_seconds)}`);
  return c.failures ? html`${exact(c.failures)} <small>latest: ${c.last_failure}</small>` : "";
}

function disconnect(id: string): void {
  preview(
    "Disconnect client",
    { destructive: "Disconnect" },
    (execute) => call("closeConnection", { id, execute }),
    ({
      connection: c,
    }) => html`<p><b>${visible(c.name)}</b> from ${code(c.address)} will be disconnected,
      and its leased jobs will return to the queue. Most clients reconnect immediately.</p>`,
  );
}

export function clientsPage(route: Route): Page {
  let match = route.query.get("match") ?? "";
  const search = searchBox(
    "Filter by name, user or address",
    (text) => {
      match = text;
    },
    match,
  );
  return async () => {
    const list = await call("listConnections", { match, limit: rowsMax });
    const rows = table(list.items, (c) => c.id, "No matching connections.", [
      [
        "Client",
        (c) => html`<b>${visible(c.name) || "unnamed"}</b> <small>${visible(c.version)}</small>`,
        "prose",
      ],
      ["User", (c) => c.user],
      ["Address", (c) => code(c.address)],
      ["Node", (c) => c.id.split(".")[0], "number"],
      ["Connected for", (c) => seconds(c.age_seconds), "number"],
      ["In/s", (c) => bytes(c.bytes_in), "number"],
      ["Out/s", (c) => bytes(c.bytes_out), "number"],
      ["Produces to", (c) => c.writes?.join(", "), "prose"],
      ["Errors", trouble],
      [
        "(Disconnect)",
        (c) => action("Disconnect", () => disconnect(c.id), may("manage", "cluster"), "danger"),
        "number",
      ],
    ]);
    return () => html`${heading("Clients", status(list))} ${missingNodes(list.missing)}
      <div class="row">${search}</div> ${rows}`;
  };
}
