// What happened to a job, which is named by its ID or by its position, TOPIC/PARTITION@OFFSET.
import { html, nothing, type TemplateResult } from "lit-html";
import { call, ifAllowed, Refusal } from "../api";
import { preformatted } from "../code";
import { action, figures, heading, link, section } from "../parts";
import { may } from "../permissions";
import type { JobRef, JobStatus } from "../schema";
import { cached, href, type Page, type Route, state } from "../state";
import { clock } from "../words";
import { failedButtons } from "./failed";
import { brief, header, jobName, messageDetail, readMessage } from "./message";
import { retryButtons } from "./retries";
import { cancelOne, runNow } from "./scheduled";

const states: Record<JobStatus["state"], string> = {
  scheduled: "Scheduled",
  ready: "Ready",
  in_flight: "In flight",
  retrying: "Retrying",
  done: "Done",
  dead: "Dead",
  deleted: "Deleted",
  replayed: "Replayed",
  discarded: "Discarded",
  outcome_unknown: "Outcome unknown",
};

const unfinished = ["scheduled", "ready", "in_flight", "retrying"];

interface Source {
  group: string;
  topic: string;
}

type Found = JobStatus & Source;

function ifFound<T>(response: Promise<T>): Promise<T | undefined> {
  return ifAllowed(response).catch((error) => {
    if (error instanceof Refusal && error.status === 404) return undefined;
    throw error;
  });
}

async function allSources(): Promise<Source[]> {
  const sources: Source[] = [];
  let after: string | undefined;
  do {
    const page = await call("listQueues", { after, limit: 100 });
    for (const { group, topics } of page.items)
      sources.push(...topics.map((topic) => ({ group, topic })));
    after = page.next;
  } while (after);
  return sources;
}

async function lookUp(sources: Source[], name: string, left: AbortSignal): Promise<Found[]> {
  const [, topic, partition, offset] = name.match(/^([\w.-]+)\/(\d+)@(\d+)$/) ?? [];
  const ways: ((s: Source) => Promise<JobStatus | undefined>)[] = [
    async (s) =>
      s.topic === topic
        ? call("findJob", { ...s, partition: Number(partition), offset: Number(offset) })
        : undefined,
    (s) => call("findJobById", { ...s, id: name }),
    (s) => call("searchJob", { ...s, id: name }),
  ];
  const found: Found[] = [];
  for (const way of ways) {
    for (const source of sources) {
      const status = left.aborted ? undefined : await ifFound(way(source));
      const message = status?.message ?? (status?.job && (await ifFound(readMessage(status.job))));
      if (status) found.push({ ...status, ...source, message });
    }
    if (found.length > 0) break;
  }
  return found;
}

function deadLetterLink({ topic, partition, offset }: JobRef): TemplateResult {
  const after = offset > 0 ? `${partition}@${offset - 1}` : "";
  const query = { message: `${partition}@${offset}`, state: "all", after };
  return html`<a href=${href(["dead-letters", topic], query)}>Open its dead letter</a>`;
}

function details(j: Found, id: string): TemplateResult {
  const mayRun = may("produce", "topic", j.topic) && may("consume", "topic", j.topic);
  const waiting = j.state === "scheduled" && mayRun;
  const which = { ...(j.key ? { key: j.key } : { id }), due: j.until };
  const task = j.task ?? header(j.message, "task");
  const actions = [
    action("Run now", () => runNow(j.topic, which), waiting),
    action("Cancel", () => cancelOne(j.topic, which), waiting, "danger"),
    j.state === "retrying" && j.job ? retryButtons(j.group, j.job) : nothing,
    j.state === "dead" && j.job ? failedButtons(j.group, j.job, j.dead_letter) : nothing,
    j.dead_letter && deadLetterLink(j.dead_letter),
  ];
  const readableCopy = may("consume", "topic", j.dead_letter?.topic) ? j.dead_letter : undefined;
  const error = preformatted([j.error, j.stack].filter(Boolean).join("\n\n"));
  return html`<section class="job">
    <div class="row"><h2>${link("queues", j.group, j.job ? jobName(j.job) : j.topic)}</h2>
      <span class="right">${actions}</span></div>
    ${task && html`<p>Task ${brief(task)}</p>`}
    ${j.incomplete && html`<p class="notice">The search skipped ${j.incomplete}, so there may be a newer retry.</p>`}
    ${figures([
      ["State", states[j.state]],
      j.attempts > 0 && ["Attempts", String(j.attempts)],
      j.until ? [j.state === "in_flight" ? "Lease ends" : "Due", clock(j.until)] : undefined,
    ])}
    ${j.error || j.stack ? section("Last error", "", error) : nothing}
    ${j.message && messageDetail(j.topic, j.message, `Payload in ${j.group}`, readableCopy)}
    ${j.message_error && html`<p class="notice">The message could not be read: ${j.message_error}</p>`}
  </section>`;
}

export function jobPage(route: Route): Page {
  const name = route.query.get("job") ?? "";
  const sources = cached(600, async () => {
    if (!route.name) return allSources();
    const { partitions } = await call("getGroup", { group: route.name });
    const topics = new Set(partitions.map((p) => p.topic));
    return [...topics].map((topic) => ({ group: route.name, topic }));
  });
  const load = cached(4, async () => lookUp(await sources(), name, route.left));
  let found: Found[] | undefined;
  let missing = false;
  let changes = state.changes;
  return async () => {
    // A lookup can read a whole topic, so it is repeated only if the job may have changed.
    if (!found || changes !== state.changes || found.some((j) => unfinished.includes(j.state))) {
      changes = state.changes;
      const latest = await load();
      // An ID is unknown while its job comes due, and after a cancellation.
      missing = Boolean(found?.length) && latest.length === 0;
      if (!found || !missing) found = latest;
    }
    const jobs = found;
    if (missing && jobs.every((j) => j.state === "scheduled")) {
      return () => html`${heading(`Job ${name}`)}
        <p>This job is no longer scheduled. It was canceled, or is on its way to the queue.</p>`;
    }
    if (missing && jobs.every((j) => j.state === "dead")) {
      return () => html`${heading(`Job ${name}`)} <p>This job is no longer stored.</p>`;
    }
    const none = html`<p>No job was found at this position, or with this ID among the scheduled and
      recent messages. To find an older job, enter its position as TOPIC/PARTITION@OFFSET.</p>`;
    return () =>
      html`${heading(`Job ${name}`)} ${jobs.length > 0 ? jobs.map((j) => details(j, name)) : none}`;
  };
}
