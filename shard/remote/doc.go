// Package remote copies a tiered partition to the bucket, and deletes what is no longer needed
// there. Package object defines the formats, and package cold reads the records back.
//
// Every replica keeps the manifest, the list of the partition's objects, as a Part. Only the serving
// copy talks to the bucket, in a session:
//
//  1. It lists the restore points. If the newest one is not from this log's history, the partition
//     is fenced until an operator resumes it (check.go).
//  2. It commits a manifest, so that its restore points sort after those of every earlier session.
//  3. It uploads applied records below the stable offset as objects (objects.go), and then commits
//     a manifest that lists them (manifest.go). A compacted log is uploaded again from time to time
//     (rewrite.go).
//  4. It uploads a restore point at intervals (point.go). It reads each one back, and keeps two
//     (point_check.go).
//  5. It deletes the objects that its own newest restore point doesn't need (sweep.go), and checks the
//     others (inspect.go). It downloads some of those each week (scrub.go).
//
// While the bucket may lack objects, no replica offloads. A session looks for them, and uploads again
// what is still on its disk (audit.go).
//
// Objects, manifests and rewrites are checked before they replace anything (replacement_check.go).
//
// The schedule topic of a topic that is not tiered uploads only its cron schedules (cron.go).
//
// If tiering is turned off, a session uploads no records. It keeps the last restore point for as long as
// records are offloaded (last_point.go).
//
// # Why a sweep is safe
//
// A request may take effect long after it has timed out, and a deposed leader may not know that it
// is deposed. A sweep therefore deletes only keys that no manifest can ever list again:
//
//   - An object below the log start is never needed again, because the log start only rises.
//   - Apart from a rewrite, every new object and page ends after the committed remote end. A key at
//     or below that end which the manifest doesn't reach is therefore an orphan.
//   - A later leader's rewrite has a higher epoch in its keys, and the sweep leaves those alone. The
//     leader's own rewrite never overlaps with a sweep.
//
// Every object has a new nonce, and a retry sends the same bytes, so no key ever has two contents.
//
// # Restore points
//
// A restore point has up to 1 MiB of records that are not in an object yet, and the partition's state
// as if every open staged offset and held job had been aborted. It keeps the gap that transactions have
// left at the end of the log, so that the gap doesn't count as lag. Like an object, it has the topic's
// ID, because a cluster and its clone give the same partition IDs to different topics.
//
// A schedule topic's restore point keeps the log start of its state, because that state refers to
// records in the log. Other restore points use the current log start.
//
// A restore point that refers to archived dead jobs waits until the archive's has them (archive.go).
//
// The manifest records since when leaders have been trying to upload a restore point, so that repeated
// leader changes don't reset the unprotected time. It also records a fence, because a single broker's
// log could otherwise grow past the foreign restore point in one epoch.
//
// # Missing objects and lost records
//
//   - Replicas offload only while the manifest is verified. A resume of the cluster, a fence, and a
//     missing object whose records are still local each end that. The leader then looks for every
//     object, and uploads its local records again from the first missing one. If a missing object or
//     page also has offloaded records, its entry is cut at the local start. It keeps its key, so an
//     operator can still put it back.
//   - Records that are lost on every replica are uploaded as a gap. So is a frame whose transaction
//     marker is lost. A tiered log therefore keeps plain and transactional batches in separate frames.
//   - A compacted log is uploaded again as a whole while compaction is on hold, and one frame replaces
//     its manifest. The same rewrite replaces missing or inherited objects of a log that is complete on
//     the local disk. A rewrite is abandoned if it would replace intact records with a gap. The
//     manifest lists up to 64 gaps that the bucket already has, and a rewrite passes those.
//
// # Limits
//
// A shard's partitions take turns at its upload memory and its requests. The weekly check downloads
// objects for at most a minute per hour. A batch that is larger than half of a shard's share of
// remote.memory borrows from the pool while it is uploaded or read.
package remote
