package replica

import "github.com/pulsemq/pulsemq/segment"

// FreezeState implements segment.StateFreezer, if the state machine does.
func (l *Replicated) FreezeState() func([]byte) []byte {
	if freezer, ok := l.StateMachine.(segment.StateFreezer); ok {
		return freezer.FreezeState()
	}
	return nil
}
