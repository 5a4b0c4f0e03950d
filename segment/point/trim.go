package point

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/transfer"
)

// Trim raises the log start of a restore point that NewReader has accepted, and its known trim. It returns nil
// if the restore point ends before that log start.
func Trim(b []byte, logStart, knownTrim core.Offset) []byte {
	p, err := transfer.ParsePiece(b)
	if err != nil || p.State.NextOffset < logStart {
		return nil
	}
	p.State.LogStart = max(p.State.LogStart, logStart)
	p.State.KnownTrim = max(p.State.KnownTrim, min(knownTrim, logStart))
	return p.Append(nil)
}
