package transactions

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// Check runs after healing. After a failure, the remaining steps do nothing.
func (r *Run) Check() {
	if r.lostEntry {
		if r.readWhatIsLeft(); !r.nothingLost() {
			r.Plan.SkipShutdown = true
			return
		}
		r.Count(eventAuditAfterCorruption)
	}
	r.Await(world.HealTime, func() string {
		for _, a := range r.applications {
			if !a.finished {
				return fmt.Sprintf("%s commits nothing; last error: %s", a.name, r.lastError)
			}
		}
		if r.running > 0 || r.Changes > 0 {
			return "a client or an operator still waits for a response; last error: " + r.lastError
		}
		return ""
	})
	r.Calm = true
	r.Await(world.HealTime, func() string { return cmp.Or(r.AllServe(), r.Changed(), r.Written()) })
	r.faults.WithFullMemory(r.awaitNothingOpen)
	var logs [2]*finalLog
	for i, o := range r.outputs {
		logs[i] = o.readFinalLog()
	}
	for _, result := range r.results {
		if r.Failed == nil && result.committed() && !result.uncertain {
			result.auditBatches(logs)
		}
	}
	for _, a := range r.applications {
		a.auditInputs(logs)
	}
	for i, o := range r.outputs {
		o.auditOtherReaders(logs[i])
	}
	if r.reportedLoss() && r.AbandonedAt == 0 {
		r.Fail("false alarm: a broker warns of a partly applied transaction, although nothing was lost")
	}

}

// awaitResponse repeats a request until its response is accepted.
func (r *Run) awaitResponse(problem string, to client.Destination, request proto.Message,
	accept func(proto.Message) bool) {
	k, accepted := r.newOperator(), false
	var last proto.Message
	var ask func()
	ask = func() {
		k.callNative(to, request, func(m proto.Message, e *proto.Error) {
			if last, accepted = m, e == nil && accept(m); !accepted {
				r.After(100e6, ask)
			}
		})
	}
	ask()
	if !r.Until(r.Clock.Elapsed+world.HealTime, func() bool { return accepted }) {
		r.Fail("%s; last response: %+v; last error: %s\n%s", problem, last, r.lastError, r.Describe())
	}
	k.disconnect()
}

// awaitNothingOpen waits until the coordinators and the partitions have finished every transaction.
func (r *Run) awaitNothingOpen() {
	coordinators := map[uint32]bool{}
	for producer := range r.producers {
		coordinators[uint32(producer.ID.Coordinator())] = true
	}
	for _, number := range slices.Sorted(maps.Keys(coordinators)) {
		r.awaitResponse("hanging: a coordinator has an unfinished transaction",
			client.Destination{Topic: core.TransactionsTopic, Partition: number},
			&proto.DescribeTransactionsRequest{Partition: number, OpenOnly: true},
			func(m proto.Message) bool { return len(m.(*proto.DescribeTransactionsResponse).Transactions) == 0 })
	}
	for _, o := range r.outputs {
		r.awaitResponse(fmt.Sprintf("hanging: the stable offset of %v stays below its end", o.History),
			client.NativePartition(o.History), &proto.ListOffsetsRequest{Items: []proto.ListOffsetsItem{{
				TopicID: o.Topic.ID, Partition: o.Number, LeaderEpoch: -1, Kind: proto.OffsetKindLatest}}},
			func(m proto.Message) bool {
				latest := &m.(*proto.ListOffsetsResponse).Items[0]
				return latest.ActualHighWatermark == 0 && latest.Offset >= o.storedEnd
			})
	}
}

// finalLog is a full read of an output partition after all transactions have ended.
type finalLog struct {
	start, end int64
	recordsEnd int64 // the offset after the last record
	batches    map[*resultBatch]bool
	newest     map[string]int64 // by shared key: the offset of the last batch that has it
}

func (o *output) readFinalLog() *finalLog {
	log := &finalLog{batches: map[*resultBatch]bool{}, newest: map[string]int64{}}
	var plain []client.Record
	r := o.run.NewConsumer(o.History)
	r.Take = func(b proto.Batch) {
		plain = append(plain, o.sawCommitted(r.Next, b)...)
		if b.Count() > 0 {
			log.recordsEnd = b.NextOffset()
		}
		if own, _ := o.identify(b); own != nil {
			if log.batches[own] = true; b.Count() == 2 {
				log.newest[own.sharedKey] = b.BaseOffset()
			} else {
				o.run.Count(eventCompacted)
			}
		}
	}
	if o.run.ReadAll([]*client.Consumer{r}); o.run.Failed == nil {
		o.Audit(r.Start, plain)
	}
	log.start, log.end = r.Start, r.Next
	if o.run.abortedRangesMax > 0 && o.abortedFrom(log.start) > o.run.abortedRangesMax {
		o.run.Count(eventOldRangeRead)
	}
	return log
}

