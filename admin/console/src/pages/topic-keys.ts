// The most frequent keys of a topic. Reading messages costs the broker, so it takes a click.
import { html, nothing, type TemplateResult } from "lit-html";
import { call } from "../api";
import { bar } from "../chart";
import { action, section, table } from "../parts";
import type { KeyShare, Keys } from "../schema";
import { href, redraw, state, type View } from "../state";
import { clock, counted, exact, percent, reason, seconds } from "../words";
import { brief } from "./message";

/** Characters that show nothing, or turn the text around, are spelled out. */
function visible(text: string): string {
  const spelled = (c: string): string => `\\u{${c.codePointAt(0)?.toString(16)}}`;
  return text.replaceAll("\\", "\\\\").replace(/^ | (?= |$)|(?! )[\p{C}\p{Z}]/gu, spelled);
}

function key(k: KeyShare): TemplateResult {
  return brief(k.key && visible(k.key), k.key_base64, 80);
}

function reach({ looked, of, oldest, newest, unread_partitions, ahead }: Keys): string {
  const span =
    oldest && newest
      ? `: the ${seconds((Date.parse(newest) - Date.parse(oldest)) / 1000)} up to ${clock(newest)}`
      : "";
  return [
    `Looked at ${counted(looked, "message")}${of > looked ? ` of the newest ${exact(of)}` : ""}${span}.`,
    of > looked && "Shares are estimates.",
    unread_partitions && `Not read: ${counted(unread_partitions, "partition")} with the fewest.`,
    ahead && "Some have times in the future: their partitions may count for too much.",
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
    ["Share", (k) => percent(k.share), "number"],
    ["(Share as a line)", (k) => bar(k.share, "in")],
    ["Of its partition", (k) => percent(k.partition_share), "number"],
    ["Messages", (k) => exact(k.messages), "number"],
  ]);
}

export function keysView(topic: string): View {
  let found: Keys | string = "A sample of the newest messages shows which keys are most frequent.";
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
    if (state.session?.view_only) return html``;
    const said = typeof found === "string" ? found : reach(found);
    return section(
      "Keys",
      action("Find hot keys", look),
      html`<p class="quiet" role="status">${looking ? "Looking…" : said}</p>
        ${typeof found === "string" || found.items.length === 0 ? nothing : keyTable(found)}`,
    );
  };
}
