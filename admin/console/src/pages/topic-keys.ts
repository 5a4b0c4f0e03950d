// The most frequent keys of a topic. Sampling puts load on the broker, so it runs only on request.

import { html, nothing, type TemplateResult } from "lit-html";
import { call } from "../api";
import { bar } from "../chart";
import { action, loading, section, table } from "../parts";
import { may } from "../permissions";
import type { KeyShare, Keys } from "../schema";
import { href, redraw, type View } from "../state";
import { clock, counted, escaped, exact, percent, reason, seconds } from "../words";
import { brief } from "./message";

/** Also escapes backslashes and unusual spaces, so that different keys never look the same. */
function distinct(text: string): string {
  return text.replaceAll("\\", "\\\\").replace(/^ | (?= |$)|(?! )[\p{C}\p{Z}]/gu, escaped);
}

function key(k: KeyShare): TemplateResult {
  return brief(k.key && distinct(k.key), k.key_base64, 80);
}

function reach({ looked, of, oldest, newest, unread_partitions, ahead }: Keys): string {
  const span =
    oldest && newest
      ? `, covering the ${seconds((Date.parse(newest) - Date.parse(oldest)) / 1000)} up to ${clock(newest)}`
      : "";
  return [
    `Sampled ${counted(looked, "message")}${of > looked ? ` of the newest ${exact(of)}` : ""}${span}.`,
    of > looked && "Percentages are estimates.",
    unread_partitions &&
      `Skipped ${counted(unread_partitions, "partition")} with the fewest messages.`,
    ahead && "Some messages have future timestamps, so their partitions may be overrepresented.",
  ]
    .filter(Boolean)
    .join(" ");
}

function keyTable(keys: Keys): TemplateResult {
  const messages = (k: KeyShare): string =>
    href(["topics", keys.topic, "messages"], { partition: String(k.partition) });
  return table(keys.items, (k) => keys.items.indexOf(k), "", [
    ["Key", key, "clipped"],
    ["Partition", (k) => html`<a href=${messages(k)}>${k.partition}</a>`, "number"],
    ["Share of topic", (k) => percent(k.share), "number"],
    ["(Share as a bar)", (k) => bar(k.share, "in")],
    ["Share of partition", (k) => percent(k.partition_share), "number"],
    ["Messages", (k) => exact(k.messages), "number"],
  ]);
}

export function keysView(topic: string): View {
  let found: Keys | string = "Sample the newest messages to find the most frequent keys.";
  let looking = false;
  const look = async (): Promise<void> => {
    if (looking) return;
    looking = true;
    redraw();
    found = await call("countKeys", { topic }).catch(reason);
    looking = false;
    redraw();
  };
  return () => {
    if (!may("consume", "topic", topic)) return html``;
    const said = typeof found === "string" ? found : reach(found);
    return section(
      "Keys",
      action("Find hot keys", look, true),
      html`<p class="quiet" role="status">${looking ? loading("Sampling…") : said}</p>
        ${typeof found === "string" || found.items.length === 0 ? nothing : keyTable(found)}`,
    );
  };
}
