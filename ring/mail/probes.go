package mail

import (
	"sync/atomic"

	"github.com/pulsemq/pulsemq/core"
)

// Probes carries the state of a cluster node from its metadata shard to the admin port's health
// probes, which have no client connection to ask through. Any thread may use it.
type Probes struct {
	waiting       atomic.Pointer[string]
	stopRequested atomic.Bool
	stop          atomic.Pointer[core.StopCheck]
}

// SetWaiting records why the node is not ready yet. An empty reason clears it.
func (p *Probes) SetWaiting(reason string) { p.waiting.Store(&reason) }

// Waiting returns the reason that was last set.
func (p *Probes) Waiting() string { return valueOf(p.waiting.Load()) }

// RequestStopCheck asks the shard to check whether the node is safe to stop.
func (p *Probes) RequestStopCheck() { p.stopRequested.Store(true) }

// TakeStopRequest reports whether a check was asked for since the last call.
func (p *Probes) TakeStopRequest() bool { return p.stopRequested.Swap(false) }

// SetStopCheck publishes a result, which must not change afterward.
func (p *Probes) SetStopCheck(c *core.StopCheck) { p.stop.Store(c) }

// StopCheck returns the newest result, or nil. Each check has a new pointer.
func (p *Probes) StopCheck() *core.StopCheck { return p.stop.Load() }
