// State that all pages share. A page is a function that fetches, and returns a function that draws.
import type { TemplateResult } from "lit-html";
import type { Access, Overview, Series, Session } from "./schema";

export type View = () => TemplateResult;

/** A page is called every two seconds while the browser tab is visible. */
export type Page = () => Promise<View>;

/** A location in the console: #/section/name/tab?query. */
export interface Route {
  section: string;
  name: string;
  tab: string;
  query: URLSearchParams;
  /** Aborted when the user navigates away. */
  left: AbortSignal;
}

interface State {
  session?: Session;
  /** The permissions of the signed-in user. Absent if nobody is signed in. */
  access?: Access;
  /** Absent if the user does not have the operate permission. */
  overview?: Overview;
  pulse: Series[];
  /** How many seconds charts show. */
  span: number;
  utc: boolean;
  /** Counts submitted forms, so that caches know when to reload. */
  changes: number;
  /** The result of the last action, and the page that shows it. */
  outcome?: { text: unknown; hash: string };
}

export const state: State = {
  pulse: [],
  span: 600,
  changes: 0,
  utc: localStorage.getItem("zone") !== "local",
};

export function overview(): Overview {
  if (!state.overview) {
    throw new Error("You need the operate permission on the cluster to view this page.");
  }
  return state.overview;
}

export function redraw(): void {
  dispatchEvent(new Event("redraw"));
}

export function refresh(): void {
  dispatchEvent(new Event("refresh"));
}

/** Shows the result of an action at the top of the current page, until the user moves on. */
export function announce(text: unknown): void {
  state.outcome = { text, hash: location.hash };
  redraw();
}

export function href(path: (string | number)[], query: Record<string, string> = {}): string {
  const search = new URLSearchParams(Object.entries(query).filter(([, value]) => value !== ""));
  return `#/${path.map(encodeURIComponent).join("/")}${search.size > 0 ? `?${search}` : ""}`;
}

export function parseRoute(left: AbortSignal): Route {
  const [path = "", query] = location.hash.slice(2).split("?");
  const [section = "", name = "", tab = ""] = path.split("/").map((part) => {
    try {
      return decodeURIComponent(part);
    } catch {
      return part;
    }
  });
  return { section, name, tab, query: new URLSearchParams(query), left };
}

/** Caches an expensive response for some seconds, or until the user changes something. */
export function cached<T>(seconds: number, load: () => Promise<T>): () => Promise<T> {
  let kept: { value: T; until: number; changes: number } | undefined;
  return async () => {
    const { changes } = state;
    if (!kept || Date.now() > kept.until || kept.changes !== changes) {
      kept = { value: await load(), until: Date.now() + seconds * 1000, changes };
    }
    return kept.value;
  };
}
