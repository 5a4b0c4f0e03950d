// Charts are SVG in templates. Lengths are attributes: the page's policy allows no style attribute.
import { html, nothing, svg, type TemplateResult } from "lit-html";
import { noSeries } from "./api";
import type { Series } from "./schema";
import { redraw, refresh, state } from "./state";
import { clock, count, seconds } from "./words";

/** A label at a height, 0 being the top and 100 the bottom. */
type Tick = [number, string];

/** Where the pointer is: on which chart, and from 0 at its left to 1. */
let pointer: { chart: string; at: number } | undefined;

/** How many seconds ago a series had its value number i. */
function age(s: Series, i: number): number {
  return Math.max(0, (s.values.length - 2 - i) * s.step_seconds + s.last_seconds);
}

/** The seconds that series cover. A chart shows no time of which nothing is known. */
function covered(all: Series[]): number {
  return Math.max(0, ...all.map((s) => age(s, 0)));
}

/** The next round number above all values. */
function ceiling(all: Series[]): number {
  const most = Math.max(1, ...all.flatMap((s) => s.values));
  const unit = 10 ** Math.floor(Math.log10(most));
  return unit * ([1, 1.2, 1.6, 2, 3, 4, 6, 8].find((n) => n * unit >= most) ?? 10);
}

function valueAt(s: Series, ago: number): number {
  return s.values[s.values.findIndex((_, i) => age(s, i) <= ago)] ?? 0;
}

/** Draws into a square of 100: value 0 is at the height zero, and each unit scale below it. */
function curve(s: Series, span: number, zero: number, scale: number, tone: string): unknown {
  if (s.values.length < 2) return nothing;
  const x = (i: number): string => (100 - (age(s, i) * 100) / span).toFixed(2);
  const points = s.values.map((v, i) => `${x(i)},${(zero + v * scale).toFixed(2)}`).join(" ");
  return svg`<g class=${tone}>
    <polygon class="area" points="${x(0)},${zero} ${points} 100,${zero}" />
    <polyline class="curve" points=${points} /></g>`;
}

function mirrored(all: Series[], scale: number): unknown {
  const [up = noSeries, down = noSeries] = all;
  return [curve(down, covered(all), 50, scale, "out"), curve(up, covered(all), 50, -scale, "in")];
}

interface Frame {
  name: string;
  height: number;
  span: number;
  ticks: Tick[];
  drawing: unknown;
  /** The values of some seconds ago, in words. */
  reading: (ago: number) => string;
}

function frame({ name, height, span, ticks, drawing, reading }: Frame): TemplateResult {
  if (span === 0) return html`<p class="quiet">No data yet.</p>`;
  const now = Date.parse(state.overview?.time ?? "") || Date.now();
  const time = (at: number): string => clock(now - (1 - at) * span * 1000);
  const point = (event: PointerEvent): void => {
    const box = (event.currentTarget as Element).getBoundingClientRect();
    const at = (event.clientX - box.left) / box.width;
    pointer = event.type === "pointermove" && at >= 0 ? { chart: name, at } : undefined;
    redraw();
  };
  const crosshair = (at: number): unknown => svg`
    <line class="axis" x1="${at * 100}%" x2="${at * 100}%" y2="100%" />
    <text class="reading" x="${at * 100}%" y="-7" text-anchor=${at > 0.5 ? "end" : "start"}>
      ${time(at)} · ${reading((1 - at) * span)}</text>`;
  return html`<svg class="chart" height=${height} role="img"
      aria-label="${name}. Now: ${reading(0)}. ${seconds(span)} ago: ${reading(span)}."
      @pointermove=${point} @pointerleave=${point}>
    ${ticks.map(
      ([y, label]) => svg`<line x2="100%" y1="${y}%" y2="${y}%" />
        <text x="-10" y="${y}%" dy="4" text-anchor="end">${label}</text>`,
    )}
    <svg viewBox="0 0 100 100" preserveAspectRatio="none" overflow="visible">${drawing}</svg>
    <text y="100%" dy="18">${seconds(span)} ago</text>
    <text class="middle" x="50%" y="100%" dy="18" text-anchor="middle">${time(0.5)}</text>
    <text x="100%" y="100%" dy="18" text-anchor="end">now</text>
    ${pointer?.chart === name ? crosshair(pointer.at) : nothing}
  </svg>`;
}

/** The line below the header. */
export function pulseLine(all: Series[]): TemplateResult {
  return html`<svg viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true">
    ${mirrored(all, 34 / Math.max(1, ...all.flatMap((s) => s.values)))}</svg>`;
}

