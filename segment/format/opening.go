package format

import (
	"encoding/binary"

	"github.com/pulsemq/pulsemq/core"
)

// AppendOpening appends the payload of a FrameMembership: the IDs of the epoch's voters, u32 each.
// If restored is set, the ID 0 comes first. This marks a "restored frame", which means that the log
// may have lost committed entries just before it. Restored frames need core.LevelSafeguards.
func AppendOpening(b []byte, voters []core.NodeID, restored bool) []byte {
	if restored {
		b = binary.BigEndian.AppendUint32(b, 0)
	}
	for _, node := range voters {
		b = binary.BigEndian.AppendUint32(b, uint32(node))
	}
	return b
}

// IsRestored reports whether a frame says that committed entries may have been lost just before it.
// See AppendOpening.
func IsRestored(h *FrameHeader, payload []byte) bool {
	return h.Kind == FrameMembership && len(payload) >= 4 && binary.BigEndian.Uint32(payload) == 0
}

// AppendUnsynced appends the ID 0 to the result of AppendOpening. It says that the topic did not use
// fsync when the epoch began, so the election was allowed to lose entries. It needs core.LevelJobs.
func AppendUnsynced(b []byte) []byte { return binary.BigEndian.AppendUint32(b, 0) }

// IsUnsynced reports whether a frame opens an epoch and has the mark of AppendUnsynced.
func IsUnsynced(h *FrameHeader, payload []byte) bool {
	return h.Kind == FrameMembership && len(payload) >= 8 && binary.BigEndian.Uint32(payload[len(payload)-4:]) == 0
}