// abortedFrom counts the aborted transactions that have a batch at or after an offset.
func (o *output) abortedFrom(start int64) int {
	aborted := map[*result]bool{}
	for offset, b := range o.stored {
		if offset >= start && o.hidden[offset] {
			aborted[b.result] = true
		}
	}
	return len(aborted)
}

// expired reports whether retention may have removed a batch of a committed attempt.
func (r *result) expired(index int, logs [2]*finalLog) bool {
	return slices.ContainsFunc(r.attempts, func(t *transaction) bool {
		return t.mayCommit() && t.offsets[index] < logs[r.batches[index].output.Number].start
	})
}

// auditBatches checks that all batches of a committed result are in the logs, and that compaction has
// removed a shared key only for a later committed record.
func (r *result) auditBatches(logs [2]*finalLog) {
	for i, b := range r.batches {
		switch log := logs[b.output.Number]; {
		case log.batches[b]:
			if newest, ok := log.newest[b.sharedKey]; !ok || newest < b.offset {
				b.output.Fail("lost: key %s of %v at %d, and no later record has it", b.sharedKey, r, b.offset)
			}
		case r.expired(i, logs):
			r.app.Count(eventExpired)
		case r.seen:
			b.output.Fail("torn: batch %d of %v is missing", i, r)
		default:
			b.output.Fail("lost: batch %d of %v is missing, although its commit succeeded", i, r)
		}
	}
}

// undetermined reports whether retention has removed all evidence of a result's outcome.
func (r *result) undetermined(logs [2]*finalLog) bool {
	for i := range r.batches {
		if !r.expired(i, logs) {
			return false
		}
	}
	return !r.committed()
}

// auditInputs checks that each input has one committed result if the group has committed or
// acknowledged it, and none otherwise.
func (a *application) auditInputs(logs [2]*finalLog) {
	if a.kind.resumes() { // it keeps its position in its own checkpoints
		return
	}
	for _, h := range a.inputs.Partitions {
		if a.change != groupUnchanged {
			a.auditChangedGroup(h)
			continue
		}
		consumed := a.consumedInputs(h)
		if slices.ContainsFunc(a.results, func(r *result) bool { return r.uncertain }) {
			continue
		}
		var certain, possible [inputsPerPartition][]int
		for _, r := range a.results {
			for _, offset := range r.inputs {
				if r.partition == h.Number && r.committed() {
					certain[offset] = append(certain[offset], r.number)
				} else if r.partition == h.Number && r.undetermined(logs) {
					possible[offset] = append(possible[offset], r.number)
				}
			}
		}
		for offset, results := range certain {
			if consumed(int64(offset)) && (len(results) > 1 || len(results)+len(possible[offset]) == 0) ||
				!consumed(int64(offset)) && len(results) > 0 {
				a.Fail("not exactly once: input %d/%d of %s has the results %v, and is consumed: %v",
					h.Number, offset, a.group, results, consumed(int64(offset)))
			}
		}
	}
}

// auditChangedGroup checks the transactions that had stored their offsets or acks before an operator
// changed the group. No two may have committed the same input, and a deletion must have discarded
// them all. After a reset, the successor's audit shows that they are discarded.
func (a *application) auditChangedGroup(h *client.History) {
	committed, later := map[int64]*result{}, map[int64]bool{}
	for _, r := range a.results {
		for _, offset := range r.inputs {
			switch {
			case r.partition != h.Number:
			case !r.stagedBeforeChange || r.uncertain:
				later[offset] = later[offset] || r.mayBeCommitted()
			case r.committed() && committed[offset] != nil:
				a.Fail("not exactly once: %v and %v are both committed", committed[offset], r)
			case r.committed():
				committed[offset] = r
			}
		}
	}
	if a.change != groupDeleted {
		return
	}
	consumed := a.consumedInputs(h) // for a consumer group, this checks where the offset came from
	for offset := range int64(inputsPerPartition) {
		if a.kind == nativeQueue && consumed(offset) && !later[offset] {
			a.Fail("discarded ack: job %d of group %s is acknowledged, although the group was deleted", offset, a.group)
		}
	}
}

