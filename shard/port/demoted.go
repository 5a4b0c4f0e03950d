package port

import (
	"encoding/hex"

	"github.com/pulsemq/pulsemq/core"
)

// Demoted reports whether a topic has been made read-only, and no mirror has continued it yet. Such a topic
// names itself as its source (ADR 25).
func Demoted(t *core.Topic) bool {
	if !t.Config.Mirror {
		return false
	}
	var id [2 * len(core.TopicID{})]byte
	hex.Encode(id[:], t.ID[:])
	return t.Config.MirrorState.Source == string(id[:])
}
