package port

import (
	"cmp"
	"math"
	"time"
)

// DeferralMax is how long a write that nobody waits for may wait for another commit. A shard whose messages are
// further apart has time for a commit between them (ADR 9).
const DeferralMax = 5 * time.Millisecond

// Deferral times the writes that clients have marked as deferrable. They wait for the shard's next message and
// share its commit, because a commit of their own would delay that message.
type Deferral struct {
	until      int64 // monotonic; 0 unless writes are waiting
	messagesIn int64 // the shard's count at the previous call of NewMessages
}

// Start begins the wait, unless other writes are already waiting.
func (d *Deferral) Start(s *Shard) { d.until = cmp.Or(d.until, s.Now+int64(DeferralMax)) }

// End records that no write is waiting anymore.
func (d *Deferral) End() { d.until = 0 }

// Waiting reports whether writes are waiting.
func (d *Deferral) Waiting() bool { return d.until != 0 }

// Expire makes the waiting writes due now.
func (d *Deferral) Expire(s *Shard) { d.until = s.Now }

// Due returns the monotonic time at which the wait expires, or math.MaxInt64 if no write is waiting.
func (d *Deferral) Due() int64 { return cmp.Or(d.until, math.MaxInt64) }

// Expired reports whether the writes must get a commit of their own.
func (d *Deferral) Expired(s *Shard) bool { return s.Stopping || s.Now >= d.Due() }

// NewMessages reports whether the shard has appended messages since the previous call.
func (d *Deferral) NewMessages(s *Shard) bool {
	before := d.messagesIn
	d.messagesIn = s.Stats.MessagesIn
	return d.messagesIn != before
}
