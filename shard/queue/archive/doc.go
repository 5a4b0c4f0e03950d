// Package archive keeps the dead jobs that have left their queue group's window.
//
// A dead job that would hold back retention or other jobs moves to its partition's archive, which is the
// partition with the same number in a core.ArchiveTopic (ADR 21). The archive only stores records. The
// groups' window.ArchiveSpans say which of them are dead jobs.
//
//	window ── move.go ──> archive ── end.go ──> appended to the topic again, or discarded
//
// Each partition has one Archiver, which runs one task at a time. It reaches the queue groups only through the
// interfaces in host.go, which package queue implements. It knows nothing about workers or leases.
//
// # Tasks
//
//	archiver.go       queues the tasks, and picks the background work
//	move.go           moves jobs from a window to the archive
//	end.go            requeues and discards archived jobs
//	list.go           lists and finds them
//	copy.go           copies them to and from other clusters
//	space.go          frees the space between the remaining jobs
//	replay_keys.go    keeps a replayed dead letter from replacing a newer value in a compacted topic
//
// # Their steps
//
//	call.go           sends the requests that serve.go handles
//	page.go           reads and decodes archived jobs
//	requeue_keys.go   keeps a requeue from replacing a newer value in a compacted topic
//	key_scan.go       reads the log for both checks of keys
//
// # Limits
//
// A requeue that has no room fails, because waiting for workers would block the partition's other archive tasks.
// It can't see a newer value or tombstone that has left the log. An interrupted rewrite can change the order in
// which jobs are requeued. Spans share the state file with waiting jobs, and about 200,000 fit.
//
// A new leader lists archived jobs only after it has read up to 32 MiB of the archive, and a search by ID reads all of it.
// If a single broker stops right after a topic's last queue group is deleted, the archive is trimmed only when
// another group starts or the topic's settings change.
package archive
