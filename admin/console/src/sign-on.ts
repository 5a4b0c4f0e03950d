// Single sign-on. The identity provider sends the browser back to this page with a code, which the
// broker exchanges for tokens. The tokens never reach the browser.
import { call } from "./api";
import { redraw } from "./state";

/** The sign-in that this browser tab has started. */
interface Attempt {
  verifier: string;
  state: string;
  /** The page to return to. */
  hash: string;
}

const storageKey = "sign-on";
const redirect_uri = new URL(".", location.href).href;

let enabled: boolean | undefined;

/** Whether to offer single sign-on. The first call asks the broker, and redraws if it is on. */
export function signOnEnabled(): boolean {
  if (enabled === undefined) {
    enabled = false;
    call("getSignOn", {}).then(
      (answer) => {
        enabled = answer.enabled;
        redraw();
      },
      () => {
        enabled = undefined;
      },
    );
  }
  return enabled;
}

export async function startSignOn(): Promise<void> {
  const { url, verifier, state } = await call("startSignOn", { body: { redirect_uri } });
  const attempt: Attempt = { verifier, state, hash: location.hash };
  sessionStorage.setItem(storageKey, JSON.stringify(attempt));
  location.assign(url);
}

/** Does nothing unless the URL has a response from the identity provider. */
export async function finishSignOn(): Promise<void> {
  const response = new URLSearchParams(location.search);
  const [code, error] = [response.get("code"), response.get("error")];
  if (!code && !error) return;
  const attempt: Attempt | null = JSON.parse(sessionStorage.getItem(storageKey) ?? "null");
  sessionStorage.removeItem(storageKey);
  history.replaceState(null, "", redirect_uri + (attempt?.hash ?? ""));
  if (attempt?.state !== response.get("state")) {
    throw new Error("This sign-in was not started in this browser tab. Try again.");
  }
  if (!code) {
    const description = response.get("error_description");
    throw new Error(`The identity provider refused the sign-in: ${description ?? error}`);
  }
  const { verifier, state } = attempt;
  await call("finishSignOn", { body: { redirect_uri, verifier, state, code } });
}
