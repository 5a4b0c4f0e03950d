// Decides which buttons to offer. The broker still checks every request.
import { state } from "./state";

type Permission = "produce" | "consume" | "join" | "manage" | "secure";

/** Whether the user has a permission. Without a name, it is enough to have it on any name. */
export function may(
  permission: Permission,
  resource: "topic" | "group" | "transaction" | "cluster",
  name?: string,
): boolean {
  if (state.session?.view_only) return false;
  if (!state.access) return true; // authentication is off
  return (state.access.caller_grants ?? [])
    .filter((g) => g.right === permission && g.resource === resource)
    .some((g) => name === undefined || (g.prefix ? name.startsWith(g.name) : name === g.name));
}
