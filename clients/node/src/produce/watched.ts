/** A promise that reports whether the application handles its rejection. */

import { ignore } from '../waiting.js';

/** `forwarded` means that another promise gets the rejection. That one may already have settled. */
type OnCatch = (forwarded: boolean) => void;

/** Recognizes the `reject` function that `await` and `Promise.race` pass to `then`. */
const isBuiltIn = (callback: (reason: unknown) => unknown): boolean =>
  !callback.name && String(callback).endsWith('{ [native code] }');

/** `await`, `catch` and `Promise.all` all call the `then` of a subclass. */
export class Watched<T> extends Promise<T> {
  #onCatch: OnCatch = ignore;

  /** Follows a promise. The caller takes care of a rejection that the application ignores. */
  static follow<T>(promise: Promise<T>, onCatch: OnCatch): Promise<T> {
    const watched = new Watched<T>((resolve, reject) => void promise.then(resolve, reject));
    watched.catch(ignore);
    watched.#onCatch = onCatch;
    return watched;
  }

  override then<A = T, B = never>(
    onValue?: ((value: T) => A | PromiseLike<A>) | null,
    onError?: ((reason: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    const next = super.then(onValue, onError);
    if (onError) this.#onCatch(isBuiltIn(onError));
    else if (next instanceof Watched) next.#onCatch = this.#onCatch;
    return next;
  }
}
