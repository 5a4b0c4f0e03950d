import { html, nothing, type TemplateResult } from "lit-html";
import { call } from "../api";
import { fieldsOf } from "../dialog";
import { heading } from "../parts";
import { finishSignOn, signOnEnabled, startSignOn } from "../sign-on";
import { redraw, refresh, state } from "../state";
import { reason } from "../words";

let refusal = "";
let busy = false;

async function logIn(event: Event): Promise<void> {
  const fields = fieldsOf(event);
  const [user, secret] = [fields("user"), fields("secret")];
  const body = user ? { user, secret } : { token: secret };
  [busy, refusal] = [true, ""];
  redraw();
  refusal = await call("logIn", { body }).then(() => "", reason);
  busy = false;
  state.changes++;
  refresh();
}

async function signOn(): Promise<void> {
  [busy, refusal] = [true, ""];
  redraw();
  refusal = await startSignOn().then(() => "", reason);
  busy = false;
  redraw();
}

/** Completes single sign-on if the identity provider has just sent the browser back. */
export async function resumeSignOn(): Promise<void> {
  refusal = await finishSignOn().then(() => "", reason);
}

export function loginView(): TemplateResult {
  const sso = signOnEnabled();
  const ssoChoice = html`<p><button type="button" class="primary" ?disabled=${busy}
      @click=${signOn}>Sign in with SSO</button></p>
    <p class="quiet">Or use a password or a token:</p>`;
  return html`<form class="login" @submit=${logIn}>
    ${heading("Sign in", ["This broker requires authentication."])}
    ${sso ? ssoChoice : nothing}
    <label class="field">User name
      <input name="user" autocomplete="username" placeholder="Leave empty to use a token"></label>
    <label class="field">Password or token
      <input name="secret" type="password" autocomplete="current-password" required></label>
    <button class=${sso ? "" : "primary"} ?disabled=${busy}>Sign in</button>
    <p class="act" role="alert">${refusal}</p>
  </form>`;
}
