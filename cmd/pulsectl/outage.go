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

// silentMax is how long a broker may take to answer before that is told.
const silentMax = 3 * time.Second

// outage tells when a broker cannot be connected to, at once and once, and when it can again. The
// client library tries on by itself and says nothing.
type outage struct {
	session *session

	mu      sync.Mutex
	muted   bool
	reached bool            // a broker was
	gone    map[string]bool // addresses that cannot be reached; true: that was told
}

// dial connects as the client library does by itself.
func (o *outage) dial(ctx context.Context, network, address string) (net.Conn, error) {
	c, err := (&net.Dialer{}).DialContext(ctx, network, address)
	if !errors.Is(ctx.Err(), context.Canceled) { // else nobody waits for this broker any more
		o.note(address, err)
	}
	return c, err
}

// mute is for commands whose output says which brokers are away.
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
	if told, known := o.gone[address]; !known || !told {
		o.gone[address] = false
	}
	// At the beginning any broker will do. Later, who is away is missed.
	if o.gone[address] || !o.reached && len(o.gone) < strings.Count(o.session.brokers, ",")+1 {
		return
	}
	o.gone[address] = true
	if operation := (*net.OpError)(nil); errors.As(err, &operation) {
		err = operation.Err
	}
	fmt.Fprintf(o.session.err, "pulsectl: cannot connect to %s (%s); retrying\n", address,
		strings.TrimPrefix(err.Error(), "connect: "))
}

// silent tells that a broker was reached and has not answered.
func (o *outage) silent() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.gone) == 0 {
		fmt.Fprintf(o.session.err,
			"pulsectl: %s has not responded yet; waiting up to %v (--timeout)\n",
			o.session.brokers, o.session.timeout)
	}
}
