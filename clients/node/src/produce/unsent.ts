/** Warns if the process exits with messages that have no result yet. */

let unsent = 0;
let watching = false;

/** Adjusts the number of unacknowledged messages in all producers. */
export function countUnsent(change: number): void {
  unsent += change;
  if (watching) return;
  watching = true;
  // process.emitWarning is asynchronous, so it would print nothing at exit.
  process.once('exit', () => {
    if (unsent)
      console.error(
        `pulsemq: exiting with ${unsent} unacknowledged messages, which may be lost; await client.close() first`,
      );
  });
}
