import { html, type TemplateResult } from "lit-html";
import { past } from "../api";
import { pulseChart, spanChoice } from "../chart";
import {
  action,
  columns,
  type Figure,
  figures,
  findings,
  headline,
  section,
  traffic,
} from "../parts";
import type { Overview } from "../schema";
import { overview, type Page, state } from "../state";
import { bytes, counted, descending, seconds, sum } from "../words";
import { groupTable } from "./groups";
import { slowestStages, stageSection } from "./latency";
import { createTopic, topicTable } from "./topics";

const listed = 10;

function sentence(o: Overview): string {
  const n = o.findings.length;
  if (n === 0) return "All is well.";
  const things = `${["One", "Two", "Three", "Four", "Five"][n - 1] ?? n} thing${n > 1 ? "s" : ""}`;
  if (o.findings[0]?.severity === "watch") return `${things} to watch, nothing urgent.`;
  return `${things} ${n > 1 ? "need" : "needs"} you.`;
}

function vitals(o: Overview): (Figure | undefined)[] {
  const up = o.brokers.filter((b) => !b.error);
  const produce = slowestStages(up).find((stage) => stage.name === "produce");
  const risk = sum(up, (b) => b.at_risk_bytes);
  const [fullest] = descending(up, (b) => -b.disk_free_bytes);
  const lasts = fullest?.disk_seconds_left ? `, for ${seconds(fullest.disk_seconds_left)}` : "";
  return [
    produce && ["acknowledged within", seconds(produce.p50), `half · ${seconds(produce.p99)} 99 %`],
    ["a power cut would take", risk ? bytes(risk) : "nothing", risk ? "not synced yet" : ""],
    fullest && [
      up.length > 1 ? "fullest disk" : "disk",
      bytes(fullest.disk_free_bytes),
      `free${lasts}`,
    ],
  ];
}

function firstSteps(): TemplateResult {
  const commands = [
    "pulsectl topic create hello",
    'echo "hello, world" | pulsectl produce hello',
    "pulsectl consume hello",
  ];
  return section(
    "There is no topic yet",
    "",
    html`<pre class="notice">${commands.join("\n")}</pre>
    ${action("Create a topic", createTopic, "primary")}`,
  );
}

export function overviewPage(): Page {
  return async () => {
    const o = overview();
    const [pulse, topics, groups] = await Promise.all([
      past(["messages_produced_total", "messages_consumed_total"], state.span),
      topicTable(descending(o.topics, (t) => t.messages_in).slice(0, listed)),
      groupTable(descending(o.groups, (g) => Math.floor(g.lag_seconds / 10)).slice(0, listed)),
    ]);
    const size = [
      counted(o.brokers.length, "node"),
      counted(
        sum(o.topics, (t) => t.partitions),
        "partition",
      ),
      counted(
        sum(o.brokers, (b) => b.connections),
        "connection",
      ),
    ];
    const activity = (): unknown => [
      section("Pulse", spanChoice(), pulseChart(pulse)),
      columns(section("Topics", html`<a href="#/topics">all topics</a>`, topics), [
        section("Groups", html`<a href="#/groups">all groups</a>`, groups),
        stageSection(slowestStages(o.brokers)),
      ]),
    ];
    return () => html`${headline(sentence(o), size.join(" · "))} ${findings(o.findings)}
      ${figures([...traffic(o), ...vitals(o)])}
      ${o.topics.length > 0 ? activity() : firstSteps()}`;
  };
}
