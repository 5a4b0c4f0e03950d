import { html, type TemplateResult } from "lit-html";
import { call, past } from "../api";
import { spark } from "../chart";
import { findingsOf, flagged, headline, link, searchBox, table } from "../parts";
import type { GroupActivity } from "../schema";
import { type Page, state } from "../state";
import { count, counted, descending, seconds } from "../words";
import { sparksMax } from "./topics";

/** Members commit every few seconds, so a group that keeps up shows this much lag. */
const keepsUpSeconds = 15;

type Course =
  | "keeps up"
  | "catches up"
  | "falls behind"
  | "stands still"
  | "nobody reads"
  | "has old jobs"
  | "paused"
  | "breaker open"
  | "at its limit"
  | "idle";

export function course(g: GroupActivity): Course {
  if (g.paused) return "paused";
  if (g.breaker_open) return "breaker open";
  if (g.members === 0) return g.lag > 0 ? "nobody reads" : "idle";
  if (g.lag_seconds < keepsUpSeconds) return "keeps up";
  if (g.queue && g.backlog <= g.arrivals * keepsUpSeconds) return "has old jobs";
  if (g.limited && g.growth >= 0) return "at its limit";
  if (g.growth === 0) return "stands still";
  return g.growth > 0 ? "falls behind" : "catches up";
}

type Row = GroupActivity | Pick<GroupActivity, "name" | "queue" | "members">;

export async function groupTable(rows: Row[]): Promise<TemplateResult> {
  const trends = await past(
    rows.slice(0, sparksMax).map((g) => `group_lag_seconds:${g.name}`),
    600,
  );
  const known = (say: (g: GroupActivity) => unknown) => (g: Row) => ("lag" in g ? say(g) : "–");
  const goes = (g: GroupActivity): unknown => {
    const [finding] = findingsOf("group", g.name);
    return finding ? flagged(finding.severity, course(g)) : html`<small>${course(g)}</small>`;
  };
  return table(rows, (g) => g.name, "No groups.", [
    ["Name", (g) => link("groups", g.name, g.queue ? "queue" : "")],
    ["Members", (g) => g.members, "number"],
    ["Unread", known((g) => count(g.lag)), "number"],
    [
      "Behind",
      known((g) => (g.lag > 0 && g.lag_seconds < 2 ? "moments" : seconds(g.lag_seconds))),
      "number",
    ],
    ["(Trend)", (_, i) => spark(trends[i], "out", keepsUpSeconds)],
    ["Goes", known(goes)],
  ]);
}

function behind(g: Row): number {
  return "lag" in g && g.lag_seconds >= keepsUpSeconds ? g.lag_seconds : 0;
}

function sentence(rows: Row[]): string {
  const [all, late] = [counted(rows.length, "group"), rows.filter(behind).length];
  if (late > 0) return `${late} of ${all} ${late > 1 ? "are" : "is"} behind.`;
  return rows.length > 0 && rows.every((g) => "lag" in g) ? `${all}, none behind.` : `${all}.`;
}

export function groupsPage(): Page {
  let match = "";
  const search = searchBox("Part of a name", (text) => {
    match = text;
  });
  return async () => {
    const list = await call("listGroups", { match, limit: 1000 });
    const activity = new Map(state.overview?.groups.map((g) => [g.name, g]));
    const rows = list.items
      .filter((g) => match || !g.name.startsWith("dlq-replay."))
      .map((g): Row => ({ ...activity.get(g.name), ...g, queue: g.kind === "queue" }));
    const groups = await groupTable(descending(rows, behind));
    return () => html`${headline(sentence(rows), list.next && "There are more: search by name.")}
      <div class="row">${search}</div>${groups}`;
  };
}
