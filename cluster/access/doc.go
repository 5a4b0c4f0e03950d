// Package access implements authorization. It is the part of the metadata that holds users, roles,
// grants and quotas, as immutable values. It knows nothing of sessions or sockets.
//
//	Policy       all that is said of principals; Apply makes the next one
//	Identity     who somebody has proved to be: names, never rights
//	Permissions  what a Policy gives an Identity, ready to be asked
//
// Everything is denied unless it is granted. There are no deny rules, so the order of grants does
// not matter.
package access
