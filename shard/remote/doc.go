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
package remote
