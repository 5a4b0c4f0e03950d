package main

import "github.com/pulsemq/pulsemq/cmd/pulsemq/internal/origin"

// checkOrigin finds out whether the data directory is a copy. Without remote.url that doesn't matter,
// because the bucket is inside the directory, and a copy has its own.
func (b *broker) checkOrigin() origin.State {
	if b.config.Remote.URL == "" {
		return origin.Original
	}
	state := origin.Check(b.config.Storage.DataDir)
	if state == origin.Copy {
		b.log.Warn("the data directory is a copy; this node uses the bucket only after its cluster or an operator has accepted the copy")
	}
	return state
}

// recordOrigin makes the data directory the original.
func (b *broker) recordOrigin() { b.writeOrigin(origin.Record) }

func (b *broker) writeOrigin(record func(dir string) error) {
	if err := record(b.config.Storage.DataDir); err != nil {
		b.log.Warn("cannot record that the data directory is the original", "error", err)
	}
}
