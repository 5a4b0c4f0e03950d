// The console's only dialog. Actions that delete or move data show their dry run here first.
import { html, nothing, render, type TemplateResult } from "lit-html";
import { outcomeUnknown } from "./api";
import { loading } from "./parts";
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

/** The label of a submit button. A destructive button is red. */
export type Button = string | { destructive: string };

export interface Step {
  title: string;
  body: unknown;
  /** The button and its action. The dialog then closes, unless the action shows another step. */
  submit?: [button: Button, run: (fields: Fields) => Promise<unknown>];
}

let shown: Step | undefined;
let shownOn = "";

/** Closes a dialog that belongs to another page, for example after the browser's Back button. */
export function closeIfLeft(): void {
  if (shownOn !== location.hash) close();
}

function failure(error: unknown): string {
  if (!outcomeUnknown(error)) return reason(error);
  return `${reason(error).replace(/\.$/, "")}. The request may still have taken effect.`;
}

export function show(step: Step): void {
  const [given = ""] = step.submit ?? [];
  const [label, kind] = typeof given === "string" ? [given, ""] : [given.destructive, "danger"];
  // Two buttons that both say "Cancel" would be ambiguous.
  const dismiss = step.submit && !label.startsWith("Cancel") ? "Cancel" : "Close";
  const draw = (busy: boolean, problem = ""): void => {
    const button = html`<button class="primary ${kind}" ?disabled=${busy}>${label}</button>`;
    const form = html`<form @submit=${submit}>
      <h2 id="dialog-title">${step.title}</h2>
      ${step.body}
      <p class="act" role="alert">${problem}</p>
      <div class="row">
${busy ? loading("Working…") : nothing}
        <button type="button" @click=${close}>${dismiss}</button>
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
      draw(false, failure(error));
    }
  };
  close();
  [shown, shownOn, state.outcome] = [step, location.hash, undefined];
  draw(false);
  dialog.showModal();
}

export function close(): void {
  shown = undefined;
  dialog.close();
  render(nothing, dialog);
}

/**
 * Runs a change as a dry run, shows the result, and offers to run it for real. If a form has asked for the
 * preview, an error is left to that form, so that the user can correct the input.
 */
export async function preview<T>(
  title: string,
  button: Button,
  change: (execute: boolean) => Promise<T>,
  describe: (dryRun: T) => unknown,
  done?: (result: T) => void,
): Promise<void> {
  const fromForm = dialog.open;
  if (!fromForm) show({ title, body: loading("Checking what would change…") });
  const waiting = shown;
  let next: Step;
  try {
    const body = describe(await change(false));
    next = { title, body, submit: [button, () => change(true).then(done)] };
  } catch (error) {
    if (fromForm) throw new Error(reason(error)); // a dry run has no effect, even without a response
    next = { title, body: html`<p class="act" role="alert">${reason(error)}</p>` };
  }
  if (shown === waiting && dialog.open) show(next);
}
