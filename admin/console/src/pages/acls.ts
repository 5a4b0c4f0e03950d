// The ACLs on the access page.

import { html, type TemplateResult } from "lit-html";
import { call } from "../api";
import { code } from "../code";
import { field, select, show } from "../dialog";
import { action, flagged, table } from "../parts";
import type { ACL } from "../schema";

const operations = [
  "read",
  "write",
  "create",
  "delete",
  "alter",
  "describe",
  "describe_configs",
  "alter_configs",
  "idempotent_write",
  "all",
];

export function createACL(): void {
  show({
    title: "Create ACL",
    body: [
      select("Effect", "effect", ["allow", "deny"]),
      field("Principal", "principal", "User:shop, or User:* for everyone"),
      select("Operation", "operation", operations),
      select("Resource type", "resource", ["topic", "group", "transactional_id", "cluster"]),
      field("Resource name", "name", "orders, or * for any"),
      select("Pattern", "pattern", ["literal", "prefix"]),
      field("Host", "host", "An IP address, or * for any", "*"),
    ],
    submit: [
      "Create",
      (fields) => {
        const acl: ACL = {
          effect: fields("effect") as ACL["effect"],
          principal: fields("principal").trim(),
          operation: fields("operation"),
          resource: fields("resource"),
          name: fields("name").trim(),
          prefix: fields("pattern") === "prefix",
          host: fields("host").trim(),
        };
        return call("alterACLs", { body: { create: [acl] } });
      },
    ],
  });
}

function resourceText(a: ACL): string {
  return `${a.resource}:${a.name}${a.prefix ? " (prefix)" : ""}`;
}

export function aclText(a: ACL): string {
  const from = a.host === "*" ? "" : ` from ${a.host}`;
  return `${a.effect} ${a.principal} ${a.operation} on ${resourceText(a)}${from}`;
}

function remove(acl: ACL): void {
  const effect = acl.effect === "deny" ? "gain" : "lose";
  show({
    title: "Delete ACL",
    body: html`<p>${code(aclText(acl))}</p><p>Clients may ${effect} access immediately.</p>`,
    submit: [{ destructive: "Delete" }, () => call("alterACLs", { body: { delete: [acl] } })],
  });
}

export function aclTable(acls: ACL[], editable: boolean): TemplateResult {
  return html`<h2>ACLs</h2>
    ${table(acls, (a) => JSON.stringify(a), "No ACLs found.", [
      ["Principal", (a) => a.principal, "prose"],
      ["Effect", (a) => (a.effect === "deny" ? flagged("watch", "Deny") : "Allow")],
      ["Operation", (a) => a.operation],
      ["Resource", (a) => code(resourceText(a)), "prose"],
      ["Host", (a) => a.host],
      ["(Delete)", (a) => action("Delete ACL", () => remove(a), editable, "danger"), "number"],
    ])}`;
}
