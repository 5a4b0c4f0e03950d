package handover

import (
	"encoding/binary"
	"math"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/queue/limit"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

const (
	// itemsMax bounds each list in an encoded section, and thus the receiver's work in one turn.
	itemsMax = 2048
	// bodyBytes is the size at which a body takes no more sections.
	bodyBytes = 32 << 10
)

// Section is the state of one window of a data partition, or of one limiter of a coordinator. Encode splits a
// large one, and only its final part has Last and the fields after it.
type Section struct {
	Group    string
	Level    uint8
	Identity uint64
	Jobs     []window.MovedJobs
	Keys     []window.KeyWait
	Shares   []limit.Share

	Last         bool
	OtherKeyWait int64
	Limiter      limit.State
}

// Encode returns the bodies of the messages that carry the sections, in order.
func Encode(epoch core.LeaderEpoch, sections []Section) (bodies [][]byte) {
	for _, rest := range sections {
		for more := true; more; {
			s := rest
			s.Jobs, s.Keys, s.Shares = cut(&rest.Jobs), cut(&rest.Keys), cut(&rest.Shares)
			more = len(rest.Jobs)+len(rest.Keys)+len(rest.Shares) > 0
			s.Last = s.Last && !more
			if len(bodies) == 0 || len(bodies[len(bodies)-1]) >= bodyBytes {
				bodies = append(bodies, appendNumbers(nil, int64(epoch)))
			}
			bodies[len(bodies)-1] = s.append(bodies[len(bodies)-1])
		}
	}
	return bodies
}

// cut removes the first items of a list, and returns them.
func cut[T any](list *[]T) (first []T) {
	n := min(len(*list), itemsMax)
	first, *list = (*list)[:n], (*list)[n:]
	return first
}

func (s *Section) append(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(appendNumbers(appendGroup(b, s.Group), int64(s.Level)), s.Identity)
	b = appendNumbers(b, int64(len(s.Jobs)))
	for _, j := range s.Jobs {
		b = appendNumbers(b, j.Base, j.Next-j.Base, int64(j.State), int64(j.Attempts), j.Wait)
	}
	b = appendNumbers(b, int64(len(s.Keys)))
	for _, k := range s.Keys {
		b = appendNumbers(binary.BigEndian.AppendUint64(b, k.Hash), k.Wait)
	}
	b = appendNumbers(b, int64(len(s.Shares)))
	for _, p := range s.Shares {
		b = appendNumbers(b, int64(p.Partition), int64(p.Epoch), int64(p.Number), int64(p.Responded),
			int64(p.Held), int64(p.Wanted), int64(p.Inherited))
	}
	if b = appendNumbers(b, bit(s.Last)); !s.Last {
		return b
	}
	l := &s.Limiter
	return appendNumbers(b, s.OtherKeyWait, l.WarmUp, l.TokenWait, bit(l.BreakerOpen), bit(l.BreakerEvaluated),
		l.BreakerAge, int64(l.Succeeded), int64(l.Failed))
}

// Parse decodes one of the bodies from Encode.
func Parse(body []byte) (epoch core.LeaderEpoch, sections []Section, ok bool) {
	r := reader{core.Decoder{Rest: body}}
	for epoch = core.LeaderEpoch(r.number(math.MaxInt32)); len(r.Rest) > 0; {
		sections = append(sections, r.section())
	}
	return epoch, sections, !r.Failed
}

func (r *reader) section() Section {
	s := Section{Group: r.group(), Level: uint8(r.number(core.QueuePrioritiesMax - 1)), Identity: r.U64()}
	for range r.length(itemsMax) {
		s.Jobs = append(s.Jobs, window.MovedJobs{Range: r.offsets(),
			State:    window.MovedState(r.number(uint64(window.MovedUnknown))),
			Attempts: uint16(r.number(window.AttemptsMax)), Wait: r.wait()})
	}
	for range r.length(itemsMax) {
		k := window.KeyWait{Hash: r.U64(), Wait: r.wait()}
		r.Require(k.Hash != 0)
		s.Keys = append(s.Keys, k)
	}
	for range r.length(itemsMax) {
		s.Shares = append(s.Shares, limit.Share{Partition: core.PartitionID(r.number(math.MaxUint64)),
			Epoch: core.LeaderEpoch(r.number(math.MaxInt32)), Number: r.number(math.MaxUint64),
			Responded: r.count(), Held: r.count(), Wanted: r.count(), Inherited: r.count()})
	}
	if s.Last = r.flag(); s.Last {
		s.OtherKeyWait = r.wait()
		s.Limiter = limit.State{WarmUp: r.wait(), TokenWait: r.wait(), BreakerOpen: r.flag(),
			BreakerEvaluated: r.flag(), BreakerAge: r.wait(), Succeeded: r.count(), Failed: r.count()}
	}
	return s
}
