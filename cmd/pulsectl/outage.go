package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"
)

// silentMax is how long a broker may take to respond before a warning is printed.
const silentMax = 3 * time.Second

// outage reports once when a broker becomes unreachable, and again when it recovers.
// The client library retries silently.
type outage struct {
	session *session

	mu      sync.Mutex
	muted   bool
	reached bool            // some broker has been reached
	gone    map[string]bool // unreachable addresses; true if already reported
}

// dial connects the same way as the client library's default dialer.
func (o *outage) dial(ctx context.Context, network, address string) (net.Conn, error) {
	c, err := (&net.Dialer{}).DialContext(ctx, network, address)
	if !errors.Is(ctx.Err(), context.Canceled) { // a canceled dial is not an outage
		o.note(address, err)
	}
	return c, err
}

// mute disables reporting, for commands whose output already shows which brokers are down.
func (o *outage) mute() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.muted = true
}

func (o *outage) note(address string, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.muted {
		return
	}
	if err == nil {
		if o.gone[address] {
			fmt.Fprintf(o.session.err, "pulsectl: %s is reachable again\n", address)
		}
		o.reached = true
		clear(o.gone)
		return
	}
	reported, retried := o.gone[address]
	o.gone[address] = reported
	switch {
	case reported:
		return
	case !o.reached && len(o.gone) < strings.Count(o.session.brokers, ",")+1: // at first, any one broker is enough
		return
	case o.reached && !retried: // the client also tries brokers that the command doesn't need, and then moves on
		return
	}
	o.gone[address] = true
	if operation := (*net.OpError)(nil); errors.As(err, &operation) {
		err = operation.Err
	}
	fmt.Fprintf(o.session.err, "pulsectl: cannot connect to %s (%s); retrying\n", address,
		strings.TrimPrefix(err.Error(), "connect: "))
}

// silent reports that a broker accepted the connection but has not responded.
func (o *outage) silent() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.gone) == 0 {
		fmt.Fprintf(o.session.err,
			"pulsectl: %s has not responded yet; waiting up to %v (--timeout)\n",
			o.session.brokers, o.session.timeout)
	}
}
