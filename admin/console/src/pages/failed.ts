// A queue group's permanently failed jobs, wherever they are stored.
import { html, nothing, type TemplateResult } from "lit-html";
import { call } from "../api";
import { preview } from "../dialog";
import { action, link, section, table } from "../parts";
import { may } from "../permissions";
import type { FailedChange, FailedJob, FailedPage, FailedSelection, JobRef } from "../schema";
import { cached, href, type Route, type View } from "../state";
import { counted, reason } from "../words";
import { brief, errorWithStack, jobLink, jobName, taskColumn } from "./message";

const pageSize = 10;
const stores = { queue: "queue", archive: "archive", dead_letter_topic: "dead-letter topic" };

function plan(change: FailedChange): TemplateResult {
  const effects = change.stores?.map(
    (s) => html`<p><b>${counted(s.jobs, "job")} in the ${stores[s.store]}.</b> ${s.effect}</p>`,
  );
  return html`${effects ?? html`<p>The group has no failed jobs.</p>`}
    ${change.problem && html`<p class="act">Some jobs may be skipped: ${change.problem}</p>`}`;
}

function buttons(group: string, jobs: FailedSelection): TemplateResult {
  const request = (execute: boolean) => ({ group, body: { ...jobs, execute } });
  const [what, all] = jobs.job ? [`job ${jobName(jobs.job)}`, ""] : ["all failed jobs", " all"];
  const retry = () =>
    preview(`Retry ${what}`, "Retry", (execute) => call("retryFailedJobs", request(execute)), plan);
  const discard = () =>
    preview(
      `Discard ${what}`,
      { destructive: "Discard" },
      (execute) => call("discardFailedJobs", request(execute)),
      plan,
    );
  const allowed = may("manage", "group", group);
  return html`${action(`Retry${all}`, retry, allowed)}
    ${action(`Discard${all}`, discard, allowed, "danger")}`;
}

/** With the position of the dead letter, the broker doesn't have to search for it. */
export function failedButtons(group: string, job: JobRef, deadLetter?: JobRef): TemplateResult {
  const filters = deadLetter && { message: `${deadLetter.partition}@${deadLetter.offset}` };
  return buttons(group, { job, filters });
}

function failedTable(group: string, jobs: FailedJob[], empty: string): TemplateResult {
  const payload = ({ message: m }: FailedJob): TemplateResult =>
    m ? brief(m.value, m.value_base64) : html`<small>unavailable</small>`;
  return table(jobs, (j) => `${j.store} ${jobName(j.dead_letter ?? j.job)}`, empty, [
    ["Job", (j) => jobLink(group, j.job)],
    ...taskColumn(jobs, (j) => j.task),
    ["ID", (j) => (j.id || j.task_id) && brief(j.id || j.task_id, undefined, 36)],
    ["Stored in", (j) => (j.dead_letter ? link("dead-letters", j.dead_letter.topic) : j.store)],
    ["Attempts", (j) => j.attempts, "number"],
    ["Error", (j) => errorWithStack(j.error || j.reason, j.stack), "error"],
    ["Payload", payload, "clipped"],
    ["(Actions)", (j) => failedButtons(group, j.job, j.dead_letter), "number"],
  ]);
}

export function failedSection({ name: group, query }: Route): () => Promise<View> {
  const after = query.get("after") ?? undefined;
  // The rest of the group's page must still load if this list doesn't.
  const load = cached<FailedPage>(10, () =>
    call("listFailedJobs", { group, after, limit: pageSize }).catch((error) => ({
      items: [],
      missing: reason(error),
    })),
  );
  return async () => {
    const { items, next, missing } = await load();
    const empty = after || next || missing ? "No jobs on this page." : "No failed jobs.";
    const pages = html`<p class="row">
      ${after && html`<a href=${href(["queues", group])}>First page</a>`}
      ${next && html`<a href=${href(["queues", group], { after: next })}>Next page</a>`}</p>`;
    return () =>
      section("Failed jobs", items.length > 0 || missing ? buttons(group, { all: true }) : "", [
        missing && html`<p class="notice">This list may be incomplete: ${missing}</p>`,
        failedTable(group, items, empty),
        after || next ? pages : nothing,
      ]);
  };
}
