package deadletter

import "github.com/pulsemq/pulsemq/proto"

// ReplayGroup returns the only group that runs a replayed record of a batch, or nil if every group does.
func ReplayGroup(b proto.Batch, r *proto.Record) []byte {
	if !b.HasAttributes() {
		return nil
	}
	return proto.ReplayGroupOf(r.Headers)
}
