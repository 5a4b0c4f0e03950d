import { html, type TemplateResult } from "lit-html";
import { alertCounts, alerts, nodesUp } from "../alerts";
import { call, past } from "../api";
import { pulseChart, spanChoice } from "../chart";
import { code, copyable } from "../code";
import { action, columns, type Figure, figures, heading, section, traffic } from "../parts";
import { may } from "../permissions";
import type { Overview } from "../schema";
import { type Page, state, type View } from "../state";
import { bytes, counted, descending, seconds, sum } from "../words";
import { groupTable } from "./groups";
import { slowestStages, stageSection } from "./latency";
import { createTopic, topicTable } from "./topics";

const listed = 10;

function vitals(o: Overview): (Figure | undefined)[] {
  const up = o.brokers.filter((b) => !b.error);
  const produce = slowestStages(up).find((stage) => stage.name === "produce");
  const risk = sum(up, (b) => b.at_risk_bytes);
  const [fullest] = descending(up, (b) => -b.disk_free_bytes);
  const full = fullest?.disk_seconds_left ? ` · full in ${seconds(fullest.disk_seconds_left)}` : "";
  return [
    produce && ["Produce latency", seconds(produce.p50), `p50 · p99 ${seconds(produce.p99)}`],
    ["Not yet fsynced", bytes(risk)],
    fullest && [
      up.length > 1 ? "Fullest disk" : "Disk",
      bytes(fullest.disk_free_bytes),
      `free${full}`,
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
    "No topics yet",
    "",
    html`<p>Create a topic, send a message to it, and read the message back:</p>
    ${commands.map((command) => html`<p>${copyable(command)}</p>`)}
    ${action("Create topic", createTopic, may("manage", "topic"), "primary")}`,
  );
}

const allTopics = html`<a href="#/topics">All topics</a>`;
const allGroups = html`<a href="#/groups">All groups</a>`;

/** The overview for a user who can see some topics and groups, but not the cluster. */
async function restrictedView(): Promise<View> {
  const [topicList, groupList] = await Promise.all([
    call("listTopics", { limit: listed }),
    call("listGroups", { limit: listed }),
  ]);
  const topics = await topicTable(topicList.items, true);
  const groups = await groupTable(
    groupList.items.map((g) => ({ ...g, queue: g.kind === "queue" })),
    "narrow",
  );
  const status = html`These are the topics and groups that you can access. Alerts and cluster metrics
    require the ${code("operate")} permission.`;
  return () => html`${heading("Overview", [status])}
    ${columns(section("Your topics", allTopics, topics), section("Your groups", allGroups, groups))}`;
}

export function overviewPage(): Page {
  return async () => {
    const o = state.overview;
    if (!o) return restrictedView();
    const [pulse, topics, groups] = await Promise.all([
      past(["messages_produced_total", "messages_consumed_total"], state.span),
      topicTable(descending(o.topics, (t) => t.messages_in).slice(0, listed)),
      groupTable(
        descending(o.groups, (g) => Math.floor(g.lag_seconds / 10)).slice(0, listed),
        "narrow",
      ),
    ]);
    const partitions = sum(o.topics, (t) => t.partitions);
    const connections = sum(o.brokers, (b) => b.connections);
    const status = [
      alertCounts(o),
      nodesUp(o.brokers.filter((b) => !b.error).length, o.brokers.length),
      o.topics.length > 1000 ? "more than 1,000 topics" : counted(o.topics.length, "topic"),
      counted(partitions, "partition"),
      counted(connections, "connection"),
    ];
    const activity = (): unknown => [
      section("Throughput", spanChoice(), pulseChart(pulse)),
      columns(section("Topics", allTopics, topics), [
        section("Groups", allGroups, groups),
        stageSection(slowestStages(o.brokers)),
      ]),
    ];
    return () => html`${heading("Overview", status)} ${alerts(o.findings)}
      ${figures([...traffic(o), ...vitals(o)])}
      ${o.topics.length > 0 ? activity() : firstSteps()}`;
  };
}
