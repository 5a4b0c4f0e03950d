/** How long a client's connections may be silent: "Defaults" in docs/protocol/behaviour.md. */

const usual = 3000;
const shortest = 1000; // packet loss must not look like a dead connection
const intervalsPerDeadline = 10; // three attempts of three silent intervals each, and one to spare

export class Keepalive {
  interval: number;

  /** An interval that the application has chosen never changes. 0 means that it chose none. */
  constructor(private readonly chosen: number) {
    this.interval = chosen || usual;
  }

  /** How often a connection checks for silence and for requests that have timed out. */
  get tick(): number {
    return Math.min(this.interval, shortest) / 4;
  }

  /** Shortens the interval, so that a dead connection is replaced well within a timeout. */
  fitInto(timeout: number): void {
    if (this.chosen) return;
    this.interval = Math.min(this.interval, Math.max(timeout / intervalsPerDeadline, shortest));
  }
}
