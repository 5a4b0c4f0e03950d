package pulsemq

import (
	"cmp"
	"errors"
	"maps"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
)

// A broker that stays unreachable for outageWarnAfter is logged, and again every outageWarnInterval.
const (
	outageWarnAfter    = 5 * time.Second
	outageWarnInterval = time.Minute
)

// outages follows the failed connection attempts of a client, whose consumers would otherwise wait silently.
type outages struct {
	byAddress  map[string]outage
	quietUntil time.Time
}

// outage is the time of the first and the last of consecutive failed attempts.
type outage struct{ first, last time.Time }

// due notes an event, and reports whether to log a warning.
func (o *outages) due(e cluster.Event, now time.Time) bool {
	if e.Kind == cluster.ConnectionMade {
		delete(o.byAddress, e.Address)
	}
	if e.Kind != cluster.ConnectionFailed {
		return false
	}
	maps.DeleteFunc(o.byAddress, func(_ string, old outage) bool { return now.Sub(old.last) > outageWarnInterval })
	first := cmp.Or(o.byAddress[e.Address].first, now)
	o.byAddress[e.Address] = outage{first, now}
	if now.Sub(first) < outageWarnAfter || now.Before(o.quietUntil) {
		return false
	}
	o.quietUntil = now.Add(outageWarnInterval)
	return true
}

// watchOutages returns a hook that logs outages, for a client that has no ClientOnConnection callback.
func (c *clientConfig) watchOutages() func(cluster.Event) {
	o := outages{byAddress: map[string]outage{}}
	return func(e cluster.Event) { // the cluster reports one event at a time
		switch {
		case !o.due(e, time.Now()):
		case errors.Is(e.Err, ErrUnauthenticated):
			go c.warn("pulsemq: a broker has rejected the credentials", "broker", e.Address, "error", e.Err)
		default:
			go c.warn("pulsemq: a broker is unreachable; still trying", "broker", e.Address, "error", e.Err)
		}
	}
}
