/** Detects Node's stream adapters, which ask for a message before the previous one is processed. */

/** Warns if a stream adapter has called the async iterator that calls this function. */
export function warnOfReadAhead(advice: string): void {
  const caller = new Error().stack?.split('\n')[3];
  if (caller?.includes('node:internal/streams/from'))
    process.emitWarning(
      `a stream reads ahead, so messages are acked or committed before they are processed; ${advice}`,
      { code: 'PULSEMQ_READ_AHEAD' },
    );
}
