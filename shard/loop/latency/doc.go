// Package latency explains slow acks (ADR 28).
//
// Each shard's loop has a Tracker, which remembers when the shard's thread stalled. The node's
// PauseDetector tells it whether the rest of the process stalled too. After a slow ack, the Tracker
// divides the request's time among the causes, and the node's Reporter logs the result.
//
// Reports have the level INFO, because shared hardware produces some every day and operators alert on
// warnings. The time before the append is a cause of its own, because charging it to the thread would
// send operators looking for CPU. The detector starts up to 20 ms after the first produce that follows
// an idle period. Until then, a pause is reported as a stalled thread.
package latency
