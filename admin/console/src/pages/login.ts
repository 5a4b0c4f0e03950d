import { html, type TemplateResult } from "lit-html";
import { call } from "../api";
import { fieldsOf } from "../dialog";
import { heading } from "../parts";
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

export function loginView(): TemplateResult {
  return html`<form class="login" @submit=${logIn}>
    ${heading("Sign in", ["This broker requires authentication."])}
    <label class="field">User name
      <input name="user" autocomplete="username" placeholder="Leave empty to use a token"></label>
    <label class="field">Password or token
      <input name="secret" type="password" autocomplete="current-password" required></label>
    <button class="primary" ?disabled=${busy}>Sign in</button>
    <p class="act" role="alert">${refusal}</p>
  </form>`;
}
