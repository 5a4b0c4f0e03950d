// Package spec describes the wanted state of a cluster, and compares it with the actual state.
//
// Cluster has the topics, cron schedules and queue groups. Target.Plan turns their differences into
// changes. Access does the same for principals, and a mirror uses it too.
//
// A difference is never dropped. It becomes a change, or is reported as unresolved. The broker judges a plan's
// changes (Target.Validate), and makes them in one atomic step (Target.Commit).
package spec
