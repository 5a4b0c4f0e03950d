// A topic's scheduled messages and cron schedules.

import { html, nothing, type TemplateResult } from "lit-html";
import { alerts, alertsOf } from "../alerts";
import { call, ifAllowed } from "../api";
import { code, preformatted } from "../code";
import { type Fields, field, preview, select, show } from "../dialog";
import { action, figures, section, table } from "../parts";
import { may } from "../permissions";
import type { Cancel, Cancelled, EarlyDelivery, NewMessage, Schedule, Topic } from "../schema";
import { announce, href, type Route, type View } from "../state";
import { bytes, clockWithZone, counted, exact, reason } from "../words";
import { brief, header, taskColumn } from "./message";
import { contentFields, contentOf, send } from "./send";

/** Reports what a cancellation has found, which may differ from its preview. */
function announceCanceled({ count }: Cancelled): void {
  if (!count) return;
  const messages = `${count.complete ? "" : "at least "}${counted(count.matches, "scheduled message")}`;
  if (count.late) {
    announce(
      "Canceled the messages that were still scheduled. Some came due first, and may have been delivered.",
    );
  } else if (count.matches === 0 && count.complete) {
    announce("Nothing was canceled. The messages may already have been delivered or canceled.");
  } else {
    announce(`Canceled ${messages}.`);
  }
}

function named({ id, key, key_base64 }: Cancel): unknown {
  if (id) return html`with the ID ${brief(id)}`;
  return key || key_base64 ? html`with the key ${brief(key, key_base64)}` : "without a key or ID";
}

export function cancelOne(topic: string, which: EarlyDelivery): Promise<void> {
  return preview(
    "Cancel a scheduled message",
    { destructive: "Cancel message" },
    (execute) => call("cancelScheduled", { topic, body: { ...which, execute } }),
    () =>
      html`<p>This cancels the message ${named(which)} that is due at ${which.due && clockWithZone(which.due)}.</p>`,
    announceCanceled,
  );
}

function cancelMatching(topic: string, which: Cancel): Promise<void> {
  return preview(
    "Cancel scheduled messages",
    { destructive: "Cancel messages" },
    (execute) => call("cancelScheduled", { topic, body: { ...which, count: true, execute } }),
    ({ count }) =>
      count &&
      html`<p>This cancels all scheduled messages ${named(which)}.</p>
      <p>Found ${counted(count.matches, "matching message")}${count.complete ? "" : ` among the next ${exact(count.looked)}. There may be more`}.</p>`,
    announceCanceled,
  );
}

export function runNow(topic: string, which: EarlyDelivery): Promise<void> {
  return preview(
    "Run now",
    "Run now",
    (execute) => call("runScheduled", { topic, body: { ...which, execute } }),
    ({ due }) => html`<p>This delivers the message now instead of at ${clockWithZone(due)}.</p>`,
  );
}

function cancelAll(topic: string): Promise<void> {
  return preview(
    "Cancel all scheduled messages",
    { destructive: "Cancel messages" },
    (execute) => call("cancelScheduled", { topic, body: { all: true, count: true, execute } }),
    ({ count }) => html`<p>This cancels ${counted(count?.matches ?? 0, "scheduled message")}. Cron
      schedules are not affected.</p>`,
    announceCanceled,
  );
}

function askCancel(topic: string): void {
  show({
    title: "Cancel scheduled messages",
    body: [select("Match by", "by", ["key", "id"]), field("Key or ID", "which")],
    submit: ["Preview", (fields) => cancelMatching(topic, { [fields("by")]: fields("which") })],
  });
}

function messageTable(topic: string, messages: NewMessage[]): TemplateResult {
  const mayProduce = may("produce", "topic", topic);
  const buttons = ({ id, key, key_base64, deliver_at }: NewMessage): TemplateResult => {
    const which = { ...(id ? { id } : { key, key_base64 }), due: deliver_at };
    return html`${action("Run now", () => runNow(topic, which), mayProduce)}
      ${action("Cancel", () => cancelOne(topic, which), mayProduce, "danger")}`;
  };
  // A row must stay with its message, or a click during a refresh would act on the next one.
  const names = messages.map((m) => JSON.stringify([m.deliver_at, m.id, m.key, m.key_base64]));
  const rowKey = (_: NewMessage, i: number): string =>
    `${names[i]} ${i - names.indexOf(names[i] ?? "")}`;
  return table(messages, rowKey, "No scheduled messages.", [
    ["Due", (m) => m.deliver_at && clockWithZone(m.deliver_at)],
    ...taskColumn(messages, (m) => header(m, "task")),
    ["Key", (m) => brief(m.key, m.key_base64, 24)],
    ["ID", (m) => m.id && brief(m.id, undefined, 24)],
    ["Value", (m) => brief(m.value, m.value_base64), "clipped"],
    ["Priority", (m) => m.priority, "number"],
    ["Expires", (m) => m.expires_at && clockWithZone(m.expires_at)],
    ["(Actions)", buttons, "number"],
  ]);
}

