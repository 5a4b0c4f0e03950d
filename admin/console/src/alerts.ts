// Alerts, which the API calls findings. Its severities act and watch are critical and warning.
import { html, nothing, type TemplateResult } from "lit-html";
import { withCode } from "./code";
import { flagged, rowsMax } from "./parts";
import type { Finding, Overview } from "./schema";
import { href, state } from "./state";
import { counted, exact } from "./words";

const severities = { act: "critical", watch: "warning" };

export function alertsOf(scope: Finding["scope"], subject: string): Finding[] {
  return state.overview?.findings.filter((f) => f.scope === scope && f.subject === subject) ?? [];
}

/** The header and the overview both use this, so that their counts agree. */
export function alertCounts({ findings }: Overview): TemplateResult {
  if (findings.length === 0) {
    return html`<span class="in"><span aria-hidden="true">●</span> No alerts</span>`;
  }
  const critical = findings.filter((f) => f.severity === "act").length;
  const warnings = findings.length - critical;
  return html`${critical ? flagged("act", `${exact(critical)} critical`) : nothing}
    ${warnings ? flagged("watch", counted(warnings, "warning")) : nothing}`;
}

export function nodesUp(up: number, all: number): unknown {
  if (up < all) return flagged("act", `${up} of ${counted(all, "node")} up`);
  return all === 1 ? "1 node" : `${up} of ${all} nodes up`;
}

function target(f: Finding): string {
  if (f.alarm === "DeadLetters") {
    const known = state.overview?.topics.some((t) => t.name === f.subject);
    return href(known ? ["dead-letters", f.subject] : ["dead-letters"]);
  }
  if (f.alarm === "TopicMissing") return href(["topics"]);
  if (f.scope === "topic" && f.page.endsWith("tiered-storage.md")) {
    return f.subject.startsWith("__") ? href(["nodes"]) : href(["topics", f.subject, "remote"]);
  }
  return f.scope === "cluster" ? href(["nodes"]) : href([`${f.scope}s`, f.subject]);
}

/** A node that is down makes the healthy nodes report under-replicated partitions. */
function likelyCause(f: Finding): string {
  const down = state.overview?.brokers.filter((b) => b.error).map((b) => b.node) ?? [];
  if (f.alarm !== "UnderReplicated" || down.length === 0) return "";
  return `Likely cause: ${down.length > 1 ? `nodes ${down.join(", ")} are` : `node ${down} is`} down.`;
}

export function alerts(list: Finding[]): unknown {
  if (list.length === 0) return nothing;
  const one = (f: Finding): TemplateResult => html`
    <li class=${f.alarm === "NodeDown" ? "down" : ""}>
      ${flagged(f.severity, severities[f.severity])}
      <span><a href=${target(f)}>${f.summary}</a></span>
      <div class="quiet">${withCode(f.detail)}<div>${likelyCause(f)}</div></div>
      <span class="quiet">${withCode(f.next)}</span>
    </li>`;
  return html`<ul class="alerts" aria-label="Alerts">${list.slice(0, rowsMax).map(one)}</ul>`;
}
