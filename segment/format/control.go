package format

import (
	"encoding/binary"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
)

// ControlKind identifies the change that a control frame makes.
type ControlKind uint8

// The payload of all kinds is: kind u8 | offset u64.
const (
	// ControlLogStart trims the records before an offset, and moves the log start forward to it.
	ControlLogStart ControlKind = 1
	// ControlExpiry moves the log start for retention. The records before it stay readable until their
	// segment is removed. It requires core.LevelHandover.
	ControlExpiry ControlKind = 2
	// ControlTrim is a ControlLogStart that is known to delete records ahead of retention. Older levels and mirrors
	// use ControlLogStart for retention too. It requires core.LevelProgress.
	ControlTrim ControlKind = 3
	// ControlEviction is a ControlExpiry whose records may not have outlived a TTL. It requires
	// core.LevelSafeDefaults.
	ControlEviction ControlKind = 4
)

// IsRetention reports whether retention is known to have written a frame of this kind.
func (k ControlKind) IsRetention() bool { return k == ControlExpiry || k == ControlEviction }

const ControlLogStartBytes = 1 + 8

// AppendControl appends the payload of a control frame that moves the log start.
func AppendControl(b []byte, kind ControlKind, start core.Offset) []byte {
	return binary.BigEndian.AppendUint64(append(b, uint8(kind)), uint64(start))
}

// AppendLogStart is AppendControl for a ControlLogStart.
func AppendLogStart(b []byte, start core.Offset) []byte {
	return AppendControl(b, ControlLogStart, start)
}

// ControlKindOf returns the kind of a payload that ParseLogStart has accepted.
func ControlKindOf(payload []byte) ControlKind { return ControlKind(payload[0]) }

// ParseLogStart decodes a payload written by AppendControl.
func ParseLogStart(payload []byte) (core.Offset, error) {
	if len(payload) != ControlLogStartBytes || ControlKindOf(payload) < ControlLogStart || ControlKindOf(payload) > ControlEviction {
		return 0, fmt.Errorf("control entry: the payload (%d bytes) is not a valid log start offset", len(payload))
	}
	return core.Offset(binary.BigEndian.Uint64(payload[1:])), nil
}
