/** A promise that reports whether the application handles its rejection. */

import { ignore } from '../waiting.js';

/** `await`, `catch` and `Promise.all` all call the `then` of a subclass. */
export class Watched<T> extends Promise<T> {
  /** Plain promises are much cheaper to create. */
  static override readonly [Symbol.species] = Promise;

  #onCatch: () => void = ignore;

  /** Follows a promise. `onError` takes care of a rejection that the application ignores. */
  static follow<T>(
    promise: Promise<T>,
    onError: (error: unknown) => void,
    onCatch: () => void,
  ): Promise<T> {
    const watched = new Watched<T>((resolve, reject) => {
      promise.then(resolve, (error: unknown) => {
        onError(error);
        watched.#markHandled();
        reject(error as Error);
      });
    });
    watched.#onCatch = onCatch;
    return watched;
  }

  #markHandled(): void {
    void super.then(undefined, ignore);
  }

  override then<A = T, B = never>(
    onValue?: ((value: T) => A | PromiseLike<A>) | null,
    onError?: ((reason: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    if (onError) {
      this.#onCatch();
      return super.then(onValue, onError);
    }
    // The rejection passes to the next promise of the chain.
    const next = new Watched<A>(
      (resolve, reject) => void super.then(onValue).then(resolve, reject),
    );
    next.#onCatch = this.#onCatch;
    return next;
  }
}
