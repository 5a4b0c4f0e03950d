import { html, type TemplateResult } from "lit-html";
import { call, past } from "../api";
import { bar, lineChart, spanChoice } from "../chart";
import { type Fields, field, preview, select, show } from "../dialog";
import {
  action,
  code,
  columns,
  type Figure,
  figures,
  findings,
  findingsOf,
  flagged,
  headline,
  link,
  section,
  table,
} from "../parts";
import type { Group, GroupActivity, Queue } from "../schema";
import { type Page, type Route, state } from "../state";
import { count, counted, descending, exact, seconds } from "../words";
import { course } from "./groups";
import { messageHref } from "./messages";
import { moveTable, settingTable } from "./topic-settings";

function sentence(g: Group, a?: GroupActivity): string {
  if (!a) return `${g.name} has ${counted(g.lag, "message")} to read.`;
  const behind = `${g.name} is ${seconds(a.lag_seconds)} behind`;
  return {
    "keeps up": `${g.name} keeps up.`,
    "catches up": `${behind} and catches up.`,
    "falls behind": `${behind} and falls further.`,
    "stands still": `${behind} and comes no nearer.`,
    "nobody reads": `${behind} and has no members.`,
    "has old jobs": `${g.name} keeps up, but its oldest job is ${seconds(a.lag_seconds)} old.`,
    paused: `${g.name} is paused.`,
    "breaker open": `${g.name} is stopped by its circuit breaker.`,
    "at its limit": `${behind}, and works at its limit.`,
    idle: `${g.name} has no members and nothing to read.`,
  }[course(a)];
}

/** What follows from the last minute, if things go on as they did. */
function outlook(g: Group, a: GroupActivity): (Figure | false)[] {
  const works = Math.max(0, a.arrivals - a.growth);
  const most = g.queue ? "" : `; ${g.partitions.length} can have a partition`;
  const needed = Math.ceil((a.members * a.arrivals) / works);
  return [
    ["arriving", count(a.arrivals), "/s"],
    a.members > 0 && ["works off", count(works), `/s with ${counted(a.members, "member")}`],
    course(a) === "falls behind" &&
      works > a.arrivals / 100 && ["would keep up with", `about ${needed}`, `members${most}`],
    course(a) === "catches up" && ["caught up in", seconds(a.backlog / -a.growth), "at this pace"],
  ];
}

function seek(g: Group): void {
  const title = `Move ${g.name}`;
  const topics = [...new Set(g.partitions.map((p) => p.topic))];
  const force = g.members.length > 0;
  const dryRun = (fields: Fields): Promise<void> => {
    const body = { topic: fields("topic"), to: fields("to"), force };
    const warning = "Its members are removed. They may join again, and go on at the new place.";
    return preview(
      title,
      "Move it",
      (execute) => call("seekGroup", { group: g.name, body: { ...body, execute } }),
      (effect) => html`${moveTable(effect)} <p>${force ? warning : ""}</p>`,
    );
  };
  show({
    title,
    body: html`${select("In topic", "topic", topics)}
      ${field("New place", "to", "start, end, an offset, -1h, 2026-01-31T12:00:00Z")}`,
    submit: ["Show what would change", dryRun],
  });
}

function remove(group: string): void {
  preview(
    `Delete ${group}`,
    "Delete it",
    (execute) => call("deleteGroup", { group, execute }),
    (effect) => html`<p>Its places would be forgotten, with ${exact(effect.records)} unread.
      The messages stay in their topics.</p>`,
    () => location.assign("#/groups"),
  );
}

function discard(group: string): void {
  preview(
    `Discard the dead records of ${group}`,
    "Discard them",
    (execute) => call("discardDead", { group, body: { execute } }),
    (effect) => html`<p>It would forget ${counted(effect.records, "record")}.</p>`,
  );
}

function pause(group: string): void {
  show({
    title: `Pause ${group}`,
    body: html`<p>Its members would get nothing until you resume. They can settle what they have.</p>`,
    submit: ["Pause it", () => call("pauseQueue", { group })],
  });
}

