// Package health finds the nodes that are much slower than their peers (ADR 15).
//
//	shards ── Sample, every Period ──> Monitor <── reports, every second ──> the other nodes' Monitors
//	                                      │
//	                                      └──> Verdict on this node, and the Demoted nodes
//
// Each node compares its own delays with those of the others, and announces whether it is slow. So
// a new controller knows the slow nodes at once, and the controller is judged like any other node.
//
// Samples and reports travel as lists of controller.Report, which older releases ignore. A Monitor
// is a state machine without goroutines, sockets or a clock. Times are monotonic nanoseconds.
package health
