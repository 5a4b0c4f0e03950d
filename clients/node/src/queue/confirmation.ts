/** The broker's pending response to a job's outcome. */

import type { PulseError } from '../errors.js';
import type { Done, Settler } from './settler.js';

/**
 * Creates its promise only if the application awaits it. Until then, the broker may defer an ack,
 * and a failure goes to `onError`.
 */
export class Confirmation implements Promise<void> {
  readonly #settler: Settler;
  #result: { error: PulseError | undefined } | undefined;
  #awaited: PromiseWithResolvers<void> | undefined;

  constructor(settler: Settler) {
    this.#settler = settler;
  }

  readonly done: Done = (error) => {
    this.#result = { error };
    if (!error) this.#awaited?.resolve();
    else if (this.#awaited) this.#awaited.reject(error);
    else this.#settler.cluster.settings.onError(error);
  };

  get #promise(): Promise<void> {
    const error = this.#result?.error;
    if (this.#result) return error ? Promise.reject(error) : Promise.resolve();
    this.#settler.hurry();
    return (this.#awaited ??= Promise.withResolvers()).promise;
  }

  then<A = void, B = never>(
    onValue?: (() => A | PromiseLike<A>) | null,
    onError?: ((reason: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    return this.#promise.then(onValue, onError);
  }

  catch<B = never>(
    onError?: ((reason: unknown) => B | PromiseLike<B>) | null,
  ): Promise<B | undefined> {
    return this.then(() => undefined, onError);
  }

  finally(onEnd?: (() => void) | null): Promise<void> {
    return this.#promise.finally(onEnd);
  }

  declare readonly [Symbol.toStringTag]: string;
}
