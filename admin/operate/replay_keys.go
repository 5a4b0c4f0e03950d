package operate

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

// replayKeysMax is how many keys one pass over a compacted partition looks for.
const replayKeysMax = 16 << 10

var fieldSeed = maphash.MakeSeed()

// fieldHash returns the hash of a key or a value, or 0 if it is null.
func fieldHash(field []byte) uint64 {
	if field == nil {
		return 0
	}
	return maphash.Bytes(fieldSeed, field)
}

// partitionKeys has a compacted partition's newest values of the keys in Replay.keys.
type partitionKeys struct {
	values map[uint64]keyValue // by the key's hash, as of next
	next   int64
	groups []groupProgress
	check  int  // Replay.checks when it was last updated
	denied bool // the caller may not read the topic
}

// keyValue describes a key's newest message.
type keyValue struct {
	offset    int64 // if own is set, that of the original job
	timestamp int64
	hash      uint64
	replayed  bool   // it is a copy of an older message
	own       bool   // this replay has sent it
	group     string // if own is set, the only queue group that runs it, or ""
}

// outOfTime reports whether a dry run has used up its time for checking keys.
func (r *Replay) outOfTime() bool {
	return !r.keysDeadline.IsZero() && time.Now().After(r.keysDeadline)
}

// collectKeys makes sure that r.keys has the keys of a round. It adds those of the following dead letters, so that
// a destination is not read again for every round.
func (r *Replay) collectKeys(ctx context.Context, s *DeadLetterStates, round []roundLetter) error {
	if !slices.ContainsFunc(round, func(l roundLetter) bool {
		return r.destinations[l.message.Topic].compacted && !r.keys[fieldHash(l.message.Key)]
	}) {
		return nil
	}
	for _, to := range r.destinations {
		for _, g := range to.guards {
			g.keys = partitionKeys{}
		}
	}
	r.keys = map[uint64]bool{}
	for _, l := range round {
		r.keys[fieldHash(l.message.Key)] = true
	}
	ahead := *s
	ahead.start = round[len(round)-1].offset + 1
	return ahead.read(ctx, r.client, !r.options.Again, nil, func(l *DeadLetter) bool {
		if AllHold(r.options.Filters, l) {
			r.keys[fieldHash(l.Key)] = true
		}
		return len(r.keys) < replayKeysMax && !r.outOfTime()
	})
}

// readKeys reads the messages that the partition has received since the last call.
func (g *partitionGuard) readKeys(ctx context.Context) (err error) {
	if g.replay.outOfTime() {
		return nil
	}
	k := &g.keys
	if k.groups, err = g.groups(ctx); err != nil {
		return err
	}
	p, err := g.describe(ctx, true)
	if err != nil || max(k.next, p.LogStartOffset) >= p.HighWatermark {
		return err
	}
	from := max(k.next, p.LogStartOffset)
	k.next = p.HighWatermark
	return readRange(ctx, g.replay.client, g.topic, g.number, from, k.next, func(r *pulsemq.Record) bool {
		if key := fieldHash(r.Key); g.replay.keys[key] {
			v := keyValue{offset: r.Offset, timestamp: r.Timestamp.UnixMilli(), hash: fieldHash(r.Value),
				replayed: slices.ContainsFunc(r.Headers, func(h pulsemq.Header) bool { return h.Key == proto.HeaderGroup })}
			if last := k.values[key]; !last.own || last.hash != v.hash || last.timestamp != v.timestamp {
				k.values[key] = v
			}
		}
		return !g.replay.outOfTime()
	})
}

// updateKeys catches up with the partition, once for each round.
func (g *partitionGuard) updateKeys(ctx context.Context) (err error) {
	k := &g.keys
	if k.denied || k.check == g.replay.checks {
		return nil
	}
	if k.check = g.replay.checks; k.values == nil {
		k.values = map[uint64]keyValue{}
		err = g.readKeys(ctx) // this pass can be long, so another one follows
	}
	if err == nil {
		err = g.readKeys(ctx)
	}
	if k.denied = errors.Is(err, pulsemq.ErrNotAllowed); k.denied {
		return nil
	}
	return err
}

// keysCheckedUntil returns the offset from which the broker has to check a partition's keys.
func (r *Replay) keysCheckedUntil(topic string, partition uint32) int64 {
	if g := r.destinations[topic].guards[partition]; g != nil && !g.keys.denied {
		return g.keys.next
	}
	return 0
}

// claimKey records a letter as its key's newest value, or returns why it must not become that.
func (g *partitionGuard) claimKey(ctx context.Context, l *roundLetter) (objection string, _ error) {
	m, k := l.message, &g.keys
	if !g.to.compacted || m.Key == nil {
		return "", nil
	}
	if err := g.updateKeys(ctx); err != nil {
		return "", err
	}
	if k.denied && !g.replay.options.mustCheckKeys {
		return "", nil
	}
	if k.denied {
		return fmt.Sprintf("could replace a newer value of its key in the compacted topic %s; to check that, the replay needs the consume permission on that topic", g.topic), nil
	}
	if g.replay.outOfTime() {
		g.replay.done.Unchecked = fmt.Sprintf("there was not enough time to check all keys in the compacted topic %s", g.topic)
		return "", nil
	}
	key := fieldHash(m.Key)
	claim := keyValue{offset: l.job.Offset, timestamp: m.Timestamp.UnixMilli(), hash: fieldHash(m.Value),
		replayed: true, own: true, group: m.ReplayGroup}
	if v, found := k.values[key]; found {
		// An older release's restore may have renumbered the offsets, so they can't be compared with the dead letter's.
		// In the job's own topic, any ordinary message that has outlived the job is newer.
		older := (v.replayed || l.job.Topic != g.topic) && v.timestamp < claim.timestamp ||
			v.own && v.offset < claim.offset && v.timestamp == claim.timestamp
		if v.hash != claim.hash && !older {
			return fmt.Sprintf("would replace a newer value of its key in the compacted topic %s; discard the message, or replay it to another topic", g.topic), nil
		}
		if group := k.displacedGroup(v, claim); slices.Contains(g.to.hidden, group) {
			return fmt.Sprintf("could replace an unfinished job with its key in the compacted topic %s; %s", g.topic, g.replay.deny(group)), nil
		} else if group != "" {
			return fmt.Sprintf("would replace an unfinished job with its key in the compacted topic %s; try again when group %q has finished that job", g.topic, group), nil
		}
	}
	k.values[key] = claim
	return "", nil
}

// displacedGroup returns a queue group that still needs a value, and would not run the one that replaces it. As in a
// requeue, one group's jobs with the same key are sent in order.
func (k *partitionKeys) displacedGroup(old, next keyValue) string {
	for _, p := range k.groups {
		needs := old.own && (old.group == "" || old.group == p.Group) || !old.own && p.mayNeed(old.offset)
		getsCopy := (old.own || old.hash == next.hash) && (next.group == "" || next.group == p.Group)
		if needs && !getsCopy {
			return p.Group
		}
	}
	return ""
}
