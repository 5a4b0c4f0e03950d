package conn

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

const (
	// watchFraction is the number of watchdog ticks per keepalive or request timeout, whichever is
	// shorter. Timeouts are detected at most one tick late.
	watchFraction = 8

	// watchIntervalMax limits the time between ticks, because the keepalive may be shortened later.
	watchIntervalMax = 700 * time.Millisecond

	// silentKeepalives is how many keepalives a broker may be silent.
	silentKeepalives = 3

	// triesMin is the number of attempts that fit in a deadline if every connection goes silent
	// immediately.
	triesMin = 3

	// keepaliveMin is the shortest keepalive derived from a deadline. Packet loss must not look
	// like a dead broker: three times this interval gives TCP five attempts.
	keepaliveMin = time.Second

	// aheadBytesMax is how much traffic a request may wait behind. Without a limit, a request that the
	// broker has lost would never time out on a busy connection.
	aheadBytesMax = 64 << 20
)

// Patience holds the keepalive interval. A client's connections with the same role share it.
type Patience struct {
	keepalive atomic.Int64 // nanoseconds
	fixed     bool
}

// NewPatience returns a Patience with an initial keepalive. If it is fixed, for example because the
// application chose it, deadlines do not shorten it.
func NewPatience(keepalive time.Duration, fixed bool) *Patience {
	p := &Patience{fixed: fixed}
	p.keepalive.Store(int64(keepalive))
	return p
}

// Clone returns a Patience that can be shortened independently.
func (p *Patience) Clone() *Patience { return NewPatience(p.Keepalive(), p.fixed) }

// Keepalive returns how long a broker may be silent before it is pinged.
func (p *Patience) Keepalive() time.Duration { return time.Duration(p.keepalive.Load()) }

// Expect shortens the keepalive for a caller that needs a response within the given time, so that a
// silent connection is closed early enough to retry on others.
func (p *Patience) Expect(within time.Duration) {
	// Use a little less than an equal share, to leave time to detect the failure and reconnect.
	want := int64(max(within/(silentKeepalives*triesMin+1), keepaliveMin))
	for !p.fixed {
		is := p.keepalive.Load()
		if is <= want || p.keepalive.CompareAndSwap(is, want) {
			return
		}
	}
}

// watch is the watchdog. It closes the connection if the broker is silent for three keepalives or a
// request times out.
//
// Silence is counted in ticks, not clock time, because a process that was suspended may have unread
// data from the broker.
func (c *Conn) watch() {
	every := max(min(c.options.Patience.Keepalive(), c.options.RequestTimeout)/watchFraction,
		time.Millisecond)
	every = min(every, watchIntervalMax)
	ticker := time.NewTicker(every)
	defer ticker.Stop()
	var silent time.Duration
	var activity uint64
	last := time.Now()
	for {
		select {
		case <-c.closed:
			return
		case now := <-ticker.C:
			silent += min(now.Sub(last), 2*every)
			last = now
			if latest := c.activity.Load(); latest != activity {
				silent, activity = 0, latest
			}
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
			// The broker expects traffic within its own keepalive. Ping first, so that it does not
			// have to.
			if theirs := time.Duration(c.Hello.KeepaliveMs) * time.Millisecond; theirs > 0 {
				keepalive = min(keepalive, theirs)
			}
			if silent > keepalive {
				c.ping(now)
			}
		}
	}
}

// late returns the command and elapsed time of a request that has timed out, if any. A transfer that is
// making progress restarts the timeouts, because any request may be waiting behind it.
func (c *Conn) late(now time.Time) (command proto.Command, taken time.Duration) {
	downloading, uploading := c.downloading.Swap(false), c.uploading.Swap(false)
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range c.pending {
		if (downloading || uploading) && c.traffic.Load()-r.trafficStart < aheadBytesMax {
			r.deadline = now.Add(c.options.RequestTimeout + r.Wait)
		}
		if now.After(r.deadline) {
			return r.Message.Command(), now.Sub(r.deadline) + c.options.RequestTimeout + r.Wait
		}
	}
	return 0, 0
}

// ping sends a PING, at most once per period of silence.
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

// GiveUp ends a connection to a silent broker as if it had broken.
func (c *Conn) GiveUp() {
	c.fail(c.disconnected(errors.New("the broker stopped responding while other brokers are reachable")))
}

// GiveUpUnlessHeard sends a PING, and calls GiveUp if the broker shows no activity within the given time.
func (c *Conn) GiveUpUnlessHeard(within time.Duration) {
	before := c.activity.Load()
	c.ping(time.Now())
	time.AfterFunc(within, func() {
		c.mu.Lock()
		silent := c.pinged && c.activity.Load() == before
		c.mu.Unlock()
		if silent {
			c.GiveUp()
		}
	})
}
