// Package access says who may do what. It is the part of the metadata that holds users, roles,
// grants and quotas, as values that never change, and knows no protocol's sessions and no sockets.
//
//	Policy       all that is said of principals; Apply makes the next one
//	Identity     who somebody has proved to be: names, never rights
//	Permissions  what a Policy gives an Identity, ready to be asked
//
// Nothing is allowed that is not granted, and nothing can be denied, so the order of grants means
// nothing.
package access
