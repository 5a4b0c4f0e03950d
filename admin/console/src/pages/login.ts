import { html, type TemplateResult } from "lit-html";
import { call } from "../api";
import { fieldsOf } from "../dialog";
import { headline } from "../parts";
import { refresh } from "../state";
import { reason } from "../words";

let refusal = "";

async function logIn(event: Event): Promise<void> {
  const fields = fieldsOf(event);
  const [user, secret] = [fields("user"), fields("secret")];
  const body = user ? { user, secret } : { token: secret };
  refusal = await call("logIn", { body }).then(() => "", reason);
  refresh();
}

export function loginView(): TemplateResult {
  return html`<form class="login" @submit=${logIn}>
    ${headline("This broker wants a login.", "You see and do what your rights allow.")}
    <label class="field">User
      <input name="user" autocomplete="username" placeholder="empty for a token"></label>
    <label class="field">Secret or token
      <input name="secret" type="password" autocomplete="current-password" required></label>
    <button class="primary">Log in</button>
    <p class="act" role="alert">${refusal}</p>
  </form>`;
}
