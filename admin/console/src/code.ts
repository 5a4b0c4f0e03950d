// Inline code and commands that can be copied. Everything is rendered as text, never as HTML.
import { html, type TemplateResult } from "lit-html";
import { visible } from "./words";

export function code(text: unknown): TemplateResult {
  return html`<code>${visible(text)}</code>`;
}

export function preformatted(text: string): TemplateResult {
  return html`<pre>${visible(text)}</pre>`;
}

/** Browsers offer the clipboard only on HTTPS and localhost, so elsewhere there is no button. */
export function copyable(text: string): TemplateResult {
  const copy = async (event: Event): Promise<void> => {
    const button = event.currentTarget as HTMLElement;
    button.textContent = await navigator.clipboard.writeText(text).then(
      () => "Copied",
      () => "Copy failed",
    );
    setTimeout(() => {
      button.textContent = "Copy";
    }, 2000);
  };
  return html`<span class="copyable">${code(text)}<button type="button" class="plain"
    ?hidden=${!navigator.clipboard} @click=${copy}>Copy</button></span>`;
}

/** Renders text from the broker, which puts code and commands between backticks. */
export function withCode(text: string): unknown[] {
  return text.split(/`([^`]+)`/).map((part, i) => {
    if (i % 2 === 0) return visible(part);
    return /^(pulsectl|pulsemq) /.test(part) ? copyable(part) : code(part);
  });
}
