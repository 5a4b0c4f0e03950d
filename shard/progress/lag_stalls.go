package progress

import (
	"math"
	"time"

	"github.com/pulsemq/pulsemq/shard/progress/offsetstate"
)

// A partition counts as active for this long after its last request. A worker only needs time to
// reconnect. A busy consumer sends no requests, so it gets Kafka's default max.poll.interval.ms.
const (
	workerActiveNanos   = int64(time.Minute)
	consumerActiveNanos = int64(5 * time.Minute)
)

// activity describes a group's recent work in one partition.
type activity struct {
	active       bool  // a client has recently asked for messages or committed
	stalledNanos int64 // the time since the group's last progress, or 0 if it can't make any
	// uncommitted is set if a consumer group has messages, and has never committed. Other clients' requests
	// then count as its progress.
	uncommitted bool
}

// Stall describes a group that has left a topic's messages waiting. Each field is the maximum over the partitions.
type Stall struct {
	// WaitingNanos is how long messages have waited without a commit or a worker. Other readers don't affect it.
	WaitingNanos int64
	// IdleNanos is the time since the group's last progress, which can be earlier than the messages.
	IdleNanos int64
}

// queueActivity returns the activity of a queue group. A busy or rate-limited worker stays subscribed,
// so only a partition without workers stalls.
func queueActivity(s *QueueStats) activity {
	a := activity{active: s.Leased > 0 || s.IdleNanos < workerActiveNanos}
	if s.Ready > 0 && s.Leased == 0 && s.Paused == 0 && s.BreakerOpen == 0 {
		a.stalledNanos = s.IdleNanos
	}
	return a
}

// consumerActivity returns the activity of a consumer group. A fetch doesn't name its group, so every
// reader of the partition counts as a possible member.
func (cs *Log) consumerActivity(s *offsetstate.State, hasMessages bool) (a activity) {
	sinceRequest, sinceCommit := int64(0), int64(math.MaxInt64)
	if s.Time != 0 {
		sinceCommit = max(0, cs.shard.Age(s.Time*int64(time.Millisecond)))
	}
	if cs.Demand != nil {
		sinceRequest = cs.Demand.IdleNanos()
	}
	a.active = min(sinceRequest, sinceCommit) < consumerActiveNanos
	switch {
	case !hasMessages:
	case s.Time == 0: // some groups never commit
		a.stalledNanos, a.uncommitted = sinceRequest, true
	default:
		a.stalledNanos = sinceCommit
	}
	return a
}

// addStall records how long a group has left a partition's messages waiting, given the age of the oldest.
func (l *lagPass) addStall(p *Log, g *lagging, age int64) {
	stalled := min(g.stalledNanos, age)
	waiting := stalled
	if g.uncommitted {
		waiting = age
	}
	if waiting <= 0 || p.Topic.Config.Mirror {
		return
	}
	l.sum(g.group).Add(&Lag{StalledNanos: stalled})
	reader := Reader{g.group, p.Topic.Name}
	if longest, known := l.stalls[reader]; known || len(l.stalls) < readersMax {
		l.stalls[reader] = Stall{max(longest.WaitingNanos, waiting), max(longest.IdleNanos, g.stalledNanos)}
	}
}
