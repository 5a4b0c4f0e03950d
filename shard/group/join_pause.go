package group

import (
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// An offset reset takes two steps: FENCE_GROUP returns an epoch, and the client then seeks in each
// partition with that epoch. A member that the fence removed would rejoin at once, claim the
// partitions under a higher epoch, and make the seeks fail. The coordinator therefore rejects joins
// for a short time after a fence that removed members. Clients retry, as they do during a failover.
//
// The pause is not stored. If the coordinator changes during a reset, a seek can still get
// STALE_EPOCH.

const (
	// joinPauseTime is how long the pause lasts after each step of a reset.
	joinPauseTime = int64(2 * time.Second)

	// joinPauseMax limits the whole pause after a fence, however many steps follow.
	joinPauseMax = int64(30 * time.Second)
)

var errJoinsPaused = &proto.Error{Code: proto.CodePartitionUnavailable,
	Text: "the group's offsets are being reset: try again in a moment"}

// joinPause is the time during which a group accepts no members. Its times are monotonic, and the
// zero value is no pause.
type joinPause struct {
	epoch        int64 // of the fence that started it
	until, limit int64
}

func (p *joinPause) start(epoch, now int64) {
	*p = joinPause{epoch: epoch, until: now + joinPauseTime, limit: now + joinPauseMax}
}

// restart starts the pause again when its fence gets a response, so that a slow fsync of the
// group's record does not use up the client's time.
func (p *joinPause) restart(epoch, now int64) {
	if p.epoch == epoch {
		p.start(epoch, now)
	}
}

func (p *joinPause) active(now int64) bool { return p.until != 0 && now < p.until }

// extend prolongs a pause that is still active.
func (p *joinPause) extend(now int64) {
	if p.active(now) {
		p.until = min(now+joinPauseTime, p.limit)
	}
}

// groupToJoin finds or creates the group that a client wants to join.
func (c *Coordinator) groupToJoin(name string, kind Kind, member, instance string) (*groupState, *proto.Error) {
	if e := c.ByName[name]; e != nil {
		if e.joinPause.active(c.shard().Now) {
			return nil, errJoinsPaused
		}
		if err := c.reserveMember(e, member, instance); err != nil {
			return nil, err
		}
	}
	return c.getOrCreate(name, kind)
}
