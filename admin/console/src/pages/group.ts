import { html, type TemplateResult } from "lit-html";
import { alerts, alertsOf } from "../alerts";
import { call, past } from "../api";
import { bar, lineChart, spanChoice } from "../chart";
import { code } from "../code";
import { columns, type Figure, figures, flagged, heading, link, section, table } from "../parts";
import { may } from "../permissions";
import type { Group, GroupActivity, Queue, QueueSetting, QueueSummary, Topic } from "../schema";
import { cached, href, type Page, type Route, state } from "../state";
import { count, counted, descending, exact, seconds } from "../words";
import { failedSection } from "./failed";
import { groupActions } from "./group-actions";
import { statusLabel, statusOf } from "./groups";
import { jobLink, jobName } from "./message";
import { retriesSection } from "./retries";
import { type Alter, settingTable } from "./topic-settings";
import { settingOf } from "./topics";

function consumerNoun(g: Group): string {
  return g.queue ? "worker" : "consumer";
}

function status(g: Group, a?: GroupActivity): unknown[] {
  return [
    a && statusLabel(a),
    g.queue ? "Queue group" : "Consumer group",
    counted(g.members.length, consumerNoun(g)),
    g.state === "moving" && "rebalancing",
  ];
}

/** Rates over the last minute, and what follows if they stay the same. */
function outlook(g: Group, a: GroupActivity): (Figure | false)[] {
  const processed = Math.max(0, a.arrivals - a.growth);
  const most = g.queue ? "" : `at most ${g.partitions.length} can get a partition`;
  const needed = Math.ceil((a.members * a.arrivals) / processed);
  return [
    ["Incoming", count(a.arrivals), "/s"],
    a.members > 0 && !a.jobs && ["Processed", count(processed), "/s"],
    a.jobs !== undefined && ["Acks", count(a.jobs.acks), "/s"],
    a.jobs !== undefined && ["Failures", count(a.jobs.failures), "/s"],
    statusOf(a) === "Falling behind" &&
      processed > a.arrivals / 100 && [
        "Needed to keep up",
        `about ${counted(needed, consumerNoun(g))}`,
        most,
      ],
    statusOf(a) === "Catching up" && [
      "Caught up in",
      seconds(a.backlog / -a.growth),
      "at this rate",
    ],
  ];
}

const holds = {
  paused: "Pause",
  breaker: "Circuit breaker",
  concurrency: "max.in.flight",
  rate: "max.rate",
  coordinator: "Group coordinator",
};

const jobStates: Record<string, string> = {
  available: "Ready",
  leased: "In flight",
  delayed: "Retrying",
  dying: "Being dead-lettered",
  dead: "Dead",
};

function jobCounts(q: Queue, summary?: QueueSummary): (Figure | false | undefined)[] {
  const figure = (s: "leased" | "delayed" | "dying" | "dead"): Figure => [
    jobStates[s],
    count(q[s]),
  ];
  return [
    [jobStates.available, count(q.ready)],
    figure("leased"),
    figure("delayed"),
    summary && ["Scheduled", count(summary.scheduled)],
    summary?.dead_lettered !== undefined &&
      summary.dead_letter_topics.length > 0 && ["Dead-lettered", count(summary.dead_lettered)],
    q.dying > 0 && figure("dying"),
    q.dead > 0 && figure("dead"),
    q.key_waiting > 0 && ["Blocked by key", count(q.key_waiting)],
    q.hold && ["Held back by", holds[q.hold]],
  ];
}

/** The group's page must still load if a topic is deleted, unavailable or not permitted. */
async function topicsOf(g: Group): Promise<Topic[]> {
  const names = [...new Set(g.partitions.map((p) => p.topic))];
  const topics = names.map((topic) => call("getTopic", { topic }).catch(() => undefined));
  return (await Promise.all(topics)).filter((t) => t !== undefined);
}

/** Links to the dead-letter topic of each topic that a queue group consumes. */
function deadLetterLinks(settings: QueueSetting[], topics: Topic[]): unknown {
  const own = settings.find((s) => s.key === "dead.letter.topic" && s.own)?.value;
  if (own === "") {
    return html`<p class="quiet">This group has no dead-letter topic, so failed jobs stay in it.</p>`;
  }
  return topics.map((t) => {
    const name = own && own !== t.name ? own : settingOf(t, "dead.letter.topic");
    if (!name) {
      return html`<p class="quiet">${t.name} has no dead-letter topic, so failed jobs stay in this
        group. <a href=${href(["topics", t.name, "settings"])}>Set dead.letter.topic</a></p>`;
    }
    return html`<p>Failed jobs from ${t.name} go to the dead-letter topic
      <a href=${href(["dead-letters", name])}>${name}</a>.</p>`;
  });
}

function partitions(g: Group): TemplateResult {
  const most = Math.max(...g.partitions.map((p) => p.lag));
  return table(g.partitions, (p) => `${p.topic} ${p.partition}`, "No committed offsets yet.", [
    ["Topic", (p) => link("topics", p.topic)],
    ["Partition", (p) => p.partition, "number"],
    ["Committed", (p) => (p.committed < 0 ? "–" : exact(p.committed)), "number"],
    ["End offset", (p) => exact(p.end), "number"],
    ["Lag", (p) => (p.error ? flagged("act", "unknown") : exact(p.lag)), "number"],
    ["(Share)", (p) => bar(p.lag / most, "out")],
  ]);
}

