/** Decides when waiting can't help: "Rejected credentials" in docs/protocol/behaviour.md. */

import { PulseError } from '../errors.js';
import type { ConnectOptions } from '../options.js';

/** For this many milliseconds, an operator can undo a change that invalidated the credentials. */
const graceMs = 30_000;

/** A token function or a getter for the password may return another value next time. */
function areFixed({ credentials, token }: ConnectOptions): boolean {
  if (!credentials) return typeof token === 'string';
  return Object.getOwnPropertyDescriptor(credentials, 'secret')?.value !== undefined;
}

/** Tracks how long the brokers have called a client's credentials invalid. */
export class Rejections {
  private since: number | undefined;
  private readonly fixed: boolean;

  constructor(options: ConnectOptions) {
    this.fixed = areFixed(options);
  }

  accepted(): void {
    this.since = undefined;
  }

  /** Notes an UNAUTHENTICATED error. Returns it, or a permanent one after the grace period. */
  rejected(error: PulseError): PulseError {
    if (!this.fixed || !error.details?.credentialsInvalid) {
      this.since = undefined;
      return error;
    }
    this.since ??= performance.now();
    if (performance.now() - this.since < graceMs) return error;
    const reason = error.message.replace('UNAUTHENTICATED: ', '');
    const text = `${reason}; the broker has rejected it for ${graceMs / 1000} seconds`;
    const { details } = error;
    return Object.assign(new PulseError(error.code, text), { details, permanent: true });
  }
}
