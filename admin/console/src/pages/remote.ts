// Tiered storage: a topic's tab, and a section for the whole cluster.
import { html, nothing, type TemplateResult } from "lit-html";
import { call } from "../api";
import { code, withCode } from "../code";
import { preview, show } from "../dialog";
import { action, figures, flagged, section, table } from "../parts";
import { may } from "../permissions";
import type { Remote, RemotePartition, RemoteResume, RemoteStatus, Topic } from "../schema";
import { href, state, type View } from "../state";
import { bytes, clock, counted, exact, seconds } from "../words";

type State = RemotePartition["state"];

function stateCell(state: State): unknown {
  if (state === "overdue" || state === "failing") return flagged("watch", state);
  if (state === "ok" || state === "starting" || state === "off") return state;
  return flagged("act", state);
}

function unprotected(p: { state: State; unprotected_seconds: number }): string {
  return p.state === "off" || p.state === "unavailable" ? "–" : seconds(p.unprotected_seconds);
}

function notices(s: RemoteStatus): TemplateResult {
  const problems = s.problems.slice(0, 20);
  return html`${problems.map((text) => html`<p class="notice act">${withCode(text)}</p>`)}`;
}

function warnings(list: string[] = []): unknown {
  return list.map((text) => html`<p class="notice">${text}</p>`);
}

function inherited(s: RemoteStatus): unknown {
  if (s.inherited.length === 0) return nothing;
  return section(
    "Inherited prefixes",
    "A restored cluster still reads these. Don't delete them.",
    table(s.inherited, (prefix) => prefix, "", [["Prefix", (prefix) => code(prefix), "prose"]]),
  );
}

function flush(topic?: string): void {
  // Waiting needs the operate permission, as the overview does.
  const body = { wait: state.overview !== undefined };
  const run = async (): Promise<void> => {
    const p = await (topic
      ? call("flushTopicRemote", { topic, body })
      : call("flushRemote", { body }));
    const text = p.done
      ? `Flushed ${counted(p.partitions, "partition")}.`
      : `The upload has not finished. It continues in the background. ${p.waiting ?? ""}`;
    show({ title: "Upload restore points", body: html`<p>${text}</p>${warnings(p.warnings)}` });
  };
  show({
    title: "Upload restore points",
    body: html`<p>Afterward, a restore from the bucket includes everything that
      ${topic ? code(topic) : "the tiered topics"} stored until now.</p>`,
    submit: ["Upload", run],
  });
}

function verify(topic: string): void {
  const run = async (): Promise<void> => {
    const v = await call("verifyTopicRemote", { topic, body: { wait: true } });
    const missing = v.status.topics.some((t) => t.partitions?.some((p) => p.missing_objects));
    const text = v.done
      ? "No objects are missing."
      : `The check has not finished. ${v.waiting ?? ""}`;
    const result = missing ? notices(v.status) : html`<p>${text}</p>`;
    show({ title: "Verify objects", body: html`${result}${warnings(v.warnings)}` });
  };
  show({
    title: "Verify objects",
    body: html`<p>This checks that every object of ${code(topic)} is in the bucket, and deletes
      those that are no longer needed.</p>`,
    submit: ["Verify", run],
  });
}

function resume(topic?: string): Promise<void> {
  const run = (execute: boolean): Promise<RemoteResume> =>
    topic
      ? call("resumeTopicRemote", { topic, body: { execute } })
      : call("resumeRemote", { body: { execute } });
  return preview("Resume uploads", { destructive: "Resume" }, run, (plan) =>
    (plan.warning ?? "Nothing is fenced.").split("\n\n").map((text) => html`<p>${text}</p>`),
  );
}

