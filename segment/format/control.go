package format

import (
	"encoding/binary"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
)

// ControlKind identifies the change that a control frame makes.
type ControlKind uint8

// The payload of both kinds is: kind u8 | offset u64.
const (
	// ControlLogStart trims the records before an offset, and moves the log start forward to it.
	ControlLogStart ControlKind = 1
	// ControlExpiry moves the log start for retention. The records before it stay readable until their
	// segment is removed. It requires core.LevelHandover.
	ControlExpiry ControlKind = 2
)

const ControlLogStartBytes = 1 + 8

// AppendLogStart appends the payload of a control frame that moves the log start.
func AppendLogStart(b []byte, start core.Offset) []byte {
	b = append(b, uint8(ControlLogStart))
	return binary.BigEndian.AppendUint64(b, uint64(start))
}

// AppendExpiry is like AppendLogStart, for a ControlExpiry.
func AppendExpiry(b []byte, start core.Offset) []byte {
	return binary.BigEndian.AppendUint64(append(b, uint8(ControlExpiry)), uint64(start))
}

// IsExpiry reports whether a control frame's payload is a ControlExpiry.
func IsExpiry(payload []byte) bool {
	return len(payload) > 0 && ControlKind(payload[0]) == ControlExpiry
}

// ParseLogStart decodes a payload written by AppendLogStart or AppendExpiry.
func ParseLogStart(payload []byte) (core.Offset, error) {
	if len(payload) != ControlLogStartBytes || ControlKind(payload[0]) != ControlLogStart && !IsExpiry(payload) {
		return 0, fmt.Errorf("control entry: the payload (%d bytes) is not a valid log start offset", len(payload))
	}
	return core.Offset(binary.BigEndian.Uint64(payload[1:])), nil
}
