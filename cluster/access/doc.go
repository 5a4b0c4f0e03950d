// Package access implements authorization. It is the part of the metadata that holds users, roles,
// grants, ACLs and quotas, as immutable values. It knows nothing of sessions or sockets.
//
//	Policy       all principals with their grants, and all ACLs; Apply returns the next policy
//	Identity     an authenticated principal: names only, never permissions
//	Permissions  the effective permissions of an Identity under a Policy
//
// Everything is denied unless a grant or an ACL allows it. A deny ACL overrides both, so their order
// does not matter. See ADR 27.
package access
