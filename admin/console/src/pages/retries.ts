// A queue group's retrying jobs, and the buttons that end their wait.
import { html, nothing, type TemplateResult } from "lit-html";
import { call } from "../api";
import { preview } from "../dialog";
import { action, section, table } from "../parts";
import { may } from "../permissions";
import type { JobRef, Message } from "../schema";
import { redraw, type View } from "../state";
import { clock, counted } from "../words";
import { brief, header, jobLink, jobName, readMessage, taskColumn } from "./message";

const listed = 50;

function selection(job: JobRef | undefined): { job?: JobRef; all?: boolean } {
  if (!job) return { all: true };
  return { job: { topic: job.topic, partition: job.partition, offset: job.offset } };
}

function retryNow(group: string, job?: JobRef): void {
  preview(
    "Retry now",
    "Retry",
    (execute) => call("retryNow", { group, body: { ...selection(job), execute } }),
    ({ jobs }) => html`<p>This retries ${counted(jobs, "job")} without waiting any longer. A failed
      retry uses an attempt, as usual.</p>`,
  );
}

function cancel(group: string, job: JobRef): void {
  preview(
    "Cancel the retry",
    { destructive: "Cancel retry" },
    (execute) => call("cancelRetries", { group, body: { ...selection(job), execute } }),
    () => html`<p>The job fails permanently. If its group has a dead-letter topic, you can replay
      the job from there.</p>`,
  );
}

export function retryButtons(group: string, job: JobRef): TemplateResult {
  const allowed = may("manage", "group", group);
  return html`${action("Retry now", () => retryNow(group, job), allowed)}
    ${action("Cancel", () => cancel(group, job), allowed, "danger")}`;
}

/** The messages of the listed jobs. Each is read once, in the background and one at a time. */
class Payloads {
  private known = new Map<string, Message | undefined>();
  private reading = false;

  get(job: JobRef): Message | undefined {
    return this.known.get(jobName(job));
  }

  async read(jobs: JobRef[]): Promise<void> {
    if (this.reading) return;
    this.reading = true;
    const names = new Set(jobs.map(jobName));
    this.known = new Map([...this.known].filter(([name]) => names.has(name)));
    try {
      for (const job of jobs) {
        if (this.known.has(jobName(job)) || !may("consume", "topic", job.topic)) continue;
        this.known.set(jobName(job), await readMessage(job));
        redraw();
      }
    } catch {
      // The list is useful without payloads, and the next refresh tries again.
    }
    this.reading = false;
  }
}

export function retriesSection(group: string): () => Promise<View> {
  const payloads = new Payloads();
  const id = (job: JobRef): unknown => {
    const text = header(payloads.get(job), "mq-id") ?? header(payloads.get(job), "task_id");
    return text && brief(text, undefined, 36);
  };
  const payload = (job: JobRef): unknown => {
    const m = payloads.get(job);
    return m && brief(m.value, m.value_base64);
  };
  return async () => {
    const { items, more, missing } = await call("listRetries", { group, limit: listed });
    payloads.read(items);
    const allowed = may("manage", "group", group) && items.length > 0;
    return () =>
      section(
        "Retrying jobs",
        action("Retry all now", () => retryNow(group), allowed),
        [
          missing && html`<p class="notice act">This list is incomplete: ${missing}</p>`,
          table(items, jobName, "No jobs are waiting for a retry.", [
            ["Job", (j) => jobLink(group, j)],
            ...taskColumn(items, (j) => header(payloads.get(j), "task")),
            ["ID", id],
            ["Attempts", (j) => j.attempts, "number"],
            ["Next attempt", (j) => clock(j.due)],
            ["Last error", (j) => j.error, "error"],
            ["Payload", payload, "clipped"],
            ["(Actions)", (j) => retryButtons(group, j), "number"],
          ]),
          more ? html`<p class="quiet">Showing the first ${listed} jobs.</p>` : nothing,
        ],
      );
  };
}
