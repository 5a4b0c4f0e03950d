// What all pages share. A page is a function that fetches, and returns a function that draws.
import type { TemplateResult } from "lit-html";
import type { Overview, Series, Session } from "./schema";

export type View = () => TemplateResult;

/** Is called every two seconds while the page is seen. */
export type Page = () => Promise<View>;

/** A place in the console: #/section/name/tab?query. */
export interface Route {
  section: string;
  name: string;
  tab: string;
  query: URLSearchParams;
  /** Is aborted when the place is left. */
  left: AbortSignal;
}

interface State {
  session?: Session;
  /** Absent for those without the right to see it. */
  overview?: Overview;
  pulse: Series[];
  /** How many seconds charts show. */
  span: number;
  utc: boolean;
  /** Counts what dialogs have submitted. */
  changes: number;
}

export const state: State = {
  pulse: [],
  span: 600,
  changes: 0,
  utc: localStorage.getItem("zone") !== "local",
};

export function overview(): Overview {
  if (!state.overview) {
    throw new Error("This page needs the right operate. Topics and Groups show what you may see");
  }
  return state.overview;
}

export function redraw(): void {
  dispatchEvent(new Event("redraw"));
}

export function refresh(): void {
  dispatchEvent(new Event("refresh"));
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

/** Keeps an answer that is costly for the broker for some seconds, or until a change. */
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
