// Calls to the HTTP API, with the types generated in schema.ts.
import { type Operations, type Problem, routes, type Series } from "./schema";

export class Refusal extends Error {
  readonly status: number;

  constructor(problem: Problem) {
    const faults = (problem.errors ?? []).filter((fault) => fault.message !== problem.detail);
    super([problem.detail, ...faults.map((f) => `${f.location}: ${f.message}`)].join("; "));
    this.status = problem.status;
  }
}

type Name = keyof Operations;

/** Relative, so that a proxy may put a path in front. */
export function url<N extends Name>(name: N, input: Operations[N]["input"]): string {
  let path: string = routes[name][1];
  const query = new URLSearchParams();
  for (const [key, value] of Object.entries(input)) {
    if (path.includes(`{${key}}`)) {
      path = path.replace(`{${key}}`, encodeURIComponent(String(value)));
    } else if (key !== "body" && value !== undefined && value !== "") {
      for (const one of [value].flat()) query.append(key, String(one));
    }
  }
  return `..${path}?${query}`;
}

export async function call<N extends Name>(
  name: N,
  input: Operations[N]["input"],
): Promise<Operations[N]["output"]> {
  const answer = await fetch(url(name, input), {
    method: routes[name][0],
    headers: { "Content-Type": "application/json" },
    body: "body" in input ? JSON.stringify(input.body) : null,
    signal: AbortSignal.timeout(name === "getSession" ? 8_000 : 60_000),
  }).catch(() => {
    throw new Error("Cannot reach the broker.");
  });
  const body = answer.headers.get("Content-Type")?.includes("json")
    ? await answer.json()
    : undefined;
  if (!answer.ok) throw new Refusal(body ?? { status: answer.status, detail: answer.statusText });
  return body;
}

/** For parts of a page that some users don't have permission to see. */
export async function ifAllowed<T>(answer: Promise<T>): Promise<T | undefined> {
  try {
    return await answer;
  } catch (error) {
    if (error instanceof Refusal && error.status === 403) return undefined;
    throw error;
  }
}

export const noSeries: Series = { step_seconds: 0, last_seconds: 0, values: [] };

/** Loads the history of metrics, which are named without the pulsemq_ prefix. */
export async function past(names: string[], seconds: number, node?: number): Promise<Series[]> {
  if (names.length === 0) return [];
  const series = names.map((name) => `pulsemq_${name}`);
  return (await ifAllowed(call("getHistory", { series, seconds, node })))?.series ?? [];
}
