// Routes the URL to a page and refreshes that page periodically.
import { html, nothing, render } from "lit-html";
import { keyed } from "lit-html/directives/keyed.js";
import { call, ifAllowed, past, Refusal } from "./api";
import { close, closeIfLeft } from "./dialog";
import { frame } from "./frame";
import { onKey, sections } from "./keys";
import { accessPage } from "./pages/access";
import { clientsPage } from "./pages/clients";
import { deadLettersPage } from "./pages/dead-letters";
import { eventsPage } from "./pages/events";
import { groupPage } from "./pages/group";
import { groupsPage } from "./pages/groups";
import { jobPage } from "./pages/job";
import { latencyPage } from "./pages/latency";
import { loginView, resumeSignOn } from "./pages/login";
import { nodesPage } from "./pages/nodes";
import { overviewPage } from "./pages/overview";
import { queuesPage } from "./pages/queues";
import { topicPage } from "./pages/topic";
import { topicsPage } from "./pages/topics";
import { transactionsPage } from "./pages/transactions";
import { heading, loading } from "./parts";
import { loadSession, signingOut } from "./session";
import { cached, href, type Page, parseRoute, type Route, state, type View } from "./state";
import { clock, reason, visible } from "./words";

const refreshMs = 2000;

function pageOf(route: Route): Page {
  const pages = new Map<string, (route: Route) => Page>([
    ["", overviewPage],
    ["topics", route.name ? topicPage : topicsPage],
    ["groups", route.name ? groupPage : groupsPage],
    ["queues", route.query.has("job") ? jobPage : route.name ? groupPage : queuesPage],
    ["dead-letters", deadLettersPage],
    ["transactions", transactionsPage],
    ["latency", latencyPage],
    ["clients", clientsPage],
    ["nodes", nodesPage],
    ["events", eventsPage],
    ["access", accessPage],
  ]);
  return pages.get(route.section)?.(route) ?? (async () => () => heading("Page not found"));
}

let leaving = new AbortController();
let route: Route;
let page: Page;
let shown: { view: View; at: number } | undefined;
let problem: unknown;
let live = true;
let sharedAt = 0;
let round = 0;
let timer = 0;

function sectionTitle(): string {
  return sections.find(([, , path]) => path === route.section)?.[1] ?? "Page not found";
}

function pageTitle(): string {
  if (route.query.has("job")) return `Job ${route.query.get("job")}`;
  if (!route.name) return sectionTitle();
  return route.section === "nodes" ? `Node ${route.name}` : route.name;
}

function breadcrumbs(): unknown {
  if (!route.name) return nothing;
  return html`<nav class="breadcrumbs" aria-label="Breadcrumbs">
    <a href=${href([route.section])}>${sectionTitle()}</a> <span aria-hidden="true">/</span>
    <span aria-current="page">${visible(pageTitle())}</span></nav>`;
}

function outcome(): unknown {
  if (state.outcome?.hash !== location.hash) return nothing;
  return html`<p class="notice" role="status">${state.outcome.text}</p>`;
}

function signOutView(): unknown {
  const wait = "Your session will end as soon as this browser can reach the broker.";
  return html`<main>${heading("Signing out", [live ? loading() : wait])}</main>`;
}

function content(): unknown {
  if (problem instanceof Refusal && problem.status === 401) return loginView();
  const stale = shown && html`<br>Showing data from ${clock(shown.at)}.`;
  const notice = problem
    ? html`<p class="notice act" role="alert">${reason(problem)}${stale}</p>`
    : nothing;
  if (shown) return html`${breadcrumbs()}${notice}${outcome()}${shown.view()}`;
  return html`${breadcrumbs()}${heading(pageTitle(), [!problem && loading()])}${notice}`;
}

function draw(): void {
  if (signingOut()) close();
  const all = signingOut() ? signOutView() : frame(route.section, live, keyed(route, content()));
  render(all, document.getElementById("console") as HTMLElement);
}

const loadAccess = cached(30, () => ifAllowed(call("getAccess", {})));

async function loadShared(): Promise<void> {
  try {
    state.session = await loadSession();
    [state.access, state.overview, state.pulse] = await Promise.all([
      state.session.logged_in ? loadAccess() : undefined,
      ifAllowed(call("getOverview", {})),
      past(["messages_produced_total", "messages_consumed_total"], 600),
    ]);
    [live, sharedAt] = [true, Date.now()];
  } catch (error) {
    live = false;
    throw error;
  }
}

/** If refreshes overlap, only the newest one is shown. */
async function update(shared = true): Promise<void> {
  const mine = ++round;
  clearTimeout(timer);
  try {
    if (shared || !live) await loadShared();
    const view = await page();
    if (mine === round) [shown, problem] = [{ view, at: Date.now() }, undefined];
  } catch (error) {
    if (mine === round) problem = error;
  }
  if (mine !== round) return;
  if (!document.hidden) timer = setTimeout(update, refreshMs);
  draw();
}

function navigate(): void {
  leaving.abort();
  leaving = new AbortController();
  closeIfLeft();
  if (state.outcome?.hash !== location.hash) state.outcome = undefined;
  route = parseRoute(leaving.signal);
  [page, shown, problem] = [pageOf(route), undefined, undefined];
  document.title = [route.name && pageTitle(), sectionTitle(), "PulseMQ"]
    .filter(Boolean)
    .join(" · ");
  draw();
  document.querySelector("main")?.focus({ preventScroll: true });
  update(Date.now() - sharedAt > refreshMs);
}

await resumeSignOn();
addEventListener("hashchange", navigate);
addEventListener("keydown", onKey);
addEventListener("redraw", draw);
addEventListener("refresh", () => update());
document.addEventListener("visibilitychange", () => update());
navigate();
