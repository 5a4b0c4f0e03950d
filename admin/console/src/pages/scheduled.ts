// What is still to come to a topic: messages that wait, and recurring schedules.
import { html, nothing, type TemplateResult } from "lit-html";
import { call, ifAllowed } from "../api";
import { type Fields, field, preview, select, show } from "../dialog";
import { action, code, figures, findings, findingsOf, section, table } from "../parts";
import type { Cancel, NewMessage, Schedule, Topic } from "../schema";
import { href, type Route, type View } from "../state";
import { bytes, clock, counted, exact, reason } from "../words";
import { brief } from "./message";
import { contentFields, contentOf, send } from "./send";

function cancel(topic: string, which: Cancel): Promise<void> {
  const named = which.id
    ? html`id ${brief(which.id)}`
    : html`key ${brief(which.key, which.key_base64)}`;
  return preview(
    "Call scheduled messages off",
    "Call them off",
    (execute) => call("cancelScheduled", { topic, body: { ...which, execute } }),
    ({ count }) =>
      count &&
      html`<p>None with the ${named} would be delivered.</p>
      <p>That is ${counted(count.matches, "message")}${count.complete ? "" : ` among the next ${exact(count.looked)}, and perhaps more`}.</p>`,
  );
}

function askCancel(topic: string): void {
  show({
    title: "Call scheduled messages off",
    body: [select("By", "by", ["key", "id"]), field("Which", "which")],
    submit: ["Show what would go", (fields) => cancel(topic, { [fields("by")]: fields("which") })],
  });
}

function messageTable(topic: string, messages: NewMessage[]): TemplateResult {
  const button = ({ id, key, key_base64 }: NewMessage): unknown =>
    id || key || key_base64
      ? action("Call off", () => cancel(topic, id ? { id } : { key, key_base64 }))
      : html`<small>no key or id</small>`;
  return table(messages, (m) => messages.indexOf(m), "No message waits.", [
    ["Due", (m) => m.deliver_at && clock(m.deliver_at)],
    ["Key", (m) => brief(m.key, m.key_base64, 24)],
    ["Id", (m) => m.id && brief(m.id, undefined, 24)],
    ["Value", (m) => brief(m.value, m.value_base64), "clipped"],
    ["Priority", (m) => m.priority, "number"],
    ["Expires", (m) => m.expires_at && clock(m.expires_at)],
    ["(Call off)", button, "number"],
  ]);
}

function addSchedule(topic: string, others: Schedule[]): void {
  const submit = (fields: Fields): Promise<Schedule> => {
    const [name, catch_up] = [fields("name"), fields("catch_up") as Schedule["catch_up"]];
    if (others.some((s) => s.name === name)) throw new Error(`${name} exists: end it first.`);
    const when = { name, catch_up, cron: fields("cron"), time_zone: fields("zone") };
    return call("setSchedule", { topic, body: { ...when, message: contentOf(fields) } });
  };
  show({
    title: `A recurring message to ${topic}`,
    body: html`<div class="fields">
        ${field("Name", "name")} ${field("Cron expression", "cron", "0 9 * * MON-FRI")}
        ${field("Time zone", "zone", "UTC, Europe/Berlin")}
        ${select("Of times missed, deliver", "catch_up", ["latest", "all", "none"])}
      </div>${contentFields()}`,
    submit: ["Add", submit],
  });
}

async function showMessage(topic: string, schedule: string): Promise<void> {
  const text = await call("getSchedule", { topic, schedule }).then(
    (s) => JSON.stringify(s.message, null, 2),
    reason,
  );
  show({ title: `What ${schedule} delivers`, body: html`<pre>${text}</pre>` });
}

function endSchedule(topic: string, schedule: string): void {
  preview(
    `End ${schedule}`,
    "End it",
    (execute) => call("deleteSchedule", { topic, schedule, execute }),
    (found) => html`<p>It would deliver nothing from ${clock(found.schedule.next_due)} on.</p>`,
  );
}

function scheduleTable(topic: string, schedules: Schedule[]): TemplateResult {
  const buttons = ({ name }: Schedule): TemplateResult => html`
    ${action("Message", () => showMessage(topic, name))}
    ${action("End", () => endSchedule(topic, name))}`;
  return table(schedules, (s) => s.name, "No schedule recurs.", [
    ["Name", (s) => html`<b>${s.name}</b>`],
    ["When", (s) => html`${code(s.cron)} <small>${s.time_zone ?? "UTC"}</small>`],
    ["Next", (s) => clock(s.next_due)],
    ["Of times missed", (s) => s.catch_up],
    ["(End)", buttons, "number"],
  ]);
}

export async function scheduledView({ name: topic }: Topic, route: Route): Promise<View> {
  const [all, page] = await Promise.all([
    call("listSchedules", { topic }),
    ifAllowed(call("listScheduled", { topic, limit: 50, after: route.query.get("after") ?? "" })),
  ]);
  const sent = (): void => location.assign(href(["topics", topic, "messages"]));
  const actions = html`${action("Call off by key or id", () => askCancel(topic))}
    ${action("Send a message", () => send(topic, sent))}`;
  const later = page?.next && href(["topics", topic, "scheduled"], { after: page.next });
  const add = action("Add a schedule", () => addSchedule(topic, all.items));
  return () => html`${findings(findingsOf("topic", topic))}
    ${figures([
      [all.cancels_pending ? "waiting, at most" : "waiting", exact(all.waiting), bytes(all.bytes)],
      all.next_due ? ["the next is due", clock(all.next_due)] : undefined,
    ])}
    ${section("Recurring", add, scheduleTable(topic, all.items))}
    ${section("Waiting", actions, page ? messageTable(topic, page.items) : "You may not read them.")}
    ${later ? html`<p><a href=${later}>Later ones</a></p>` : nothing}`;
}
