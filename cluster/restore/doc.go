// Package restore creates a new data directory from a cluster's keys in the bucket. It runs offline,
// and its functions block. See ADR 25.
//
// NewPlan reads the newest intact metadata snapshot and lists each partition's restore points.
// Plan.Execute then takes these steps:
//
//  1. It marks the directory as unfinished, so that no broker starts on it, and picks a new cluster ID.
//     It then holds all of the old cluster's objects, and lists the restore points again (hold.go).
//  2. It chooses each partition's restore point. If the newest one is lost, it makes one from an older
//     one and the later objects, or from the objects alone (source.go).
//  3. It writes each partition's log: the restore point, if there is one, and a restored frame. It
//     also copies the restore point to the new cluster's prefix (partition.go).
//  4. It limits the hold to the objects that it needs, writes the metadata log, and uploads the
//     new cluster's first snapshot.
//  5. It removes the mark.
//
// Plan.DryRun runs the same code, but stores nothing.
//
// The result is the data directory of a single broker, which can also bootstrap a cluster. Under the
// old cluster's prefix, Execute changes only the marker of its own hold.
package restore