function addSchedule(topic: string, others: Schedule[]): void {
  const submit = (fields: Fields): Promise<Schedule> => {
    const [name, catch_up] = [fields("name"), fields("catch_up") as Schedule["catch_up"]];
    if (others.some((s) => s.name === name))
      throw new Error(`A schedule named ${name} already exists. Delete it or choose another name.`);
    const when = { name, catch_up, cron: fields("cron"), time_zone: fields("zone").trim() };
    return call("setSchedule", { topic, body: { ...when, message: contentOf(fields) } });
  };
  show({
    title: `Add a cron schedule to ${topic}`,
    body: html`<div class="fields">
        ${field("Name", "name")} ${field("Cron expression", "cron", "0 9 * * MON-FRI")}
        ${field("Time zone", "zone", "UTC, Europe/Berlin")}
        ${select("Missed runs to deliver", "catch_up", ["latest", "all", "none"])}
      </div>${contentFields()}`,
    submit: ["Add", submit],
  });
}

async function showMessage(topic: string, schedule: string): Promise<void> {
  const text = await call("getSchedule", { topic, schedule }).then(
    (s) => JSON.stringify(s.message, null, 2),
    reason,
  );
  show({ title: `Message sent by ${schedule}`, body: preformatted(text) });
}

function deleteSchedule(topic: string, schedule: string): void {
  preview(
    `Delete schedule ${schedule}`,
    { destructive: "Delete schedule" },
    (execute) => call("deleteSchedule", { topic, schedule, execute }),
    (found) =>
      html`<p>This cancels the next run, at ${clockWithZone(found.schedule.next_due)}, and all later runs.</p>`,
  );
}

function scheduleTable(topic: string, schedules: Schedule[]): TemplateResult {
  const buttons = ({ name }: Schedule): TemplateResult => html`
    ${action("View message", () => showMessage(topic, name), may("consume", "topic", topic))}
    ${action("Delete", () => deleteSchedule(topic, name), may("manage", "topic", topic), "danger")}`;
  return table(schedules, (s) => s.name, "No cron schedules.", [
    ["Name", (s) => html`<b>${s.name}</b>`],
    ["Schedule", (s) => html`${code(s.cron)} <small>${s.time_zone ?? "UTC"}</small>`],
    ["Next run", (s) => clockWithZone(s.next_due)],
    ["Missed runs to deliver", (s) => s.catch_up],
    ["(Actions)", buttons, "number"],
  ]);
}

export async function scheduledView(t: Topic, route: Route): Promise<View> {
  const topic = t.name;
  const [all, page] = await Promise.all([
    call("listSchedules", { topic }),
    ifAllowed(call("listScheduled", { topic, limit: 50, after: route.query.get("after") ?? "" })),
  ]);
  const sent = (): void => location.assign(href(["topics", topic, "messages"]));
  const mayProduce = may("produce", "topic", topic);
  const actions = html`${action("Cancel by key or ID", () => askCancel(topic), mayProduce, "danger")}
    ${action("Cancel all", () => cancelAll(topic), mayProduce && may("manage", "topic", topic) && all.waiting > 0, "danger")}
    ${action("Send message", () => send(t, sent), mayProduce)}`;
  const later = page?.next && href(["topics", topic, "scheduled"], { after: page.next });
  const add = action(
    "Add schedule",
    () => addSchedule(topic, all.items),
    mayProduce && may("manage", "topic", topic),
  );
  return () => html`${alerts(alertsOf("topic", topic))}
    ${figures([
      [
        all.cancels_pending ? "Scheduled (may include canceled)" : "Scheduled",
        exact(all.waiting),
        bytes(all.bytes),
      ],
      all.next_due ? ["Next delivery", clockWithZone(all.next_due)] : undefined,
    ])}
    ${section("Cron schedules", add, scheduleTable(topic, all.items))}
    ${section("Scheduled messages", actions, page ? messageTable(topic, page.items) : "You don't have permission to read these messages.")}
    ${later ? html`<p><a href=${later}>Next page</a></p>` : nothing}`;
}