function resume(group: string): void {
  show({
    title: `Resume ${group}`,
    body: html`<p>Its members would get what has come meanwhile, within its limits.</p>`,
    submit: ["Resume it", () => call("resumeQueue", { group })],
  });
}

const holds = {
  paused: "a pause",
  breaker: "its breaker",
  concurrency: "max.in.flight",
  rate: "max.rate",
  coordinator: "its coordinator",
};

function partitions(g: Group): TemplateResult {
  const most = Math.max(...g.partitions.map((p) => p.lag));
  return table(g.partitions, (p) => `${p.topic} ${p.partition}`, "It has read nothing yet.", [
    ["Partition", (p) => link("topics", p.topic, p.partition)],
    ["Committed", (p) => (p.committed < 0 ? "–" : exact(p.committed)), "number"],
    ["End", (p) => exact(p.end), "number"],
    ["Unread", (p) => (p.error ? flagged("act", "unknown") : exact(p.lag)), "number"],
    ["(Share)", (p) => bar(p.lag / most, "out")],
  ]);
}

function members(g: Group): TemplateResult {
  return table(g.members, (m) => m.id, "It has none.", [
    ["Client", (m) => html`<b>${m.client || m.id}</b>`],
    ["Address", (m) => code(m.address)],
    ["Partitions", (m) => m.partitions, "number"],
    ["Heard of", (m) => `${seconds(m.heard_seconds)} ago`, "number"],
  ]);
}

function blockers(g: Group, q: Queue): TemplateResult {
  const rows = descending(q.blockers, (b) => b.attempt);
  return section(
    "Oldest records that are not settled",
    "",
    table(rows, (b) => `${b.topic} ${b.partition} ${b.offset}`, "There are none.", [
      [
        "Record",
        (b) => html`<a href=${messageHref(b.topic, b.partition, b.offset)}>
        ${b.topic} ${b.partition}@${b.offset}</a>`,
      ],
      ["State", (b) => b.state],
      ["Attempt", (b) => b.attempt, "number"],
      ["With", (b) => g.members.find((m) => m.id === b.member)?.client],
      ["Last failure", (b) => b.reason, "prose"],
    ]),
  );
}

export function groupPage({ name }: Route): Page {
  return async () => {
    const [g, [age, unread]] = await Promise.all([
      call("getGroup", { group: name }),
      past([`group_lag_seconds:${name}`, `group_lag_records:${name}`], state.span),
    ]);
    const a = state.overview?.groups.find((one) => one.name === name);
    const q = g.queue;
    const settings = q && (await call("listQueueSettings", { group: name })).items;
    const paused = settings?.some((s) => s.key === "paused" && s.own);
    const limits =
      settings && settingTable(settings, (body) => call("alterQueue", { group: name, body }));
    const states = (["leased", "delayed", "dying", "dead"] as const).map(
      (s): Figure | undefined => q && [s, count(q[s])],
    );
    if (q?.key_waiting) states.push(["waiting for their key", count(q.key_waiting)]);
    if (q?.hold) states.push(["held back by", holds[q.hold]]);
    const actions = html`<section class="row">
      ${q && (paused ? action("Resume", () => resume(name)) : action("Pause", () => pause(name)))}
      ${action("Move the group", () => seek(g))} ${action("Delete the group", () => remove(name))}
      ${q?.dead ? action("Discard dead records", () => discard(name)) : ""}</section>`;
    const charts = (): TemplateResult =>
      columns(
        section("Age of the oldest unread", "", lineChart("Behind", age, seconds)),
        section("Unread messages", spanChoice(3600), lineChart("Unread", unread, count)),
      );
    return () => html`${headline(sentence(g, a), `${g.kind} group · ${g.state}`)}
      ${g.missing ? html`<p>${flagged("act", g.missing)}</p>` : ""}
      ${findings(findingsOf("group", name))}
      ${figures([["unread", count(g.lag)], ...(a ? outlook(g, a) : []), ...states])}
      ${a && charts()}
      ${columns(section("Partitions", "", partitions(g)), [section("Members", "", members(g)), actions])}
      ${q && blockers(g, q)} ${limits && section("Order, limits and circuit breaker", "", limits)}`;
  };
}
