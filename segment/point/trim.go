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
	if logStart > p.State.LogStart {
		p.State.LogStart, p.State.Expired = logStart, 0
	}
	return p.Append(nil)
}
