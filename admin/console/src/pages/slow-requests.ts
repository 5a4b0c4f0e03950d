import { html, type TemplateResult } from "lit-html";
import { section, table } from "../parts";
import type { Event } from "../schema";
import { clock, seconds } from "../words";

function duration(millis: string | undefined): string {
  return seconds(Number(millis) / 1000);
}

/** Returns the name of a slow request's cause, and an explanation. */
function cause({ fields }: Event): [string, string] {
  switch (fields.cause) {
    case "disk": {
      const fsync = Number(fields.fsync_ms) ? `An fsync took ${duration(fields.fsync_ms)}. ` : "";
      return ["Disk", `${fsync}Background work: ${fields.background?.replaceAll(",", ", ")}.`];
    }
    case "follower":
      return ["Follower", `Waited for node ${fields.followers?.replaceAll(",", " and node ")}.`];
    case "thread":
      return ["Thread", `Shard ${fields.shard} was busy, blocked or waiting for a CPU.`];
    case "pause":
      return ["Pause", "The whole process stopped running. Check its CPU quota and its host."];
    case "admission":
      return ["Admission", "The batch waited for memory, for validation or for a new leader."];
    case "page_faults":
      return ["Page faults", `Shard ${fields.shard} waited for the kernel to provide memory.`];
    default:
      return [fields.cause ?? "", ""];
  }
}

function explanation(e: Event): TemplateResult {
  const [name, text] = cause(e);
  return html`<b>${name}:</b> ${text} ${e.fields.timed_out ? "The request timed out." : ""}`;
}

export function slowRequestSection(events: Event[]): TemplateResult {
  return section(
    "Slow requests",
    "A sample of produce requests that took 20 ms or more",
    table(events, (e) => e, "No slow requests.", [
      ["Time", (e) => clock(e.time)],
      ["Node", (e) => e.node, "number"],
      ["Partition", (e) => `${e.fields.topic}/${e.fields.partition}`],
      ["Took", (e) => duration(e.fields.took_ms), "number"],
      ["Cause", explanation, "prose"],
    ]),
  );
}
