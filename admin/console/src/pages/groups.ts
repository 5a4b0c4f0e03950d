import { html, type TemplateResult } from "lit-html";
import { alertsOf } from "../alerts";
import { call, past } from "../api";
import { spark } from "../chart";
import { type Column, flagged, heading, link, searchBox, table } from "../parts";
import type { GroupActivity } from "../schema";
import { type Page, state } from "../state";
import { count, counted, descending, percent, seconds } from "../words";
import { sparksMax } from "./topics";

/** Consumers commit every few seconds, so even a healthy group can lag by this much. */
const keepsUpSeconds = 15;

/** A queue group is failing from this share of failed attempts, even if it has no backlog. */
const failingShare = 0.1;

function failedShare({ jobs }: GroupActivity): number {
  return jobs?.failures ? jobs.failures / (jobs.acks + jobs.failures) : 0;
}

type Status =
  | "Failing"
  | "Every job fails"
  | "Has failed jobs"
  | "Waiting to retry"
  | "Keeping up"
  | "Catching up"
  | "Falling behind"
  | "Not catching up"
  | "No consumers"
  | "No workers"
  | "Has old jobs"
  | "Stopped"
  | "Not reading"
  | "Paused"
  | "Circuit breaker open"
  | "Throttled"
  | "Idle";

/** A queue can be without a backlog because its jobs have failed. */
function failureStatus(g: GroupActivity): Status | undefined {
  const alarms = alertsOf("group", g.name).map((f) => f.alarm);
  if (failedShare(g) >= failingShare) return "Failing";
  if (alarms.includes("JobsFailing")) return "Every job fails";
  if (alarms.includes("DeadRecords")) return "Has failed jobs";
  const onlyRetries = g.jobs?.retrying && g.jobs.ready + g.jobs.in_flight + g.jobs.acks === 0;
  return onlyRetries ? "Waiting to retry" : undefined;
}

export function statusOf(g: GroupActivity): Status {
  if (g.paused) return "Paused";
  if (g.breaker_open) return "Circuit breaker open";
  if (g.members === 0 && g.lag === 0) return failureStatus(g) ?? "Idle";
  if (g.members === 0) return g.queue ? "No workers" : "No consumers";
  const alarms = alertsOf("group", g.name).map((f) => f.alarm);
  if (alarms.includes("GroupStopped")) return "Stopped";
  if (alarms.includes("GroupNotReading")) return "Not reading";
  if (g.lag_seconds < keepsUpSeconds) return failureStatus(g) ?? "Keeping up";
  if (g.queue && g.backlog <= g.arrivals * keepsUpSeconds)
    return failureStatus(g) ?? "Has old jobs";
  if (g.limited && g.growth >= 0) return "Throttled";
  if (g.growth === 0) return "Not catching up";
  return g.growth > 0 ? "Falling behind" : "Catching up";
}

/** The status, in the color of the group's most severe alert. */
export function statusLabel(g: GroupActivity): unknown {
  const [alert] = alertsOf("group", g.name);
  if (statusOf(g) === "Failing")
    return flagged(alert?.severity ?? "watch", `Failing ${percent(failedShare(g))} of attempts`);
  return alert ? flagged(alert.severity, statusOf(g)) : statusOf(g);
}

type Row = GroupActivity | Pick<GroupActivity, "name" | "queue" | "members">;

/** A narrow table, which shares its row with another, has no room for the job counts. */
export async function groupTable(rows: Row[], width: "narrow" | "wide"): Promise<TemplateResult> {
  const trends = await past(
    rows.slice(0, sparksMax).map((g) => `group_lag_seconds:${g.name}`),
    600,
  );
  const known = (say: (g: GroupActivity) => unknown) => (g: Row) => ("lag" in g ? say(g) : "–");
  const jobs: Column<Row>[] = [
    ["In flight", known((g) => (g.jobs ? count(g.jobs.in_flight) : "–")), "number"],
    ["Retrying", known((g) => (g.jobs ? count(g.jobs.retrying) : "–")), "number"],
  ];
  const metrics: Column<Row>[] = [
    ["Waiting", known((g) => count(g.jobs?.ready ?? g.lag)), "number"],
    ...(width === "wide" && rows.some((g) => g.queue) ? jobs : []),
    [
      "Time lag",
      known((g) => (g.lag > 0 && g.lag_seconds < 2 ? "< 2 s" : seconds(g.lag_seconds))),
      "number",
    ],
    ["(Trend)", (_, i) => spark(trends[i], "out", keepsUpSeconds)],
    ["Status", known(statusLabel)],
  ];
  const list = table(rows, (g) => g.name, "No groups.", [
    ["Name", (g) => link("groups", g.name, g.queue ? "queue" : "")],
    ["Consumers", (g) => g.members, "number"],
    ...(state.overview ? metrics : []),
  ]);
  return html`${list}${rows.length > 0 ? missingLag() : ""}`;
}

/** The overview adds up the lag that the responding nodes report. */
function missingLag(): TemplateResult | string {
  const silent = state.overview?.brokers.filter((b) => b.error).map((b) => `node ${b.node}`) ?? [];
  if (silent.length === 0) return "";
  return html`<p class="quiet">These numbers leave out any partitions led by ${silent.join(" or ")}.</p>`;
}

function behind(g: Row): number {
  return "lag" in g && g.lag_seconds >= keepsUpSeconds ? g.lag_seconds : 0;
}

function summary(rows: Row[]): unknown[] {
  const queues = rows.filter((g) => g.queue).length;
  const late = rows.filter(behind).length;
  return [
    counted(rows.length - queues, "consumer group"),
    counted(queues, "queue group"),
    late && `${late} lagging by ${keepsUpSeconds} s or more`,
  ];
}

export function groupsPage(): Page {
  let match = "";
  const search = searchBox("Filter by name", (text) => {
    match = text;
  });
  return async () => {
    const list = await call("listGroups", { match, limit: 1000 });
    const activity = new Map(state.overview?.groups.map((g) => [g.name, g]));
    const rows = list.items
      .filter((g) => match || !g.name.startsWith("dlq-replay."))
      .map((g): Row => ({ ...activity.get(g.name), ...g, queue: g.kind === "queue" }));
    const groups = await groupTable(descending(rows, behind), "wide");
    return () => html`${heading("Groups", [...summary(rows), list.next && "Search by name to find more"])}
      <div class="row">${search}</div>${groups}`;
  };
}
