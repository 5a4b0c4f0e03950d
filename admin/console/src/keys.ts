// Keyboard shortcuts and the Find dialog.
import { html, render } from "lit-html";
import { call, ifAllowed } from "./api";
import { close, show } from "./dialog";
import { table } from "./parts";
import { href } from "./state";
import { reason, visible } from "./words";

export const sections: [key: string, title: string, path: string][] = [
  ["o", "Overview", ""],
  ["t", "Topics", "topics"],
  ["g", "Groups", "groups"],
  ["q", "Queues", "queues"],
  ["d", "Dead letters", "dead-letters"],
  ["x", "Transactions", "transactions"],
  ["l", "Latency", "latency"],
  ["c", "Clients", "clients"],
  ["n", "Nodes", "nodes"],
  ["e", "Events", "events"],
  ["a", "Access", "access"],
];

export function help(): void {
  const keys = [
    ["/", "Find a topic, group, client or job"],
    ["j k", "Next row, previous row"],
    ["Enter", "Open the selected row"],
    ["c", "Copy the selected message's value"],
    ...sections.map(([key, title]) => [`g ${key}`, title]),
  ];
  const rows = keys.map(([key, does]) => html`<dt><kbd>${key}</kbd></dt><dd>${does}</dd>`);
  show({ title: "Keyboard shortcuts", body: html`<dl class="pairs">${rows}</dl>` });
}

interface Match {
  name: string;
  kind: string;
  to: string;
}

async function matches(match: string): Promise<Match[]> {
  const query = { match, limit: 6 };
  const [topics, groups, clients] = await Promise.all([
    call("listTopics", query),
    call("listGroups", query),
    ifAllowed(call("listConnections", query)),
  ]);
  const names = [...new Set(clients?.items.map((c) => c.name))].filter((name) => name);
  return [
    ...topics.items.map(({ name }) => ({ name, kind: "topic", to: href(["topics", name]) })),
    ...groups.items.map(({ name }) => ({ name, kind: "group", to: href(["groups", name]) })),
    ...names.map((name) => ({ name, kind: "client", to: href(["clients"], { match: name }) })),
    // Looking a job up is expensive, so that waits until the user opens this match.
    ...(match ? [{ name: match, kind: "look up job", to: href(["queues"], { job: match }) }] : []),
  ];
}

export function find(): void {
  const results = document.createElement("div");
  const list = (found: Match[]): unknown =>
    table(found, (m) => m.to, "No matches.", [
      ["Name", (m) => html`<a href=${m.to} @click=${close}>${visible(m.name)}</a>`],
      ["Type", (m) => m.kind, "number"],
    ]);
  const typed = async (event: Event): Promise<void> => {
    const input = event.target as HTMLInputElement;
    const text = input.value;
    const found = await matches(text.trim()).then(list, reason);
    if (input.value === text) render(found, results);
  };
  show({
    title: "Find a topic, group, client or job",
    body: html`<label class="field">Name, job ID or job position
      <input name="name" autocomplete="off" placeholder="emails, invoice-17, emails/0@17" @input=${typed}></label>${results}`,
    submit: [
      "Open first match",
      async (fields) => {
        const [first] = await matches(fields("name").trim());
        if (!first) throw new Error("No matches.");
        location.hash = first.to;
      },
    ],
  });
}

function moveFocus(by: number): void {
  const rows = [...document.querySelectorAll("main :is(tbody tr, .findings li):has(a, button)")];
  const at = rows.findIndex((row) => row.contains(document.activeElement));
  rows[Math.max(0, at + by)]?.querySelector<HTMLElement>("a, button")?.focus();
}

const commands: Record<string, () => void> = {
  "/": find,
  "?": help,
  j: () => moveFocus(1),
  k: () => moveFocus(-1),
  c: () => document.getElementById("copy")?.click(),
};

let afterG = false;

export function onKey(event: KeyboardEvent): void {
  const typing = (event.target as Element).closest("input, textarea, select, dialog[open]");
  if (typing || event.ctrlKey || event.metaKey || event.altKey) return;
  const section = afterG && sections.find(([key]) => key === event.key);
  afterG = !afterG && event.key === "g";
  if (section) {
    location.hash = href([section[2]]);
  } else if (event.key in commands) {
    event.preventDefault();
    commands[event.key]?.();
  }
}
