// Package controller decides which nodes lead partitions and where replicas are placed. A
// Controller runs on the leader of the metadata group, once that leader has applied all entries of
// earlier terms. The next leader starts a new one, which needs no state from the old one.
//
//	Peers                           which nodes are up; shared with the owner: peers.go
//	HandleReports                   reports from shards about their replicas: report.go
//	            │
//	           Step(now, metadata) ──> Actions: commands to propose, messages to nodes
//
// A Controller is a state machine without goroutines, sockets or a clock, and changes nothing
// directly. Its decisions go through the metadata log as commands, which are rejected or skipped if
// they are stale. The owner calls Step every 100 ms, and immediately after a node has exited and after
// HandleReports, but not while the last Step's commands are in flight. Nodes repeat their reports
// until the metadata reflects them, so losing a message or a leader loses nothing.
//
// Moves are planned on a worker, and a later Step acts on the result: planning.go.
//
// Members chooses the voters and learners of the metadata group itself. The owner calls it on every
// heartbeat and passes the result to consensus.Group.ChangeMembers.
package controller
