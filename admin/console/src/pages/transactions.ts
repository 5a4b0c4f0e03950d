// Open and unfinished transactions, and the records that consumers can't read until they end.
import { html } from "lit-html";
import { call } from "../api";
import { code } from "../code";
import { show } from "../dialog";
import { action, heading, rowsMax, searchBox, table } from "../parts";
import { may } from "../permissions";
import type { Transaction } from "../schema";
import type { Page } from "../state";
import { counted, exact, seconds } from "../words";

/** The request carries the row's epoch, so it can't abort a later transaction with a new epoch. */
function abort({ id, client, producer_epoch }: Transaction): void {
  show({
    title: "Abort transaction",
    body: html`<p>This aborts the transaction ${code(id)} of <b>${client}</b>.
      Its messages will be discarded, and its acks and offsets won't be committed.</p>`,
    submit: [
      { destructive: "Abort" },
      async () => {
        // Browsers resolve these two path segments even if they are percent-encoded.
        if (id === "." || id === "..")
          throw new Error("This ID can't be part of a URL. Use pulsectl transaction abort.");
        return call("abortTransaction", { id, body: { producer_epoch, execute: true } });
      },
    ],
  });
}

function abortButton(t: Transaction): unknown {
  const allowed = t.state === "open" && may("manage", "transaction", t.id);
  return action("Abort", () => abort(t), allowed, "danger");
}

function partitions(t: Transaction): string {
  const shown = t.partitions.slice(0, 5).map((p) => `${p.topic}/${p.partition}`);
  const more = t.partition_count - shown.length;
  if (shown.length === 0) return more > 0 ? `${exact(more)} that you may not see` : "";
  return shown.join(", ") + (more > 0 ? ` and ${exact(more)} more` : "");
}

function blocked(t: Transaction): string {
  return t.blocked_records < 0 ? "unknown" : exact(t.blocked_records);
}

export function transactionsPage(): Page {
  let match = "";
  const search = searchBox("Filter by ID", (text) => {
    match = text;
  });
  return async () => {
    const { items, next, missing } = await call("listTransactions", { match, limit: rowsMax });
    const status = next
      ? `Showing the first ${rowsMax}`
      : counted(items.length, "unfinished transaction");
    const none = missing
      ? "The available coordinators have no open transactions."
      : "No open transactions.";
    const empty = match ? "No matches." : none;
    const notice = missing
      ? html`<p class="notice act">This list is incomplete: ${missing}</p>`
      : "";
    const rows = table(items, (t) => t.id, empty, [
      ["ID", (t) => code(t.id), "prose"],
      ["State", (t) => t.state],
      ["Client", (t) => t.client, "prose"],
      ["Age", (t) => seconds(t.age_seconds), "number"],
      ["Partitions", partitions, "prose"],
      ["Blocked records", blocked, "number"],
      ["(Abort)", abortButton, "number"],
    ]);
    return () =>
      html`${heading("Transactions", [status])} ${notice} <div class="row">${search}</div> ${rows}`;
  };
}
