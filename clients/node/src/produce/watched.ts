/** A promise that reports when the application receives its rejection. */

import { ignore } from '../waiting.js';

/**
 * Stands in for another promise, which it creates only if the application wants the result. `await`,
 * `catch` and `Promise.all` all call the `then` of a subclass.
 */
export class Watched<T> extends Promise<T> {
  static override readonly [Symbol.species] = Promise;

  readonly #start: () => Promise<T>;
  readonly #onCaught: (error: unknown) => void;
  #promise: Promise<T> | undefined;

  constructor(start: () => Promise<T>, onCaught: (error: unknown) => void) {
    super(ignore);
    this.#start = start;
    this.#onCaught = onCaught;
  }

  override then<A = T, B = never>(
    onValue?: ((value: T) => A | PromiseLike<A>) | null,
    onError?: ((reason: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    this.#promise ??= this.#start();
    if (!onError) {
      // The rejection passes to the next promise of the chain.
      const next = this.#promise.then(onValue);
      return new Watched(() => next, this.#onCaught);
    }
    return this.#promise.then(onValue, (error: unknown) => {
      this.#onCaught(error);
      return onError(error);
    });
  }
}
