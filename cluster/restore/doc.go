// Package restore creates a new data directory from a cluster's keys in the bucket. It runs offline,
// and its functions block. See ADR 86.
//
// NewPlan reads the newest metadata snapshot and lists each partition's restore points.
// Plan.Execute then takes these steps:
//
//  1. It marks the directory as unfinished, so that no broker starts on it, and picks a new cluster ID.
//  2. It writes each partition's log: the restore point, if there is one, and a restored frame. It
//     also copies the restore point to the new cluster's prefix.
//  3. It writes the metadata log, and uploads the new cluster's first snapshot.
//  4. It removes the mark.
//
// The result is the data directory of a single broker, which can also bootstrap a cluster. Only Fence
// writes under the prefix of the cluster that is being restored, and nothing is deleted there.
package restore