export async function remoteView(t: Topic): Promise<View> {
  const s = await call("getTopicRemote", { topic: t.name });
  const own = s.topics.find((one) => one.topic === t.name);
  if (!own || (!own.enabled && own.remote_bytes === 0)) {
    return () => html`<p class="quiet">This topic is not tiered. To keep its older messages in the
      bucket, set ${code("remote.storage.enable")} to true in its
      <a href=${href(["topics", t.name, "settings"])}>settings</a>.</p>`;
  }
  const offset = (n: number): string => (n < 0 ? "–" : exact(n));
  const manages = may("manage", "topic", t.name);
  const fenced = s.mode !== "fenced" && s.topics.some((one) => one.state === "fenced");
  const blockers = new Set(own.partitions?.flatMap((p) => p.blocking_transaction ?? []));
  return () => html`${notices(s)}
    <div class="row">
      ${action("Upload restore points", () => flush(t.name), manages && own.enabled)}
      ${action("Verify objects", () => verify(t.name), manages)}
      ${action("Resume uploads", () => resume(t.name), fenced && may("manage", "cluster"), "danger")}
    </div>
    ${figures([
      ["Total size", bytes(own.total_bytes)],
      ["On disk", bytes(own.local_bytes), t.replicas > 1 ? "one replica" : ""],
      ["In the bucket", bytes(own.remote_bytes)],
      ["A restore would lose", unprotected(own)],
    ])}
    ${[...blockers].map((id) => html`<p>The open transaction ${code(id)} delays the next restore point.</p>`)}
    ${table(own.partitions ?? [], (p) => p.partition, "", [
      ["Partition", (p) => p.partition],
      ["Status", (p) => stateCell(p.state)],
      ["Log start", (p) => offset(p.log_start_offset), "number"],
      ["Local start", (p) => offset(p.local_start_offset), "number"],
      ["Remote end", (p) => offset(p.remote_end_offset), "number"],
      ["Log end", (p) => offset(p.log_end_offset), "number"],
      ["On disk", (p) => bytes(p.local_bytes), "number"],
      ["In the bucket", (p) => bytes(p.remote_bytes), "number"],
      ["Restore point", (p) => (p.restore_point ? clock(p.restore_point) : "–"), "number"],
      ["Unprotected", unprotected, "number"],
    ])}
    ${inherited(s)}`;
}

function nodeState(n: Remote): unknown {
  if (n.error) return flagged("watch", "unknown");
  if (n.problem) return flagged("act", "unavailable");
  if (n.mode === "fenced") return flagged("act", "fenced");
  return n.usable ? "ok" : "checking";
}

/** Returns the cluster's section, which is empty until a topic is tiered. */
export async function remoteSection(): Promise<unknown> {
  // The rest of the page must still work if this fails, for example on an older broker.
  const s = await call("getRemote", {}).catch(() => undefined);
  if (!s || (s.topics.length === 0 && s.mode !== "active" && s.mode !== "fenced")) return nothing;
  const manages = may("manage", "cluster");
  const buttons = html`${action("Upload restore points", () => flush(), manages && s.mode === "active")}
    ${action("Resume uploads", () => resume(), manages && s.mode === "fenced", "danger")}`;
  const name = (topic: string): TemplateResult =>
    topic.startsWith("__")
      ? html`${topic} <small>(internal)</small>`
      : html`<a href=${href(["topics", topic, "remote"])}>${topic}</a>`;
  return html`${section(
    "Tiered storage",
    buttons,
    html`${notices(s)}
    ${table(s.nodes, (n) => n.node, "", [
      ["Node", (n) => `Node ${n.node}`],
      ["Bucket", (n) => code(n.url), "prose"],
      ["Status", nodeState],
    ])}
    ${table(s.topics, (t) => t.topic, "No topic is tiered.", [
      ["Topic", (t) => name(t.topic)],
      ["Status", (t) => stateCell(t.state)],
      ["On disk", (t) => bytes(t.local_bytes), "number"],
      ["In the bucket", (t) => bytes(t.remote_bytes), "number"],
      ["Unprotected", unprotected, "number"],
    ])}`,
  )}
  ${inherited(s)}`;
}
