// Package latency explains slow acks (ADR 109).
//
// Each shard's loop has a Tracker, which remembers when the shard's thread stalled. The node's
// PauseDetector tells it whether the rest of the process stalled too. After a slow ack, the Tracker
// divides the request's time among the causes, and the node's Reporter logs the result.
package latency
