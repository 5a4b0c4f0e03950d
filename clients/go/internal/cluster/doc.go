// Package cluster holds a client's view of the cluster: the brokers, the partition leaders, and the
// connections to each broker.
//
//	Cluster ── links ──> Link (role, node or seed) ──> conn.Conn, made again when it ends
//	        └─ topics ─> Topic, an immutable snapshot, replaced when it is old or an error says so
//
// A broker has one connection per role. Producers and Admin share one, because their requests and
// responses are small. Consumers have another: a large fetch response would delay the
// acknowledgments after it, and long polls would occupy the window that producers need. Group members
// can have a third, so that a slow upload or download cannot delay their heartbeats.
//
// In a cluster, two watches wait for new leaders on the producers' connections; see leader_watch.go.
package cluster