function consumers(g: Group): TemplateResult {
  return table(g.members, (m) => m.id, `No ${consumerNoun(g)}s are connected.`, [
    ["Client", (m) => m.client || m.id],
    ["Address", (m) => code(m.address)],
    ["Partitions", (m) => m.partitions, "number"],
    ["Last seen", (m) => `${seconds(m.heard_seconds)} ago`, "number"],
  ]);
}

/** Retrying and dead jobs have their own sections, but the latter needs permission to read messages. */
function unfinished(g: Group, q: Queue): TemplateResult {
  const rows = descending(q.blockers, (b) => b.attempt).filter(
    (b) => b.state !== "delayed" && !(b.state === "dead" && may("consume", "topic", b.topic)),
  );
  return section(
    "Other unfinished jobs",
    "The oldest in each partition",
    table(rows, jobName, "No other unfinished jobs.", [
      ["Job", (b) => jobLink(g.name, b)],
      ["Status", (b) => jobStates[b.state] ?? b.state],
      ["Attempt", (b) => b.attempt, "number"],
      ["Worker", (b) => g.members.find((m) => m.id === b.member)?.client],
      ["Last error", (b) => b.reason, "prose"],
    ]),
  );
}

/** A 0.2 broker has no history of these series. */
async function queueCharts(group: string): Promise<TemplateResult> {
  const names = ["ready_records", "acked_total", "failed_total"];
  const series = names.map((name) => `group_queue_${name}:${group}`);
  const [ready, acks, failures] = await past(series, state.span).catch(() => []);
  return html`${section("Ready jobs", "", lineChart("Ready jobs", ready, count))}
    ${columns(
      section("Acks per second", "", lineChart("Acks per second", acks, count)),
      section("Failures per second", "", lineChart("Failures per second", failures, count)),
    )}`;
}

/** A chart adds up the history of all nodes, and each node keeps its own in memory. */
function missingHistory(): TemplateResult[] {
  const brokers = state.overview?.brokers ?? [];
  const oldest = Math.min(state.span, Math.max(...brokers.map((b) => b.uptime_seconds)) - 60);
  return brokers
    .filter((b) => b.error || b.uptime_seconds < oldest)
    .map(
      (
        b,
      ) => html`<p class="quiet">Node ${b.node} ${b.error ? "is down" : "started recently"}, so these
        charts lack the past of any partitions that it led before.</p>`,
    );
}

export function groupPage(route: Route): Page {
  const { name } = route;
  let latest: Group;
  const retrying = retriesSection(name);
  const failedJobs = failedSection(route);
  const loadTopics = cached(10, () => topicsOf(latest));
  const summary = cached(10, async () => {
    const list = await call("listQueues", { match: name, limit: 20 }).catch(() => undefined);
    return list?.items.find((one) => one.group === name);
  });
  return async () => {
    const [g, [age, lag]] = await Promise.all([
      call("getGroup", { group: name }),
      past([`group_lag_seconds:${name}`, `group_lag_records:${name}`], state.span),
    ]);
    latest = g;
    const a = state.overview?.groups.find((one) => one.name === name);
    const q = g.queue;
    const [topics = [], totals, retries] = q
      ? await Promise.all([loadTopics(), summary(), retrying()])
      : [];
    // The list reads messages, so it is loaded only if it may have jobs.
    const failed =
      q && (q.dead > 0 || totals?.dead_lettered !== 0) ? await failedJobs() : undefined;
    const rates = q && a && (await queueCharts(name));
    const settings = q && (await call("listQueueSettings", { group: name })).items;
    const paused = settings?.some((s) => s.key === "paused" && s.own) ?? false;
    const alter: Alter = (body, allow_data_loss) =>
      call("alterQueue", { group: name, body, allow_data_loss });
    const limits = settings && settingTable(settings, alter, may("manage", "group", name), topics);
    const depth: (Figure | false | undefined)[] = q
      ? jobCounts(q, totals)
      : [g.lag === undefined ? ["Lag", "unknown"] : ["Lag", count(g.lag), "messages"]];
    const charts = (): TemplateResult =>
      columns(
        section("Time lag", "", lineChart("Time lag", age, seconds)),
        section(
          q ? "Lag (messages since the oldest unfinished job)" : "Lag",
          spanChoice(3600),
          lineChart("Lag", lag, count),
        ),
      );
    return () => html`${heading(name, status(g, a), groupActions(g, paused))}
      ${g.missing ? html`<p class="notice act">Some numbers are incomplete: ${g.missing}</p>` : ""}
      ${alerts(alertsOf("group", name))}
      ${figures([...depth, ...(a ? outlook(g, a) : [])])}
      ${settings && deadLetterLinks(settings, topics)}
      ${failed?.()} ${retries?.()} ${rates} ${a && [charts(), missingHistory()]}
      ${columns(section("Partitions", "", partitions(g)), section(q ? "Workers" : "Consumers", "", consumers(g)))}
      ${q && unfinished(g, q)} ${limits && section("Settings", "", limits)}`;
  };
}