/** Draws incoming messages above the axis and outgoing messages below it, on one scale. */
export function pulseChart(all: Series[]): TemplateResult {
  const top = ceiling(all);
  return frame({
    name: "Messages per second",
    height: 180,
    span: covered(all),
    ticks: [
      [0, `${count(top)} in/s`],
      [25, ""],
      [50, "0"],
      [75, ""],
      [100, `${count(top)} out/s`],
    ],
    drawing: mirrored(all, 50 / top),
    reading: (ago) =>
      all.map((s, i) => `${count(valueAt(s, ago))} ${i ? "out" : "in"}/s`).join(", "),
  });
}

export function lineChart(
  name: string,
  s: Series | undefined,
  say: (n: number) => string,
): TemplateResult {
  const series = s ?? noSeries;
  const [top, span] = [ceiling([series]), covered([series])];
  return frame({
    name,
    height: 130,
    span,
    ticks: [
      [0, say(top)],
      [50, say(top / 2)],
      [100, "0"],
    ],
    drawing: curve(series, span, 100, -100 / top, "out"),
    reading: (ago) => say(valueAt(series, ago)),
  });
}

const heatColumnsMax = 150;

/** Requests by time and duration. Buckets count all up to their bound, as Prometheus's do. */
export function heatMap(
  name: string,
  buckets: Series[],
  bounds: number[],
  unit = "requests",
): TemplateResult {
  const points = buckets[0]?.values.length ?? 0;
  const width = Math.ceil(points / heatColumnsMax);
  const upTo = (row: number, from: number): number => {
    const values = buckets[row]?.values.slice(from, from + width) ?? [];
    return values.reduce((mean, v) => mean + v / values.length, 0);
  };
  const cells = [];
  for (let from = 0; from < points; from += width) {
    for (let row = 0; row < bounds.length; row++) {
      const rate = upTo(row, from) - upTo(row - 1, from);
      if (rate > 0) cells.push({ from, row, rate });
    }
  }
  const most = Math.max(...cells.map((cell) => cell.rate));
  const rows = Math.max(10, ...cells.map((cell) => cell.row + 1));
  const top = (row: number): number => 100 - ((row + 1) * 100) / rows;
  return frame({
    name,
    height: 220,
    span: covered(buckets),
    ticks: bounds
      .slice(0, rows)
      .flatMap((b, row): Tick[] => (row % 3 ? [] : [[top(row), seconds(b)]])),
    drawing: cells.map(
      ({ from, row, rate }) => svg`<rect class="in" shape-rendering="crispEdges"
        x=${(from * 100) / points} width=${(Math.min(width, points - from) * 100) / points}
        y=${top(row)} height=${100 / rows} opacity=${0.06 + 0.94 * (rate / most) ** 0.7} />`,
    ),
    reading: (ago) => {
      const rates = buckets.map((s) => valueAt(s, ago));
      const all = rates.at(-1) ?? 0;
      const bound = bounds[rates.findIndex((rate) => rate >= all * 0.99)] ?? Infinity;
      const within = all > 0 && bound < Infinity ? `, p99 under ${seconds(bound)}` : "";
      return `${count(all)} ${unit}/s${within}`;
    },
  });
}

export function spark(s: Series | undefined, tone: string, least = 1): TemplateResult {
  const series = s ?? noSeries;
  const scale = -100 / Math.max(least, ...series.values);
  return html`<svg class="spark" viewBox="0 0 100 100" preserveAspectRatio="none"
    aria-hidden="true">${curve(series, covered([series]), 100, scale, tone)}</svg>`;
}

export function bar(share: number, tone: string): TemplateResult {
  return html`<svg class="bar ${tone}" aria-hidden="true">
    <rect class="track" width="100%" height="100%" rx="2" />
    <rect width="${Math.min(1, share || 0) * 100}%" height="100%" rx="2" /></svg>`;
}

/** Chooses how far charts look back, up to what is kept of their series. */
export function spanChoice(most = 86_400): TemplateResult {
  const spans: [number, string][] = [
    [600, "10 min"],
    [3600, "1 h"],
    [86_400, "24 h"],
  ];
  const button = ([span, label]: [number, string]): TemplateResult => {
    const choose = (): void => {
      state.span = span;
      refresh();
    };
    return html`<button class="plain" aria-pressed=${Math.min(state.span, most) === span}
      @click=${choose}>${label}</button>`;
  };
  return html`${spans.filter(([span]) => span <= most).map(button)}`;
}
