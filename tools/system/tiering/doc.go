// Package tiering holds drills for tiered storage and disaster recovery, which run real brokers. They
// use SeaweedFS under make remote, and otherwise a directory.
package tiering
