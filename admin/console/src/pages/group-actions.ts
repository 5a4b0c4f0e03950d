// The buttons on a group's page, and their dialogs.

import { html } from "lit-html";
import { call } from "../api";
import { type Fields, field, preview, select, show } from "../dialog";
import { action } from "../parts";
import { may } from "../permissions";
import type { Effect, Group } from "../schema";
import { withZone } from "../times";
import { counted } from "../words";
import { moveTable } from "./topic-settings";

function resetText({ dropped_jobs, rerun_jobs }: Effect): string {
  const parts = [
    dropped_jobs && `drops up to ${counted(dropped_jobs, "unfinished job")}`,
    rerun_jobs && `runs up to ${counted(rerun_jobs, "finished job")} again`,
  ].filter(Boolean);
  return parts.length > 0 ? `This ${parts.join(" and ")}.` : "No jobs are dropped or run again.";
}

function resetOffsets(g: Group): void {
  const title = `Reset offsets of ${g.name}`;
  const topics = [...new Set(g.partitions.map((p) => p.topic))];
  const force = g.members.length > 0;
  const dryRun = (fields: Fields): Promise<void> => {
    const body = { topic: fields("topic"), to: withZone(fields("to")), force };
    const warning =
      "Connected consumers will be removed from the group. If they rejoin, they resume at the new offsets.";
    return preview(
      title,
      { destructive: "Reset offsets" },
      (execute) => call("seekGroup", { group: g.name, body: { ...body, execute } }),
      (effect) =>
        html`${moveTable(effect)} <p>${g.queue ? resetText(effect) : ""}</p> <p>${force ? warning : ""}</p>`,
    );
  };
  show({
    title,
    body: html`${select("Topic", "topic", topics)}
      ${field("Reset to", "to", "start, end, an offset, -1h or 2026-01-31T12:00:00Z")}`,
    submit: ["Preview", dryRun],
  });
}

function remove(g: Group): void {
  const rerun = (jobs: number): string =>
    `If workers use this name again, up to ${counted(jobs, "finished job")} will run again.`;
  preview(
    `Delete group ${g.name}`,
    { destructive: "Delete group" },
    (execute) => call("deleteGroup", { group: g.name, execute }),
    (effect) => html`<p>This permanently deletes the group's offsets. Its lag is
      ${counted(effect.records, "message")}. No messages are deleted.</p>
      <p>${effect.rerun_jobs ? rerun(effect.rerun_jobs) : ""}</p>`,
    () => location.assign("#/groups"),
  );
}

function pause(group: string): void {
  show({
    title: `Pause ${group}`,
    body: html`<p>Workers will receive no jobs until you resume the group. They can still finish the
      jobs that they already have.</p>`,
    submit: ["Pause", () => call("pauseQueue", { group })],
  });
}

function resume(group: string): void {
  show({
    title: `Resume ${group}`,
    body: html`<p>Workers will receive jobs again, including those that arrived during the pause.</p>`,
    submit: ["Resume", () => call("resumeQueue", { group })],
  });
}

export function groupActions(g: Group, paused: boolean): unknown[] {
  const allowed = may("manage", "group", g.name);
  const queue = allowed && g.queue !== undefined;
  return [
    paused
      ? action("Resume", () => resume(g.name), queue, "primary")
      : action("Pause", () => pause(g.name), queue),
    action("Reset offsets", () => resetOffsets(g), allowed),
    action("Delete group", () => remove(g), allowed, "danger"),
  ];
}
