// Package controller decides who leads partitions and where their replicas are. One runs beside the
// leader of the metadata group, from when that leader has applied all that came before it; the next
// leader begins a new one, which needs nothing of the former.
//
//	Heard, Ended                    who lives
//	Take                            what shards say of their replicas: note.go
//	            │
//	           Step(now, metadata) ──> Orders: commands to propose, messages to nodes
//
// It is a value that reacts, without goroutine, socket or clock, and changes nothing by itself:
// what it wants goes through the log, as commands that are refused or left out if they no longer
// hold. Its owner calls Step every 100 ms, and at once after Ended and Take,
// but not while commands of the last Step are under way. What nodes say they say again
// until the metadata have changed, so nothing is lost with a message or a leader.
//
// Members says who is to vote in the metadata group itself and who is to learn; its owner asks with
// every beat and hands the answer to consensus.Group.ChangeMembers.
package controller
