// Everything that a page has loaded belongs to one user. When the user changes, the page is reloaded,
// so no view or cache has to remember to forget its data.
import { call, Refusal } from "./api";
import type { Session } from "./schema";
import { redraw, refresh, state } from "./state";

/** Set until the broker has ended the session. It applies to all tabs, and outlasts them. */
const storageKey = "signing-out";

export function signingOut(): boolean {
  return localStorage.getItem(storageKey) !== null;
}

export function signOut(): void {
  localStorage.setItem(storageKey, "");
  redraw();
  refresh();
}

/** Never resolves, because nothing may happen between now and the reload. */
function reload(): Promise<never> {
  document.body.hidden = true;
  location.reload();
  return new Promise(() => {});
}

export async function loadSession(): Promise<Session> {
  if (signingOut()) {
    await call("logOut", {});
    localStorage.removeItem(storageKey);
    return reload();
  }
  const session = await call("getSession", {}).catch((error) => {
    if (state.session && error instanceof Refusal && error.status === 401) return reload();
    throw error;
  });
  return state.session && state.session.user !== session.user ? reload() : session;
}
