// Users, roles and rights. Only who has the right secure sees others, and buttons.
import { html, nothing, type TemplateResult } from "lit-html";
import { call } from "../api";
import { field, preview, select, show } from "../dialog";
import { action, code, headline, link, searchBox, table } from "../parts";
import type { Access, Principal, PrincipalChange, Secret } from "../schema";
import { cached, href, type Page, type Route } from "../state";
import { counted } from "../words";

function tellSecret(user: string, { secret }: Secret): void {
  show({
    title: `The secret of ${user}`,
    body: html`<pre class="notice">${secret}</pre><p>Copy it now: it cannot be shown again.</p>`,
  });
}

function createUser(): void {
  show({
    title: "Create a user",
    body: field("Name", "name"),
    submit: [
      "Create",
      async (fields) => {
        const name = fields("name");
        tellSecret(name, await call("createUser", { body: { name } }));
        location.hash = href(["access", `user:${name}`]);
      },
    ],
  });
}

function createRole(): void {
  show({
    title: "Create a role",
    body: field("Name", "name"),
    submit: [
      "Create",
      async (fields) => {
        const role = await call("createRole", { body: { name: fields("name") } });
        location.hash = href(["access", role.name]);
      },
    ],
  });
}

function rotate(user: string): void {
  const kept: Record<string, number> = { "in a day": 86_400, "in an hour": 3600, "at once": 0 };
  show({
    title: `A new secret for ${user}`,
    body: select("The present one ends, with its connections", "ends", Object.keys(kept)),
    submit: [
      "Make it",
      async (fields) => {
        const body = { keep_old_seconds: kept[fields("ends")], execute: true };
        tellSecret(user, await call("rotateSecret", { user, body }));
      },
    ],
  });
}

const rights = Object.entries({
  topic: ["produce", "consume", "see", "manage"],
  group: ["join", "see", "manage"],
  cluster: ["operate", "manage", "secure"],
}).flatMap(([on, all]) => all.map((right) => `${right} on ${on}`));

function grant(access: Access, principal = ""): void {
  const roles = access.principals.map((p) => p.name).filter((name) => name.startsWith("role:"));
  show({
    title: "Grant a right or a role",
    body: [
      field("To whom", "principal", "user:NAME, cert:NAME, token:NAME, group:NAME", principal),
      select("What", "what", [...rights, ...roles]),
      field("Name of the topic or group", "name", "orders, or orders.* for all that begin so"),
    ],
    submit: [
      "Grant",
      (fields) => {
        const [principal, what, name] = [fields("principal"), fields("what"), fields("name")];
        if (!principal) throw new Error("Say to whom.");
        if (name && roles.includes(what)) throw new Error("A role is given whole, not on a name.");
        return call("alterPrincipal", {
          principal,
          body: { grant: [name ? `${what}:${name}` : what] },
        });
      },
    ],
  });
}

/** A button that says what follows, and asks. */
function change(verb: string, principal: string, follows: string, body: PrincipalChange): unknown {
  return action(verb, () =>
    show({
      title: principal,
      body: html`<p>${follows}</p>`,
      submit: [verb, () => call("alterPrincipal", { principal, body })],
    }),
  );
}

function held(p: Principal): string[] {
  return [...(p.roles ?? []), ...(p.grants ?? []).map((g) => g.text)];
}

function remove(principal: string): void {
  preview(
    `Delete ${principal}`,
    "Delete it",
    (execute) => call("deletePrincipal", { principal, execute }),
    (found) =>
      html`<p>It would be gone for good, with ${counted(held(found.principal).length, "grant")}.</p>`,
    () => location.assign("#/access"),
  );
}

function principalView(access: Access, p: Principal): TemplateResult {
  const { name } = p;
  const toggle = p.disabled
    ? change("Enable", name, "It could log in again.", { disabled: false })
    : change("Disable", name, "Its logins would be ended and refused.", { disabled: true });
  const has = `${counted(p.roles?.length ?? 0, "role")} and ${counted(p.grants?.length ?? 0, "right")}`;
  const revoke = (text: string): unknown =>
    change("Revoke", name, `It would lose ${text}.`, { revoke: [text] });
  return html`${headline(p.disabled ? `${name} is disabled.` : `${name} has ${has}.`)}
    <div class="row">
      ${action("Grant", () => grant(access, name), "primary")}
      ${name.startsWith("user:") ? action("New secret", () => rotate(name.slice(5))) : nothing}
      ${/^(user|cert|token):/.test(name) ? toggle : nothing}
      ${action("Delete", () => remove(name))}
    </div>
    ${table(held(p), (text) => text, "It may do nothing yet.", [
      ["Role or right", code, "prose"],
      ["(Revoke)", revoke, "number"],
    ])}`;
}

export function accessPage(route: Route): Page {
  let match = "";
  const search = searchBox("Part of a user, role or topic", (text) => {
    match = text;
  });
  const load = cached(10, () => call("getAccess", {}));
  return async () => {
    const access = await load();
    const { caller, complete, principals } = access;
    if (caller === "anonymous") {
      return () =>
        headline(
          "This broker asks for no login.",
          "Whoever reaches it may do everything. See pulsectl user create --help.",
        );
    }
    const one = complete && principals.find((p) => p.name === route.name);
    if (one) return () => principalView(access, one);
    const rows = principals.filter((p) => [p.name, ...held(p)].join(" ").includes(match));
    const actions = [
      action("Grant", () => grant(access)),
      action("Create a role", createRole),
      action("Create a user", createUser, "primary"),
    ];
    const who = (p: Principal): unknown =>
      complete ? link("access", p.name, p.disabled ? "disabled" : "") : p.name;
    const note = complete ? "" : "Others are shown with the right secure.";
    return () => html`${headline(`You are ${caller}.`, note)}
      <div class="row">${search} ${complete ? actions : nothing}</div>
      ${table(rows, (p) => p.name, "Nobody matches.", [
        ["Who", who],
        ["Roles", (p) => p.roles?.join(", "), "prose"],
        ["Rights", (p) => p.grants?.map((g) => html`<div>${code(g.text)}</div>`), "prose"],
      ])}`;
  };
}
