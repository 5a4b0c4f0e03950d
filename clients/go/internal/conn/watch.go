package conn

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

const (
	// watchFraction is how often the watch looks, as a part of the shorter of keepalive and request
	// timeout: the deadlines it holds are late by at most that.
	watchFraction = 8

	// silentKeepalives is how many keepalives a broker may be silent.
	silentKeepalives = 3

	// triesMin is how often somebody with a deadline can try when each connection falls silent at
	// once.
	triesMin = 3

	// keepaliveMin is the shortest keepalive that follows from a deadline. A packet that is lost
	// and sent again by TCP is no silence: within three times as long it comes at the fifth try.
	keepaliveMin = time.Second
)

// Patience is how long connections may be silent. All connections of a client share it.
type Patience struct {
	keepalive atomic.Int64 // nanoseconds
	fixed     bool
}

// NewPatience begins with a keepalive. When it is fixed, as one that the application has chosen, no
// deadline shortens it.
func NewPatience(keepalive time.Duration, fixed bool) *Patience {
	p := &Patience{fixed: fixed}
	p.keepalive.Store(int64(keepalive))
	return p
}

// Keepalive is the silence after which a broker is asked whether it lives.
func (p *Patience) Keepalive() time.Duration { return time.Duration(p.keepalive.Load()) }

// Expect shortens the keepalive for somebody who has to have an answer within a time: a silent
// connection is given up early enough for more tries over others.
func (p *Patience) Expect(within time.Duration) {
	// A little less than an even part: to notice, and to connect, takes its time, too.
	want := int64(max(within/(silentKeepalives*triesMin+1), keepaliveMin))
	for !p.fixed {
		is := p.keepalive.Load()
		if is <= want || p.keepalive.CompareAndSwap(is, want) {
			return
		}
	}
}

// watch ends the connection when the broker is silent for three keepalives or late with an answer.
//
// Silence is counted in looks and not by the clock: for a process that was suspended, what the
// broker has said meanwhile still waits to be read.
func (c *Conn) watch() {
	every := max(min(c.options.Patience.Keepalive(), c.options.RequestTimeout)/watchFraction,
		time.Millisecond)
	every = min(every, probeAfter) // a long keepalive must not delay a failover
	ticker := time.NewTicker(every)
	defer ticker.Stop()
	var silent time.Duration
	last := time.Now()
	for {
		select {
		case <-c.closed:
			return
		case now := <-ticker.C:
			silent += min(now.Sub(last), 2*every)
			last = now
			if c.alive.Swap(false) {
				silent = 0
			}
			c.noteSilence(silent, now)
			keepalive := c.options.Patience.Keepalive()
			if silent > silentKeepalives*keepalive {
				c.fail(c.disconnected(fmt.Errorf("no data received for %v",
					silent.Round(time.Millisecond))))
				return
			}
			if r, late := c.late(now); late > 0 {
				c.fail(fmt.Errorf("%w: %s: %v after %v", ErrRequestTimeout, c.Address, r,
					late.Round(time.Millisecond)))
				return
			}
			// The broker wants to hear from us within its own keepalive; asking before it has to
			// saves it the trouble.
			if theirs := time.Duration(c.Hello.KeepaliveMs) * time.Millisecond; theirs > 0 {
				keepalive = min(keepalive, theirs)
			}
			if silent > keepalive {
				c.ping(now)
			}
		}
	}
}

// late finds a request whose answer is overdue, and how long it has taken.
func (c *Conn) late(now time.Time) (command proto.Command, taken time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range c.pending {
		if now.After(r.deadline) {
			return r.Message.Command(), now.Sub(r.deadline) + c.options.RequestTimeout + r.Wait
		}
	}
	return 0, 0
}

// ping asks for a sign of life, once per silence.
func (c *Conn) ping(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pinged || c.err != nil {
		return
	}
	c.pinged = true
	c.control = proto.AppendFrame(c.control, c.nextID,
		&proto.PingRequest{Opaque: uint64(now.UnixNano())})
	c.nextID++
	c.wakeWriter()
}
