package point

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/transfer"
)

// Trim raises the log start of a restore point that NewReader has accepted. It returns nil if the restore
// point ends before that offset.
func Trim(b []byte, logStart core.Offset) []byte {
	p, err := transfer.ParsePiece(b)
	if err != nil || p.State.NextOffset < logStart {
		return nil
	}
	p.State.LogStart = max(p.State.LogStart, logStart)
	return p.Append(nil)
}
