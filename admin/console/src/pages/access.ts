// Users, roles and permissions. Viewing and changing other users requires the secure permission.

import { html, nothing, type TemplateResult } from "lit-html";
import { call, ifAllowed } from "../api";
import { code, copyable } from "../code";
import { type Button, field, preview, select, show } from "../dialog";
import { action, flagged, heading, link, searchBox, table } from "../parts";
import { may } from "../permissions";
import type { ACL, Access, Principal, PrincipalChange, Secret } from "../schema";
import { cached, href, type Page, type Route } from "../state";
import { counted } from "../words";
import { aclTable, aclText, createACL } from "./acls";

function showPassword(user: string, { secret }: Secret): void {
  show({
    title: `Password for ${user}`,
    body: html`<p class="notice">${copyable(secret ?? "")}</p><p>Copy the password now. It won't be shown again.</p>`,
  });
}

function createUser(): void {
  show({
    title: "Create user",
    body: field("Name", "name"),
    submit: [
      "Create",
      async (fields) => {
        const name = fields("name");
        const password = await call("createUser", { body: { name } });
        location.hash = href(["access", `user:${name}`]);
        showPassword(name, password);
      },
    ],
  });
}

function createRole(): void {
  show({
    title: "Create role",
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
  const kept: Record<string, number> = { "In 1 day": 86_400, "In 1 hour": 3600, Immediately: 0 };
  show({
    title: `Reset the password of ${user}`,
    body: select("Expire the old password and close its connections", "ends", Object.keys(kept)),
    submit: [
      "Generate password",
      async (fields) => {
        const body = { keep_old_seconds: kept[fields("ends")], execute: true };
        showPassword(user, await call("rotateSecret", { user, body }));
      },
    ],
  });
}

const permissions = Object.entries({
  topic: ["produce", "consume", "see", "manage"],
  group: ["join", "see", "manage"],
  transaction: ["produce", "see", "manage"],
  cluster: ["operate", "manage", "secure"],
}).flatMap(([on, all]) => all.map((right) => `${right} on ${on}`));

function grant(access: Access, principal = ""): void {
  const roles = access.principals.map((p) => p.name).filter((name) => name.startsWith("role:"));
  show({
    title: "Grant a permission or role",
    body: [
      field("Grant to", "principal", "user:NAME, cert:NAME, token:NAME, group:NAME", principal),
      select("Permission or role", "what", [...permissions, ...roles]),
      field("Topic, group or transactional ID", "name", "orders, or a prefix such as orders.*"),
    ],
    submit: [
      "Grant",
      (fields) => {
        const [principal, what, name] = [fields("principal"), fields("what"), fields("name")];
        if (!principal) throw new Error("Enter a principal, such as user:alice.");
        if (name && roles.includes(what))
          throw new Error("A role can't be limited to a topic, group or ID. Leave the name empty.");
        return call("alterPrincipal", {
          principal,
          body: { grant: [name ? `${what}:${name}` : what] },
        });
      },
    ],
  });
}

/** A button that explains its effect and asks for confirmation. */
function change(button: Button, principal: string, effect: string, body: PrincipalChange): unknown {
  const [verb, kind] =
    typeof button === "string" ? [button, "" as const] : [button.destructive, "danger" as const];
  const ask = (): void =>
    show({
      title: principal,
      body: html`<p>${effect}</p>`,
      submit: [button, () => call("alterPrincipal", { principal, body })],
    });
  return action(verb, ask, mayEdit(), kind);
}

function mayEdit(): boolean {
  return may("secure", "cluster");
}

function held(p: Principal): string[] {
  return [...(p.roles ?? []), ...(p.grants ?? []).map((g) => g.text)];
}

function remove(principal: string): void {
  preview(
    `Delete ${principal}`,
    { destructive: "Delete" },
    (execute) => call("deletePrincipal", { principal, execute }),
    (found) =>
      html`<p>This permanently deletes ${principal} and its ${counted(held(found.principal).length, "grant")}. Its allow ACLs are deleted too.</p>`,
    () => location.assign("#/access"),
  );
}

/** Whether an ACL names a principal or one of its roles. Certificate subjects aren't known here. */
function appliesTo(acl: ACL, p: Principal): boolean {
  const names = [p.name, ...(p.roles ?? [])];
  if (names.includes("role:admin")) return false; // administrators are exempt
  const login = /^(user|cert|token):/;
  if (login.test(p.name)) names.push("user:*");
  if (acl.effect === "deny") names.push(p.name.replace(login, "user:"));
  return names.includes(acl.principal.replace(/^\w+:/, (kind) => kind.toLowerCase()));
}

function principalView(access: Access, p: Principal, acls: ACL[]): TemplateResult {
  const { name } = p;
  const own = acls.filter((a) => appliesTo(a, p));
  const toggle = p.disabled
    ? change("Enable", name, "This user will be able to sign in again.", { disabled: false })
    : change(
        { destructive: "Disable" },
        name,
        "This user will be disconnected and won't be able to sign in.",
        { disabled: true },
      );
  const revoke = (text: string): unknown =>
    change({ destructive: "Revoke" }, name, `Revoke "${text}"?`, { revoke: [text] });
  const status = [
    p.disabled && flagged("watch", "Disabled"),
    counted(p.roles?.length ?? 0, "role"),
    counted(p.grants?.length ?? 0, "permission"),
  ];
  const actions = [
    action("Grant", () => grant(access, name), mayEdit(), "primary"),
    action("Reset password", () => rotate(name.slice(5)), mayEdit() && name.startsWith("user:")),
    /^(user|cert|token):/.test(name) ? toggle : nothing,
    action("Delete", () => remove(name), mayEdit(), "danger"),
  ];
  return html`${heading(name, status, actions)}
    ${table(held(p), (text) => text, "No roles or permissions yet.", [
      ["Role or permission", code, "prose"],
      ["(Revoke)", revoke, "number"],
    ])}
    ${own.length > 0 ? aclTable(own, mayEdit()) : nothing}`;
}

export function accessPage(route: Route): Page {
  let match = "";
  const search = searchBox("Filter by user, role or topic", (text) => {
    match = text;
  });
  const load = cached(10, () => call("getAccess", {}));
  const loadACLs = cached(10, () => ifAllowed(call("listACLs", {})));
  return async () => {
    const access = await load();
    const { caller, complete, principals } = access;
    if (caller === "anonymous") {
      return () => html`${heading("Access", ["Authentication is off"])}
        <p>Anyone who can connect to the broker has full access. To turn on authentication, create
          the first user: ${copyable("pulsectl user create --help")}</p>`;
    }
    const acls = (await loadACLs())?.items;
    const one = complete && principals.find((p) => p.name === route.name);
    if (one) return () => principalView(access, one, acls ?? []);
    const rows = principals.filter((p) => [p.name, ...held(p)].join(" ").includes(match));
    const actions = [
      action("Grant", () => grant(access), complete),
      action("Create ACL", createACL, complete),
      action("Create role", createRole, complete),
      action("Create user", createUser, complete, "primary"),
    ];
    const who = (p: Principal): unknown =>
      complete ? link("access", p.name, p.disabled ? "disabled" : "") : p.name;
    const matching = acls?.filter((a) => aclText(a).includes(match));
    const note = !complete && "You need the secure permission to see other users";
    return () => html`${heading("Access", [`Signed in as ${caller}`, note], actions)}
      <div class="row">${search}</div>
      ${table(rows, (p) => p.name, "No matches.", [
        ["Name", who],
        ["Roles", (p) => p.roles?.join(", "), "prose"],
        ["Permissions", (p) => p.grants?.map((g) => html`<div>${code(g.text)}</div>`), "prose"],
      ])}
      ${matching ? aclTable(matching, complete) : nothing}`;
  };
}
