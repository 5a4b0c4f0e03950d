package format

import (
	"encoding/binary"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
)

// ControlKind identifies the change that a control frame makes.
type ControlKind uint8

// ControlLogStart moves the partition's log start offset forward.
const ControlLogStart ControlKind = 1

const ControlLogStartBytes = 1 + 8

// AppendLogStart appends the payload of a control frame that moves the log start.
func AppendLogStart(b []byte, start core.Offset) []byte {
	b = append(b, uint8(ControlLogStart))
	return binary.BigEndian.AppendUint64(b, uint64(start))
}

// ParseLogStart decodes a payload written by AppendLogStart.
func ParseLogStart(payload []byte) (core.Offset, error) {
	if len(payload) != ControlLogStartBytes || ControlKind(payload[0]) != ControlLogStart {
		return 0, fmt.Errorf("control entry: the payload (%d bytes) is not a valid log start offset", len(payload))
	}
	return core.Offset(binary.BigEndian.Uint64(payload[1:])), nil
}
