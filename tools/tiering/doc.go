// Package tiering holds drills for tiered storage and disaster recovery, which run real brokers. They
// use SeaweedFS if make remote has installed it, and otherwise a directory.
package tiering
