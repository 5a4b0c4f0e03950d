// Calls to the HTTP API, with the types generated in schema.ts.
import { type Operations, type Problem, routes, type Series } from "./schema";

export class Refusal extends Error {
  readonly status: number;
  readonly code?: string;

  constructor(problem: Problem) {
    const faults = (problem.errors ?? []).filter((fault) => fault.message !== problem.detail);
    // A location such as body.messages[0].priority ends with the name of its field.
    const texts = faults.map((f) => `${f.location.split(".").at(-1)}: ${f.message}`);
    super((problem.detail === "validation failed" ? texts : [problem.detail, ...texts]).join("; "));
    this.status = problem.status;
    this.code = problem.code;
  }
}

export class NoResponse extends Error {
  constructor() {
    super("Cannot reach the broker.");
  }
}

/** Whether a request that failed with an error may still have taken effect. */
export function outcomeUnknown(error: unknown): boolean {
  return (
    error instanceof NoResponse ||
    (error instanceof Refusal && [502, 503, 504].includes(error.status))
  );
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
  const lost = (): never => {
    throw new NoResponse();
  };
  const answer = await fetch(url(name, input), {
    method: routes[name][0],
    headers: { "Content-Type": "application/json" },
    body: "body" in input ? JSON.stringify(input.body) : null,
    signal: AbortSignal.timeout(name === "getSession" ? 8_000 : 60_000),
  }).catch(lost);
  const body = answer.headers.get("Content-Type")?.includes("json")
    ? await answer.json().catch(lost)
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
