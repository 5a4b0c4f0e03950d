// Package schedule delivers messages at their times. They wait in a topic's schedule topic, whose
// one partition holds a log-structured merge tree inside its ordinary, replicated log (ADR 49):
//
//	producers ─> batches ─intake─> memtable ─flush─> runs <─┐ merge
//	                                  │                │ └──┘
//	                                  └────release─────┘<── recurring schedules
//	                                          │
//	                                  staged batches ─outbox─> partitions of the topic
//
// Blocks of runs and staged batches are records of that log. They count from the cursor frame
// behind them on, whose ops change the table of package state. Every replica keeps the table; the
// leader alone runs the engine, which is made anew from table and log at any start.
package schedule
