package format

import (
	"encoding/binary"

	"github.com/pulsemq/pulsemq/core"
)

// AppendOpening appends the payload of a FrameMembership: the IDs of the epoch's voters, u32 each.
// A restored frame, which needs core.LevelSafeguards, has the ID 0 before them. It means the log
// may have lost committed entries just before this frame.
func AppendOpening(b []byte, voters []core.NodeID, restored bool) []byte {
	if restored {
		b = binary.BigEndian.AppendUint32(b, 0)
	}
	for _, node := range voters {
		b = binary.BigEndian.AppendUint32(b, uint32(node))
	}
	return b
}

// IsRestored reports whether a frame is a restored frame.
func IsRestored(h *FrameHeader, payload []byte) bool {
	return h.Kind == FrameMembership && len(payload) >= 4 && binary.BigEndian.Uint32(payload) == 0
}
