// Decides which buttons to offer. The broker still checks every request.
import type { ACL } from "./schema";
import { state } from "./state";

type Permission = "produce" | "consume" | "join" | "manage" | "secure";

/** The ACL operations that each allow at least a part of a permission. */
const operations: Record<Permission, string[]> = {
  produce: ["write"],
  consume: ["read"],
  join: ["read"],
  manage: ["alter", "create", "delete", "alter_configs"],
  secure: ["alter"],
};

function covers(acl: ACL, name: string): boolean {
  if (acl.resource === "cluster") return true;
  return acl.prefix ? name.startsWith(acl.name ?? "") : acl.name === name || acl.name === "*";
}

/** Whether the user has a permission. Without a name, it is enough to have it on any name. */
export function may(
  permission: Permission,
  resource: "topic" | "group" | "transaction" | "cluster",
  name?: string,
): boolean {
  if (state.session?.view_only) return false;
  if (!state.access) return true; // authentication is off
  const granted = (state.access.caller_grants ?? [])
    .filter((g) => g.right === permission && g.resource === resource)
    .some((g) => name === undefined || (g.prefix ? name.startsWith(g.name) : name === g.name));
  const type = resource === "transaction" ? "transactional_id" : resource;
  const acls = (state.access.caller_acls ?? []).filter((a) => a.resource === type);
  return (resource === "cluster" ? ["alter"] : operations[permission]).some((operation) => {
    const rules = acls.filter((a) => a.operation === operation || a.operation === "all");
    const denied = rules.some(
      (a) => a.effect === "deny" && a.host === "*" && covers(a, name ?? ""),
    );
    const allowed = rules.some(
      (a) => a.effect === "allow" && (name === undefined || covers(a, name)),
    );
    return (granted || allowed) && !denied;
  });
}
