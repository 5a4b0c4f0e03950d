// A queue group's retrying jobs, and the buttons that end their wait.
import { html, nothing, type TemplateResult } from "lit-html";
import { call } from "../api";
import { preview } from "../dialog";
import { action, section, table } from "../parts";
import { may } from "../permissions";
import type { JobRef, RetryingJob } from "../schema";
import { clock, counted } from "../words";
import { position } from "./message";
import { messageHref } from "./messages";

const listed = 50;

function selection(job: RetryingJob | undefined): { job?: JobRef; all?: boolean } {
  if (!job) return { all: true };
  return { job: { topic: job.topic, partition: job.partition, offset: job.offset } };
}

function retryNow(group: string, job?: RetryingJob): void {
  preview(
    "Retry now",
    "Retry",
    (execute) => call("retryNow", { group, body: { ...selection(job), execute } }),
    ({ jobs }) => html`<p>This retries ${counted(jobs, "job")} without waiting any longer. A failed
      retry uses an attempt, as usual.</p>`,
  );
}

function cancel(group: string, job: RetryingJob): void {
  preview(
    "Cancel the retry",
    { destructive: "Cancel retry" },
    (execute) => call("cancelRetries", { group, body: { ...selection(job), execute } }),
    () => html`<p>The job fails permanently. If its topic has a dead-letter topic, you can replay
      the job from there.</p>`,
  );
}

export async function retriesSection(group: string): Promise<TemplateResult> {
  const { items, more } = await call("listRetries", { group, limit: listed });
  const allowed = may("manage", "group", group);
  const buttons = (job: RetryingJob): TemplateResult => html`
    ${action("Retry now", () => retryNow(group, job), allowed)}
    ${action("Cancel", () => cancel(group, job), allowed, "danger")}`;
  const jobs = table(
    items,
    (j) => `${j.topic} ${position(j)}`,
    "No jobs are waiting for a retry.",
    [
      [
        "Job",
        (j) =>
          html`<a href=${messageHref(j.topic, j.partition, j.offset)}>${j.topic}, ${position(j)}</a>`,
      ],
      ["Attempts", (j) => j.attempts, "number"],
      ["Next attempt", (j) => clock(j.due)],
      ["Last error", (j) => j.error, "prose"],
      ["(Actions)", buttons, "number"],
    ],
  );
  return section(
    "Retrying jobs",
    action("Retry all now", () => retryNow(group), allowed && items.length > 0),
    [jobs, more ? html`<p class="quiet">Showing the first ${listed} jobs.</p>` : nothing],
  );
}