// consumedInputs asks the broker which inputs of a partition the application has consumed. It fails
// if an offset stays staged or a job stays held.
func (a *application) consumedInputs(h *client.History) func(offset int64) bool {
	if a.kind == nativeQueue {
		if h.Number != 0 {
			return func(int64) bool { return false }
		}
		q := a.newQueueReader(a.group, h)
		q.finish(inputsPerPartition)
		return func(offset int64) bool { return !q.got[offset] }
	}
	// A takeover waits for staged offsets. The epoch is above any that a run reaches.
	request, committed := a.offsetRequest(h.Number), int64(0)
	request.Items[0].OwnerEpoch = 1 << 60
	a.awaitResponse("hanging: group "+a.group+" has a staged offset", client.NativePartition(h), request,
		func(m proto.Message) bool {
			r := &m.(*proto.FetchOffsetsResponse).Items[0]
			committed = a.sawOffset(h.Number, r.Committed, r.Metadata)
			return true
		})
	return func(offset int64) bool { return offset < committed }
}

// auditOtherReaders has every other kind of consumer read the whole partition. Their own checks show
// whether they agree with the leader.
func (o *output) auditOtherReaders(log *finalLog) {
	r := o.run
	if r.Failed != nil {
		return
	}
	if q := r.queueReader; q != nil && q.log == o.History {
		q.finish(log.recordsEnd)
		for _, offset := range slices.Sorted(maps.Keys(o.stored)) {
			if visible := o.visible[offset] != nil; offset >= log.start && q.got[offset] != visible &&
				(visible || !o.Topic.Compacted) && o.Topic.Level == proto.DurabilitySync {
				o.Fail("the batch of %v at %d is committed: %v, but is leased as a job: %v",
					o.stored[offset].result, offset, visible, q.got[offset])
			}
		}
	}
	kafka := o.newKafkaReader(r.Chance(2))
	kafka.next = log.start
	kafka.follow()
	followers := o.followerReaders(log.start)
	r.Await(world.HealTime, func() (missing string) {
		for _, f := range followers {
			if f.Next < log.end {
				f.Fetch()
				missing = fmt.Sprintf("%v serves %v up to %d of %d; last error: %v", f.Replica, o.History,
					f.Next, log.end, o.LastError)
			}
		}
		if kafka.next < log.recordsEnd {
			missing = fmt.Sprintf("a Kafka consumer of %v is at %d of %d; last error: %s", o.History,
				kafka.next, log.recordsEnd, r.lastError)
		}
		return missing
	})
	kafka.disconnect()
}

// followerReaders returns a consumer for each follower. Followers apply retention on their own, so
// the start of their logs is known only if the topic keeps its records. Only leaders read the bucket.
func (o *output) followerReaders(start int64) (consumers []*client.Consumer) {
	r := o.run
	if !r.Clustered || o.Topic.Expires || o.Topic.Tiered || r.HasCutLink() {
		return nil
	}
	r.Once(client.AtRest, func() {})
	if r.Await(world.HealTime, r.Changed); r.Failed != nil {
		return nil
	}
	p := r.NewestView().TopicByName(o.Topic.Name).Partitions[o.Number]
	for _, id := range p.Voters {
		if id != p.Leader {
			f := o.run.NewConsumer(o.History)
			f.Replica, f.Next = r.Nodes[id-1], start
			consumers = append(consumers, f)
			r.Count(eventFollowerRead)
		}
	}
	return consumers
}

// readWhatIsLeft ends all transactions. It then reads the output partitions from several offsets,
// because a corrupt marker may stop the consumers that start before it.
func (r *Run) readWhatIsLeft() {
	r.Calm = true
	r.Await(world.HealTime, r.AllServe)
	// A log whose start is deleted cannot be opened without a state file.
	if n := r.Nodes[0]; n.RejectedIn == n.Life && r.stateDeleted {
		r.stopApplications()
	} else {
		r.endAllTransactions()
	}
	for _, o := range r.outputs {
		for range 6 {
			k := o.newKafkaReader(true)
			k.next = r.Between(0, o.storedEnd)
			k.follow()
		}
	}
	r.Sleep(1e9)
}

// nothingLost reports whether the broker claims to have survived the corruption: it has logged no
// loss, and it serves all records. Every guarantee must then still hold.
func (r *Run) nothingLost() bool {
	if n := r.Nodes[0]; r.reportedLoss() || n.RejectedIn == n.Life {
		return false
	}
	for _, o := range r.outputs {
		reader := o.run.NewConsumer(o.History)
		corrupt := func() bool { return o.LastError != nil && o.LastError.Code == proto.CodeCorruptRecord }
		r.Await(world.HealTime, func() string {
			if reader.AtEnd || corrupt() {
				return ""
			}
			reader.Fetch()
			return fmt.Sprintf("%v is read up to %d; last error: %v", o.History, reader.Next, o.LastError)
		})
		if corrupt() {
			return false
		}
	}
	return true
}
