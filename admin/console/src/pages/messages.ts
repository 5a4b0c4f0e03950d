// Search and live tail. The query is part of the URL, so a search can be shared.

import { html, nothing, type TemplateResult } from "lit-html";
import { call, url } from "../api";
import { fieldsOf } from "../dialog";
import { action, type Column, loading, rowsMax, table } from "../parts";
import { may } from "../permissions";
import type { Arrivals, Found, Message, Topic } from "../schema";
import { href, type Route, redraw, type View } from "../state";
import { withZone } from "../times";
import { clock, counted, descending, exact, reason } from "../words";
import { brief, messageDetail, messageHref, position } from "./message";
import { send } from "./send";

class Browser {
  messages: Message[] = [];
  chosen?: Message;
  looked = 0;
  found?: Found;
  problem = "";
  sampled = false;
  searching = false;
  stream?: EventSource;
  private round = 0;

  constructor(
    readonly topic: string,
    public query: { from: string; partition: string; filter: string },
  ) {}

  private get selection(): { topic: string; partition: number; filter: string } {
    const { partition, filter } = this.query;
    return { topic: this.topic, partition: Number(partition || -1), filter };
  }

  stop(): void {
    this.round++;
    this.searching = false;
    this.stream?.close();
    this.stream = undefined;
  }

  private reset(): void {
    this.stop();
    [this.messages, this.looked, this.problem, this.sampled] = [[], 0, "", false];
    this.chosen = this.found = undefined;
  }

  async search(after?: string): Promise<void> {
    if (!after) this.reset();
    const mine = ++this.round;
    [this.searching, this.problem] = [true, ""];
    redraw();
    const query = { ...this.selection, from: this.query.from, after, limit: 50 };
    const found = await call("searchMessages", query).catch(reason);
    if (mine !== this.round) return;
    this.searching = false;
    if (typeof found === "string") {
      this.problem = found;
    } else {
      this.found = found;
      this.looked += found.looked;
      this.messages = [...this.messages, ...found.items];
      this.chosen ??= found.items[0];
    }
    redraw();
  }

  follow(): void {
    this.reset();
    const end = (problem: string): void => {
      this.stop();
      this.problem = problem;
      redraw();
    };
    this.stream = new EventSource(url("tail", this.selection));
    this.stream.addEventListener("problem", (event) =>
      end(`The live tail has ended: ${JSON.parse(event.data).detail}`),
    );
    this.stream.onerror = () => end("The live tail was refused or disconnected.");
    this.stream.onmessage = (event) => {
      const arrived: Arrivals = JSON.parse(event.data);
      const newest = descending(arrived.items.reverse(), (m) => Date.parse(m.time));
      this.messages = [...newest, ...this.messages].slice(0, rowsMax);
      this.looked += arrived.looked;
      this.sampled ||= arrived.sampled;
      this.chosen ??= newest[0];
      redraw();
    };
  }
}

/** A search always reports how many messages it has scanned. */
function progress(b: Browser): unknown {
  const scanned = `${counted(b.looked, "message")} scanned`;
  const sample = [
    b.sampled ? " Messages are arriving too fast to show them all, so this is a sample." : "",
    b.messages.length === rowsMax ? ` Showing the newest ${rowsMax}.` : "",
  ].join("");
  const more =
    b.found?.next && html`<button @click=${() => b.search(b.found?.next)}>Load more</button>`;
  if (b.problem) return html`<span class="act" role="alert">${b.problem}</span> ${more}`;
  if (b.searching) return loading("Searching…");
  if (b.stream) return b.stream.readyState ? `Live: ${scanned}.${sample}` : loading("Connecting…");
  if (!b.found) return b.looked ? `Paused: ${scanned}.${sample}` : "";
  const { next, reached, left } = b.found;
  if (!next) return `Search complete: ${scanned}.`;
  const way = ["", "end"].includes(b.query.from) ? "back" : "up";
  return html`${scanned}${reached && `, ${way} to ${clock(reached)}`}. ${exact(left)} remaining.
    ${more}`;
}

function controls(b: Browser, t: Topic): TemplateResult {
  const submit = (event: SubmitEvent): void => {
    const fields = fieldsOf(event);
    b.query = {
      from: withZone(fields("from")),
      partition: fields("partition"),
      filter: fields("filter"),
    };
    history.replaceState(null, "", href(["topics", t.name, "messages"], b.query));
    if (event.submitter?.id !== "live") b.search();
    else if (b.stream) b.stop();
    else b.follow();
    redraw();
  };
  const option = (n: string): TemplateResult =>
    html`<option value=${n} ?selected=${n === b.query.partition}>Partition ${n}</option>`;
  return html`<form class="row" @submit=${submit}>
    <input name="from" size="24" value=${b.query.from} aria-label="From"
      placeholder="From: end, start, -1h, offset">
    <select name="partition" aria-label="Partition"><option value="">All partitions</option>
      ${t.partitions.map((p) => option(String(p.partition)))}</select>
    <input name="filter" type="search" value=${b.query.filter} aria-label="Filter"
      placeholder="Filter: text  key:customer-7  header:source=shop  value.amount>300">
    <button>Search</button>
    <button id="live" aria-pressed=${Boolean(b.stream)}>
      <span class="in" aria-hidden="true">${b.stream ? "●" : "○"}</span> Live tail</button>
    ${action("Send message", () => send(t, () => b.stream || b.search()), may("produce", "topic", b.topic), "primary")}
  </form>`;
}

function noMatches(b: Browser): string {
  if (!b.found) return "";
  if (!b.query.filter) return "No messages found.";
  return `No messages found. Every term of the filter must match. Keys and headers must match exactly,
    and need quotes if they have spaces, as in key:"John Smith".`;
}

function list(b: Browser): TemplateResult {
  const choose = (m: Message) => (event: Event) => {
    event.preventDefault();
    b.chosen = m;
    redraw();
    // On a narrow screen, the details are above the list.
    if (event.type === "click" && matchMedia("(max-width: 900px)").matches) {
      document.querySelector(".detail")?.scrollIntoView();
    }
  };
  const columns: Column<Message>[] = [
    ["Time", (m) => html`<small class="number">${clock(m.time, true)}</small>`],
    ["Partition", (m) => m.partition, "number"],
    [
      "Offset",
      (m) => html`<a href=${messageHref(b.topic, m.partition, m.offset)}
        aria-current=${m === b.chosen} @focus=${choose(m)} @click=${choose(m)}>${m.offset}</a>`,
      "number",
    ],
    ["Key", (m) => brief(m.key, m.key_base64, 24)],
    [
      "Value",
      (m) => html`<span @click=${choose(m)}>${brief(m.value, m.value_base64)}</span>`,
      "clipped",
    ],
    ["Bytes", (m) => exact(m.value_bytes), "number"],
  ];
  return table(b.messages, position, noMatches(b), columns, b.messages.length);
}

export function forbiddenView(t: Topic): TemplateResult {
  return html`<p class="quiet">You don't have permission to read these messages.</p>
    ${action("Send message", () => send(t), may("produce", "topic", t.name), "primary")}`;
}

export function messagesView(t: Topic, route: Route): View {
  const given = (name: string): string => route.query.get(name) ?? "";
  const b = new Browser(t.name, {
    from: given("from"),
    partition: given("partition"),
    filter: given("filter"),
  });
  route.left.addEventListener("abort", () => b.stop());
  b.search();
  return () => html`${controls(b, t)} <div class="row quiet">${progress(b)}</div>
    <div class="split">
      <div>${list(b)}</div>${b.chosen ? messageDetail(t.name, b.chosen) : nothing}
    </div>`;
}
