package schedule

import (
	"errors"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
)

// refusalsMax is how often a device may refuse a read before that counts as damage. With waits
// that grow by retryWait it takes five minutes.
const refusalsMax = 250

// reader reads the log for a part that asks in each step until it has its batches. It copies them,
// so that it holds no slab and can be dropped at any time.
type reader struct {
	*writer
	read       segment.Read
	busy, done bool
	batches    []byte      // empty where the log is damaged
	next       core.Offset // behind them, or behind the damage
	retryAt    int64
	refusals   int64
}

// load says whether the batches from an offset on are there; if not, a step follows.
func (r *reader) load(offset, limit core.Offset) bool {
	if r.done = r.done && r.read.Offset == offset; r.done || r.busy {
		return r.done
	}
	if r.Shard.Now < r.retryAt {
		r.wakeIn(r.retryAt - r.Shard.Now)
		return false
	}
	r.read.Log, r.read.Owner, r.read.Unseen = r.Log, r, true
	r.read.Offset, r.read.Limit, r.read.BytesMax = offset, limit, stepBytesMax
	if r.busy = true; r.Shard.Store.Read(&r.read) {
		r.ReadDone(&r.read)
	}
	return r.done
}

// value is load for a record that the engine has written. It is nil when that is damaged, and good
// until another is asked for.
func (r *reader) value(offset core.Offset) (value []byte, loaded bool) {
	if !r.load(offset, offset+1) || len(r.batches) == 0 {
		return nil, r.done
	}
	it := &r.Shard.Records
	core.Assert(it.Reset(r.batches, 0) == nil && it.Next(), "the table must point to an existing record")
	return it.Record().Value, true
}

// release gives up what was read.
func (r *reader) release() { r.batches, r.done = nil, false }

// ReadDone takes what was found.
func (r *reader) ReadDone(read *segment.Read) {
	defer read.Release()
	if r.busy = false; r.ended {
		return
	}
	r.wake()
	r.batches, r.next = r.batches[:0], read.Next
	if read.Err != nil {
		r.next = r.behindDamage()
	} else {
		for _, slice := range read.Slices {
			r.batches = append(r.batches, slice...)
		}
	}
	if r.done = r.next > read.Offset; r.done {
		r.refusals = 0
	} else {
		r.retryAt = r.Shard.Now + (1+r.refusals)*retryWait
	}
}

// behindDamage is where to go on after a failed read: at the same offset, unless what lay there is
// lost for good. One bad block must not stop all other messages.
func (r *reader) behindDamage() core.Offset {
	err, offset := r.ReadError(&r.read), r.read.Offset
	if start := r.Replica.LogStartOffset(); offset < start {
		return start // consumed meanwhile, or by an op that damage has taken
	}
	if err.Code != proto.CodeCorruptRecord {
		return offset
	}
	// A read that the device has refused is told as damage too, and the next one may succeed.
	r.refusals++
	certain := slices.ContainsFunc(r.Log.Damaged(), func(d segment.DamageRange) bool {
		return d.Start <= offset && offset < d.Next && !errors.Is(d.Cause, format.ErrUnreadable)
	})
	if !certain && r.refusals < refusalsMax {
		return offset
	}
	r.shared.Counts.ScheduledDamages++
	r.Shard.Ports.Log.Error("scheduled messages are corrupt and will not be delivered",
		"topic", r.Topic.Name, "error", r.read.Err)
	return max(offset+1, core.Offset(err.Damage.NextOffset))
}
