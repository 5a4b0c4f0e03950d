import { html } from "lit-html";
import { call } from "../api";
import { preview } from "../dialog";
import { action, code, flagged, headline, rowsMax, searchBox, table } from "../parts";
import type { Connection, Connections } from "../schema";
import type { Page, Route } from "../state";
import { bytes, counted, exact, seconds } from "../words";

function stuck(c: Connection): boolean {
  return c.blocked_seconds >= 1;
}

function sentence({ items, total }: Connections): string {
  const [all, blocked] = [counted(total, "connection"), items.filter(stuck).length];
  if (blocked > 0) return `${blocked} of ${all} ${blocked > 1 ? "do" : "does"} not read.`;
  return total > 1 && items[0]?.name ? `${all}; ${items[0].name} is the busiest.` : `${all}.`;
}

function trouble(c: Connection): unknown {
  if (stuck(c)) return flagged("watch", `has not read for ${seconds(c.blocked_seconds)}`);
  return c.failures ? html`${exact(c.failures)} <small>last ${c.last_failure}</small>` : "";
}

function disconnect(id: string): void {
  preview(
    "Close a connection",
    "Close it",
    (execute) => call("closeConnection", { id, execute }),
    ({ connection: c }) => html`<p><b>${c.name}</b> from ${code(c.address)} would be cut off, and
      its leases given back. Most clients connect again at once.</p>`,
  );
}

export function clientsPage(route: Route): Page {
  let match = route.query.get("match") ?? "";
  const search = searchBox(
    "Part of a name, user or address",
    (text) => {
      match = text;
    },
    match,
  );
  return async () => {
    const list = await call("listConnections", { match, limit: rowsMax });
    const rows = table(list.items, (c) => c.id, "Nobody matches.", [
      ["Client", (c) => html`<b>${c.name || "unnamed"}</b> <small>${c.version}</small>`, "prose"],
      ["User", (c) => html`<small>${c.user}</small>`],
      ["Address", (c) => code(c.address)],
      ["Node", (c) => c.id.split(".")[0], "number"],
      ["For", (c) => seconds(c.age_seconds), "number"],
      ["In /s", (c) => bytes(c.bytes_in), "number"],
      ["Out /s", (c) => bytes(c.bytes_out), "number"],
      ["Writes to", (c) => c.writes?.join(", "), "prose"],
      ["Errors", trouble],
      ["(Close)", (c) => action("Close", () => disconnect(c.id)), "number"],
    ]);
    const note =
      list.total > rowsMax ? `The busiest ${rowsMax} are shown.` : "One client may have several.";
    return () => html`${headline(sentence(list), note)} <div class="row">${search}</div> ${rows}`;
  };
}
