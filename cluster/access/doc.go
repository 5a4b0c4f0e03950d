// Package access implements authorization. It is the part of the metadata that holds users, roles,
// grants and quotas, as immutable values. It knows nothing of sessions or sockets.
//
//	Policy       all principals and their grants; Apply returns the next policy
//	Identity     an authenticated principal: names only, never permissions
//	Permissions  the effective permissions of an Identity under a Policy
//
// Everything is denied unless it is granted. There are no deny rules, so the order of grants does
// not matter.
package access
