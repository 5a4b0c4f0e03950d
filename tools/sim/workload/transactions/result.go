package transactions

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// Each batch of a result has two records. The first has a unique key, so compaction keeps it. The
// second has one of a few shared keys. Inputs all have inputKey, and plain producers use other keys.
const (
	inputKey        = "i"
	uniqueKeyPrefix = "u"
	sharedKeyPrefix = "s"
)

// result is what an application made of some inputs. Consumers must get all of its batches or none.
type result struct {
	app       *application
	number    int
	partition uint32  // of the inputs
	inputs    []int64 // their offsets
	batches   []*resultBatch
	attempts  []*transaction // more than one only if a client sends the same records again
	seen      bool           // a consumer got one of its records, or its offset was the group's

	stagedBeforeChange bool // its offset or jobs were stored before an operator changed the group
	uncertain          bool // the cluster has since lost history, so it may be partly applied
}

// resultBatch is one batch of a result.
type resultBatch struct {
	result    *result
	output    *output
	batch     proto.Batch // without a producer
	sharedKey string
	offset    int64 // where a consumer got it, or -1
}

// transaction is one attempt to commit a result, as its client saw it.
type transaction struct {
	*result
	offsets      []int64 // where each batch was acknowledged, or -1
	scratch      *output // the scratch topic that has stored one of its batches
	afterHealing bool
	endedAt      int64 // when its client learned the outcome, or 0

	commitRequested, knownCommitted, knownAborted bool
}

func (r *result) String() string {
	return fmt.Sprintf("result %d (%s, inputs %d/%v)", r.number, r.app.name, r.partition, r.inputs)
}

// addBatch adds a batch whose values name the result and the batch.
func (r *result) addBatch(o *output) {
	run := r.app.Run
	b := &resultBatch{result: r, output: o, offset: -1,
		sharedKey: sharedKeyPrefix + strconv.Itoa(run.Random.IntN(4))}
	value := append(binary.BigEndian.AppendUint32(nil, uint32(r.number)), byte(len(r.batches)))
	run.Builder.Reset(proto.CodecNone)
	for _, key := range []string{uniqueKeyPrefix + string(value), b.sharedKey} {
		run.AppendRecord(&proto.Record{Timestamp: run.Clock.Now() / 1e6, Key: []byte(key), Value: value})
	}
	b.batch = run.BuildBatch()
	r.batches = append(r.batches, b)
}

// batchOf returns the batch that a record belongs to, or nil if the record is no result.
func (r *Run) batchOf(record *proto.Record) *resultBatch {
	if kind := string(record.Key[:1]); kind != uniqueKeyPrefix && kind != sharedKeyPrefix {
		return nil
	}
	return r.results[binary.BigEndian.Uint32(record.Value)].batches[record.Value[4]]
}

// acked records that a batch is durable at an offset, which it must never share with another.
func (t *transaction) acked(index int, offset int64) {
	b := t.batches[index]
	o := b.output
	if other := o.stored[offset]; other != nil && other != b {
		o.Fail("inconsistent offsets: %v and %v are both acknowledged at %d", other.result, t.result, offset)
	}
	o.run.notef("%v: batch %d is at %d/%d", t.result, index, o.Number, offset)
	t.offsets[index], o.stored[offset], o.storedEnd = offset, b, max(o.storedEnd, offset+2)
}

func (t *transaction) mayCommit() bool { return t.commitRequested && !t.knownAborted }

func (r *result) mayBeCommitted() bool {
	return slices.ContainsFunc(r.attempts, (*transaction).mayCommit)
}

// committed reports whether any client has learned that the result is committed.
func (r *result) committed() bool {
	return r.seen || slices.ContainsFunc(r.attempts, func(t *transaction) bool { return t.knownCommitted })
}

// endedBy reports whether the client had learned the outcome of every attempt by a time.
func (r *result) endedBy(at int64) bool {
	return !slices.ContainsFunc(r.attempts, func(t *transaction) bool { return t.endedAt == 0 || t.endedAt > at })
}

// setAborted runs when a client or an operator learns of an abort.
func (t *transaction) setAborted() {
	if t.knownAborted = true; t.knownCommitted || t.seen && !t.mayBeCommitted() {
		t.app.Fail("aborted read: %v has taken effect, but is reported as aborted", t.result)
	}
}

func (t *transaction) setCommitted() {
	if t.knownCommitted = true; t.knownAborted {
		t.app.Fail("aborted read: %v is committed after an operator has aborted it", t.result)
	}
}

// sawOffset checks a group's committed offset, whose metadata is the number of its result. It returns
// where a consumer starts.
func (a *application) sawOffset(partition uint32, offset int64, metadata string) int64 {
	if offset < 0 || offset == 0 && metadata == "" { // the latter is a reset
		return 0
	}
	number, err := strconv.Atoi(metadata)
	if err != nil || number >= len(a.Run.results) {
		a.Fail("group %s is at %d with metadata %q, which no client has sent", a.group, offset, metadata)
		return 0
	}
	switch r := a.Run.results[number]; {
	case !r.mayBeCommitted():
		a.Fail("aborted offset: group %s is at %d/%d by %v", a.group, partition, offset, r)
	case r.app != a && r.app.group == a.group || a.change == groupDeleted && r.stagedBeforeChange && !r.uncertain:
		a.Fail("discarded offset: group %s is at %d/%d by %v, although it was reset or deleted", a.group,
			partition, offset, r)
	case r.app != a || r.partition != partition || !slices.Contains(r.inputs, offset-1):
		a.Fail("group %s is at %d/%d, which %v did not commit", a.group, partition, offset, r)
	default:
		r.seen = true
	}
	return offset
}

func (a *application) offsetRequest(partition uint32) *proto.FetchOffsetsRequest {
	return &proto.FetchOffsetsRequest{Group: a.group,
		Items: []proto.FetchOffsetsItem{{TopicID: a.inputs.ID, Partition: partition, OwnerEpoch: -1}}}
}

// watchOffsets polls the group's offsets until the run is healed, because the next commit would
// cover up an aborted offset.
func (a *application) watchOffsets() {
	var poll func()
	poll = func() {
		h := world.Pick(a.World, a.inputs.Partitions...)
		a.watcher.callNative(client.NativePartition(h), a.offsetRequest(h.Number), func(m proto.Message, e *proto.Error) {
			if e == nil {
				r := &m.(*proto.FetchOffsetsResponse).Items[0]
				a.sawOffset(h.Number, r.Committed, r.Metadata)
			}
			if !a.Healed {
				a.After(a.Between(0, 100e6), poll)
			}
		})
	}
	poll()
}
