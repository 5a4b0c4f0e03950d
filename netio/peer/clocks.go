package peer

import (
	"cmp"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
)

// clockMonitor compares this node's wall clock with those of its peers. It sets the clock that the
// shards read to the time that the cluster agrees on. Times are stored as offsets from the local
// monotonic clock, so a peer's last reading stays valid while that peer is down.
type clockMonitor struct {
	clock   *core.ClusterClock
	log     *slog.Logger
	newNode bool // the node started with a data directory that belonged to no cluster
	// latest is the newest wall-clock time recorded in the data directory, as of startup. It is an
	// absolute time, whereas the other times here are offsets from the monotonic clock.
	latest int64
	// ceiling is latest plus storage.clock-jump-max. A clock beyond it has jumped ahead.
	ceiling int64

	// mu guards the fields below. Link threads use them when a connection opens, so that a node
	// corrects its clock before it stores another node's data.
	mu        sync.Mutex
	members   []core.Broker  // nil until this node is one of them
	readings  []clockReading // at most link.NodesMax
	confirmed int64          // the time that a majority last agreed on; 0 if none has yet
	skewed    bool           // as last logged
	sorted    []int64        // reused
}

// clockReading is a peer's latest report.
type clockReading struct {
	node         core.NodeID
	wall, agreed int64
	behindSince  int64 // when later reports began to be behind this one; monotonic, or 0
}

// A ping that was delayed, for example because this node stalled, shows a clock that is behind by that delay.
// A partition would time its retries by that error for as long as this node leads it. So a report that is more
// than lateReport behind the previous one counts only once that has lasted for lateReportWait.
const (
	lateReport     = 10 * time.Millisecond
	lateReportWait = time.Second
)

// update replaces the reading with a newer one, unless that may only be late.
func (r *clockReading) update(next clockReading, now int64, skewMax time.Duration) {
	if behind := time.Duration(r.wall - next.wall); behind > lateReport && behind <= skewMax {
		if r.behindSince = cmp.Or(r.behindSince, now); time.Duration(now-r.behindSince) < lateReportWait {
			return
		}
	}
	*r = next
}

func (c *clockMonitor) setMembers(members []core.Broker) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.members = members
}

// Time returns what this node reports to its peers.
func (c *clockMonitor) Time() link.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := link.Time{Wall: c.clock.Machine.Now()}
	if c.confirmed != 0 {
		t.Agreed = c.confirmed + c.clock.Monotonic()
	}
	return t
}

// Reported is called with the time that a peer has reported, and stores it.
func (c *clockMonitor) Reported(peer *link.Hello, t link.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.clock.Monotonic()
	r := clockReading{node: peer.Node, wall: t.Wall - now}
	if t.Agreed != 0 {
		r.agreed = t.Agreed - now
	}
	if i := slices.IndexFunc(c.readings, func(o clockReading) bool { return o.node == r.node }); i >= 0 {
		c.readings[i].update(r, now, c.clock.SkewMax)
	} else if len(c.readings) < link.NodesMax {
		c.readings = append(c.readings, r)
	}
	c.chooseTime()
}

// chooseTime selects the time that this node uses. It takes the first of these that is available:
//
//   - the median of the clocks, if a majority of the members is close to it;
//   - the most recent time that this node saw a majority agree on;
//   - the agreed time that a peer reports.
//
// Without any of those, the node trusts its own clock, because a peer's may have been reset.
// Retention is still safe, because core.SteadyClock checks the clock against the data directory.
//
// There are three exceptions to trusting its own clock. A node with an empty data directory has
// nothing to check against, so it uses the lower median of the clocks, which expires nothing early.
// A node whose clock has jumped back uses the earliest peer clock that has not jumped back. If it
// used its own, it would reject producers, or give messages timestamps so old that the next leader
// would delete them. A node whose clock has jumped ahead uses the median if that has not jumped, unless
// its own clock is synchronized. Other nodes could not tell the age of messages with its timestamps.
func (c *clockMonitor) chooseTime() {
	own := c.clock.Machine.Now() - c.clock.Monotonic()
	c.sorted = append(c.sorted[:0], own)
	adopted := int64(0)
	for _, r := range c.readings {
		c.sorted, adopted = append(c.sorted, r.wall), cmp.Or(adopted, r.agreed)
	}
	slices.Sort(c.sorted)
	median, agreeing := c.sorted[(len(c.sorted)-1)/2], 0
	for _, wall := range c.sorted {
		if time.Duration(wall-median).Abs() <= c.clock.SkewMax {
			agreeing++
		}
	}
	if c.members != nil && 2*agreeing > max(len(c.members), len(c.sorted)) {
		c.confirmed = median
	}
	fallback := own
	floor := c.latest - c.clock.Monotonic() - int64(c.clock.SkewMax)
	jumpedAhead := own > c.ceiling && floor <= median && median <= c.ceiling
	if c.newNode || jumpedAhead && !c.synced() {
		fallback = median
	} else if i, _ := slices.BinarySearch(c.sorted, floor); own < floor && i < len(c.sorted) {
		fallback = c.sorted[i]
	}
	c.clock.Agree(cmp.Or(c.confirmed, adopted, fallback))
	if c.confirmed != 0 || adopted != 0 || fallback != own && !c.newNode {
		c.clock.Confirmed.Store(true)
	}

	disputed := max(own-c.sorted[0], c.sorted[len(c.sorted)-1]-own)
	if c.confirmed != 0 || adopted != 0 || time.Duration(disputed) <= c.clock.SkewMax {
		disputed = 0
	}
	c.clock.Disputed.Store(disputed)
}

// synced reports whether a time service keeps this machine's clock right.
func (c *clockMonitor) synced() bool {
	machine, ok := c.clock.Machine.(core.SyncedClock)
	return ok && machine.Synced()
}

// tick drops the readings of nodes that are not members, and logs when the clock's state changes.
func (c *clockMonitor) tick() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.readings = slices.DeleteFunc(c.readings, func(r clockReading) bool {
		return c.members != nil && !slices.ContainsFunc(c.members, func(b core.Broker) bool { return b.ID == r.node })
	})
	c.chooseTime()
	ahead := c.clock.Correction()
	switch skewed := ahead != 0; {
	case skewed && !c.skewed:
		c.log.Error("this node's clock differs from the other nodes' clocks; until it is fixed, this node uses their time and gives up leadership",
			"ahead_seconds", ahead/1e9)
	case !skewed && c.skewed:
		c.log.Info("this node's clock agrees with the other nodes' clocks again")
	}
	c.skewed = ahead != 0
}
