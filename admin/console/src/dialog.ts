// The one dialog. What destroys or moves shows its dry run here before it is done.
import { html, nothing, render, type TemplateResult } from "lit-html";
import { refresh, state } from "./state";
import { reason } from "./words";

const dialog = document.querySelector("dialog") as HTMLDialogElement;

/** The text of a form's field. */
export type Fields = (name: string) => string;

export function fieldsOf(event: Event): Fields {
  event.preventDefault();
  const data = new FormData(event.currentTarget as HTMLFormElement);
  return (name) => String(data.get(name) ?? "");
}

export function field(label: string, name: string, hint = "", value = ""): TemplateResult {
  return html`<label class="field">${label}
    <input name=${name} placeholder=${hint} value=${value} autocomplete="off"></label>`;
}

export function select(label: string, name: string, options: (string | number)[]): TemplateResult {
  return html`<label class="field">${label}
    <select name=${name}>${options.map((o) => html`<option>${o}</option>`)}</select></label>`;
}

export interface Step {
  title: string;
  body: unknown;
  /** The button's label and what it does. The dialog closes, unless that has shown another step. */
  submit?: [label: string, run: (fields: Fields) => Promise<unknown>];
}

let shown: Step | undefined;

export function show(step: Step): void {
  const draw = (busy: boolean, problem = ""): void => {
    const button = html`<button class="primary" ?disabled=${busy}>${step.submit?.[0]}</button>`;
    const form = html`<form @submit=${submit}>
      <h2 id="dialog-title">${step.title}</h2>
      ${step.body}
      <p class="act" role="alert">${problem}</p>
      <div class="row">
        <button type="button" @click=${close}>${step.submit ? "Cancel" : "Close"}</button>
        ${step.submit ? button : nothing}
      </div></form>`;
    if (shown === step) render(form, dialog);
  };
  const submit = async (event: Event): Promise<void> => {
    const fields = fieldsOf(event);
    draw(true);
    try {
      await step.submit?.[1](fields);
      if (shown === step) close();
      state.changes++;
      refresh();
    } catch (error) {
      draw(false, reason(error));
    }
  };
  close();
  shown = step;
  draw(false);
  dialog.showModal();
}

export function close(): void {
  shown = undefined;
  dialog.close();
  render(nothing, dialog);
}

/** Makes a change as a dry run, shows what that says, and offers to make it for real. */
export async function preview<T>(
  title: string,
  verb: string,
  change: (execute: boolean) => Promise<T>,
  describe: (dryRun: T) => unknown,
  done?: (result: T) => void,
): Promise<void> {
  try {
    const body = describe(await change(false));
    show({ title, body, submit: [verb, () => change(true).then(done)] });
  } catch (error) {
    show({ title, body: html`<p class="act" role="alert">${reason(error)}</p>` });
  }
}
