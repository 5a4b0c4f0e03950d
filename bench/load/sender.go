package load

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/bench/ledger"
	"github.com/pulsemq/pulsemq/bench/link"
	"github.com/pulsemq/pulsemq/bench/payload"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	// silenceMax is how long a run waits for a response before it fails.
	silenceMax = 30 * time.Second

	// silenceCheck is how often the read deadline is extended. Doing so for every read would be
	// expensive.
	silenceCheck = time.Second

	// overloadedWaitMin is the pause after OVERLOADED when the broker does not say how long.
	overloadedWaitMin = 5 * time.Millisecond

	// A request ID has the mark's counter in its high bits and the slot index in its low bits.
	slotBits = 16
	slotMask = 1<<slotBits - 1
	slotNone = slotMask // for requests without an acknowledgment

	// InFlightMax limits the requests in flight on one connection.
	InFlightMax = 1 << 14
)

// Connection holds the state that senders and fetchers both need.
type Connection struct {
	Link    *link.Link
	TopicID [16]byte
	Share   Share
	Clock   Clock
}

// SenderSpec configures a sender.
type SenderSpec struct {
	Connection
	Template *payload.Template
	Stream   *ledger.Stream
	Producer int // the sender's index, which also selects its first partition
	Acks     proto.Acks
	InFlight int
	Schedule Schedule
	Budget   *Budget         // nil: until the schedule ends
	Until    context.Context // ends the schedule early; may be nil
	// NeedAck keeps retrying rejected requests past the end of the schedule, until one request has
	// been acknowledged. Otherwise a short run on a busy broker could end without a result.
	NeedAck bool
}

// slot tracks one request in flight.
type slot struct {
	counter   uint64
	partition uint32
	due       int64
	used      bool
}

// Sender sends batches over one connection.
//
// Invariants: inFlight is the number of slots in use, and free holds the others. With
// acknowledgments, pending retries plus requests in flight never exceed the number of slots.
type Sender struct {
	spec  SenderSpec
	tally *Tally
	// afterFunc is time.AfterFunc, except in tests with a fake clock.
	afterFunc func(wait time.Duration, do func())
	due       chan struct{} // the pacer's signal

	mu       sync.Mutex // guards the fields below, and the link except for Fill
	slots    []slot
	free     []uint16
	inFlight int
	turn     int // selects the next partition
	paused   int64
	fullAt   int64 // when the window last had no room
	// rejections holds the original due times of rejected batches. Retries are sent before new
	// requests.
	rejections core.Queue[int64]
	exhausted  bool // the budget is used up
	barrier    uint64
	passed     bool // the barrier's response has arrived
	deadlineAt int64
	response   proto.ProduceResponse
	request    proto.ProduceRequest
	payload    int // bytes of each request
	// stamp is the timestamp in milliseconds for all batches of one send. Reading the clock for
	// each batch would cost more than building its head.
	stamp int64
	err   error
}

// NewSender creates a sender. Run starts it.
func NewSender(spec SenderSpec) *Sender {
	s := &Sender{spec: spec, tally: NewTally(), slots: make([]slot, spec.InFlight),
		turn: spec.Producer, fullAt: -1, due: make(chan struct{}, 1)}
	s.afterFunc = func(wait time.Duration, do func()) { time.AfterFunc(wait, do) }
	for i := spec.InFlight - 1; i >= 0; i-- {
		s.free = append(s.free, uint16(i))
	}
	s.request = proto.ProduceRequest{TopicID: spec.TopicID, Acks: spec.Acks}
	s.payload = s.request.HeadSize() + spec.Template.BatchBytes()
	return s
}

// Tally returns the sender's statistics.
func (s *Sender) Tally() *Tally { return s.tally }

// Run sends until the schedule or the budget ends, and waits for all responses. At a fixed rate, it
// needs a pacer.
func (s *Sender) Run(ctx context.Context) error {
	defer context.AfterFunc(ctx, func() { s.fail(context.Cause(ctx)) })()
	end := time.AfterFunc(time.Duration(s.spec.Schedule.end-s.spec.Clock()), s.trySend)
	defer end.Stop()

	if s.spec.Schedule.interval > 0 || s.spec.Acks == proto.AcksNone {
		var pumping sync.WaitGroup
		defer pumping.Wait()
		stop := make(chan struct{})
		defer close(stop)
		pumping.Go(func() { pump(s, stop) })
	}
	s.trySend()
	if s.spec.Until != nil {
		defer context.AfterFunc(s.spec.Until, s.endSchedule)()
	}
	for {
		if done, err := s.checkDone(); done || err != nil {
			return err
		}
		err := s.spec.Link.Fill()
		if err := s.take(err); err != nil {
			return err
		}
	}
}

// endSchedule ends the schedule now. Run still waits for the requests in flight.
func (s *Sender) endSchedule() {
	s.mu.Lock()
	s.spec.Schedule.end = min(s.spec.Schedule.end, s.spec.Clock())
	s.mu.Unlock()
	s.trySend()
}

// fail ends the run with an error.
func (s *Sender) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err == nil {
		s.err = err
	}
	s.wake()
}

// wake interrupts a blocked Fill. If the run is not over, checkDone sets a new deadline.
func (s *Sender) wake() {
	s.deadlineAt = 0
	_ = s.spec.Link.SetReadDeadline(time.Unix(1, 0))
}

// checkDone reports whether the sender is done. If not, it extends the read deadline.
func (s *Sender) checkDone() (done bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.spec.Clock()
	if s.err != nil || s.finished(now) {
		return true, s.err
	}
	if now-s.deadlineAt > int64(silenceCheck) || s.deadlineAt == 0 {
		s.deadlineAt = now
		return false, s.spec.Link.SetReadDeadline(time.Now().Add(silenceMax))
	}
	return false, nil
}

// over reports whether nothing more will be sent.
func (s *Sender) over(now int64) bool {
	if s.spec.NeedAck && s.tally.Requests == 0 && s.rejections.Len() > 0 {
		return false
	}
	return s.exhausted && s.rejections.Len() == 0 || s.spec.Schedule.Over(s.spec.Schedule.Clamp(now))
}

// finished reports whether sending is over and all responses have arrived.
func (s *Sender) finished(now int64) bool {
	if !s.over(now) || s.inFlight > 0 {
		return false
	}
	return s.spec.Acks != proto.AcksNone || s.passed
}

// trySend sends the requests that are due, from outside Run's loop. It wakes that loop if the run is
// over.
func (s *Sender) trySend() {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.spec.Clock()
	if err := s.send(now); err != nil && s.err == nil {
		s.err = err
	}
	if s.err != nil || s.finished(now) {
		s.wake()
	}
}

// take handles the result of Fill, and then sends the requests that now fit.
func (s *Sender) take(readErr error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.spec.Clock()
	if readErr != nil {
		switch {
		case s.err != nil:
			return s.err
		case !errors.Is(readErr, os.ErrDeadlineExceeded):
			return fmt.Errorf("%d requests were unanswered: %w", s.inFlight, readErr)
		case s.inFlight > 0 || s.barrier != 0 && !s.passed:
			return fmt.Errorf("%d requests got no response for %v", s.inFlight, silenceMax)
		}
		s.deadlineAt = 0
		return nil
	}
	for {
		f, ok, err := s.spec.Link.Next()
		if err != nil {
			return err
		}
		if !ok {
			return s.send(now)
		}
		if err := s.handle(&f, now); err != nil {
			return err
		}
	}
}

// send sends the requests that are due and fit, and the barrier after the last one.
func (s *Sender) send(now int64) error {
	s.stamp = time.Now().UnixMilli()
	for range s.slots {
		if !s.sendNext(now) {
			break
		}
	}
	if s.spec.Acks == proto.AcksNone && s.barrier == 0 && s.over(now) {
		s.sendBarrier()
	}
	return s.spec.Link.Flush()
}

// sendNext buffers one request. It returns false if none is due or there is no room.
func (s *Sender) sendNext(now int64) bool {
	if s.err != nil || now < s.paused || s.over(now) {
		return false
	}
	again := s.rejections.Len() > 0
	due, ready := s.spec.Schedule.Next(s.spec.Schedule.Clamp(now))
	if again {
		due = *s.rejections.Front()
	} else if !ready {
		return false
	}
	responded := s.spec.Acks != proto.AcksNone
	if responded && (len(s.free) == 0 || !s.spec.Link.Admits(s.payload)) {
		s.fullAt = now
		return false
	}
	switch {
	case again:
		s.rejections.Pop()
	case !s.spec.Budget.Take():
		s.exhausted = true
		return false
	default:
		s.spec.Schedule.Sent()
		s.delayed(due, now)
	}
	partition := &s.spec.Share.Partitions[s.turn%len(s.spec.Share.Partitions)]
	s.turn++
	counter := s.spec.Stream.Send()
	index := uint16(slotNone)
	if responded {
		index = s.free[len(s.free)-1]
		s.free = s.free[:len(s.free)-1]
		s.slots[index] = slot{counter: counter, partition: partition.Number, due: due, used: true}
		s.inFlight++
		s.spec.Link.Take(s.payload)
	} else {
		s.spec.Stream.Expect(counter)
		s.tally.Records.Add(int64(s.spec.Template.Spec().Records))
		s.tally.Requests++
		s.tally.Bytes += int64(s.spec.Template.BatchBytes())
	}
	s.appendRequest((counter+1)<<slotBits|uint64(index), partition,
		payload.Mark{Producer: uint32(s.spec.Producer), Counter: counter, Sent: due})
	return true
}

// delayed counts how late a request is. A pause that the broker has asked for is not the sender's delay.
func (s *Sender) delayed(due, now int64) {
	s.tally.Delayed(min(max(due, s.paused), now), now, s.fullAt)
}

// appendRequest buffers a PRODUCE frame.
func (s *Sender) appendRequest(id uint64, partition *Partition, mark payload.Mark) {
	s.request.Partition, s.request.LeaderEpoch = partition.Number, partition.LeaderEpoch
	header := proto.FrameHeader{Version: proto.CommandProduce.Version(),
		Command: proto.CommandProduce, RequestID: id}
	out := proto.AppendFrameHeader(s.spec.Link.Out(), header, s.payload)
	out = s.request.AppendHead(out)
	out = s.spec.Template.AppendHead(out, mark, s.stamp)
	s.spec.Link.SetOut(out)
	s.spec.Link.Tail(s.spec.Template.Tail())
}

// sendBarrier requests every partition's offset. The broker can respond only after it has handled
// all earlier requests.
func (s *Sender) sendBarrier() {
	var request proto.ListOffsetsRequest
	for _, p := range s.spec.Share.Partitions {
		request.Items = append(request.Items,
			proto.ListOffsetsItem{TopicID: s.spec.TopicID, Partition: p.Number, LeaderEpoch: -1,
				Kind: proto.OffsetKindLatest})
	}
	s.barrier = s.spec.Link.NextID()
	s.spec.Link.Append(s.barrier, &request)
}

// handle processes a response.
func (s *Sender) handle(f *link.Frame, now int64) error {
	if s.barrier != 0 && f.RequestID == s.barrier {
		s.passed, s.tally.Last = true, now
		return nil
	}
	index := f.RequestID & slotMask
	counter := f.RequestID>>slotBits - 1
	if index == slotNone && s.spec.Acks == proto.AcksNone && f.Command == proto.CommandError {
		s.spec.Stream.Reject(counter)
		s.tally.Records.Add(-int64(s.spec.Template.Spec().Records))
		s.tally.Requests--
		s.tally.Bytes -= int64(s.spec.Template.BatchBytes())
		return s.onRejected(f, now, now)
	}
	if index >= uint64(len(s.slots)) || !s.slots[index].used || s.slots[index].counter != counter {
		return fmt.Errorf("the broker responded to request %d, which is not in flight",
			f.RequestID)
	}
	waiting := &s.slots[index]
	waiting.used = false
	s.free = append(s.free, uint16(index))
	if s.inFlight == len(s.slots) {
		s.fullAt = now
	}
	s.inFlight--
	s.spec.Link.Release(s.payload)
	if f.Command == proto.CommandError {
		return s.onRejected(f, waiting.due, now)
	}
	if f.Command != proto.CommandProduce || !f.Answer {
		return fmt.Errorf("PRODUCE got an unexpected %v response", f.Command)
	}
	if err := s.response.Decode(f.Payload); err != nil {
		return err
	}
	s.spec.Stream.Ack(counter, ledger.Position{Partition: waiting.partition,
		BaseOffset: s.response.BaseOffset})
	Record(s.tally.Latency, now-waiting.due)
	s.tally.Records.Add(int64(s.spec.Template.Spec().Records))
	s.tally.Requests++
	s.tally.Bytes += int64(s.spec.Template.BatchBytes())
	s.tally.Durability = min(s.tally.Durability, s.response.Durability)
	s.tally.Last = now
	return nil
}

// onRejected handles an error response. A retriable error is counted, and a new batch with the same
// due time replaces the rejected one. Any other error ends the run.
func (s *Sender) onRejected(f *link.Frame, due, now int64) error {
	err := link.DecodeError(f.Payload)
	var rejection *proto.Error
	if !errors.As(err, &rejection) {
		return err
	}
	s.tally.Reject(rejection.Code)
	s.rejections.Push(due)
	if !s.over(now) {
		s.barrier, s.passed = 0, false // the retry needs a new barrier
	}
	if !rejection.Retriable() {
		return rejection
	}
	if now-max(s.tally.Last, s.spec.Schedule.start) > int64(silenceMax) &&
		s.spec.Acks != proto.AcksNone {
		return fmt.Errorf("no batch has been accepted for %v: %w", silenceMax, rejection)
	}
	wait := max(time.Duration(rejection.WaitMs)*time.Millisecond, overloadedWaitMin)
	s.paused = now + int64(wait)
	s.afterFunc(wait, s.trySend)
	return nil
}

// finish records the wait so far of requests that were due but never accepted.
func (s *Sender) finish() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.spec.Acks == proto.AcksNone {
		return
	}
	now := s.spec.Clock()
	for s.rejections.Len() > 0 {
		Record(s.tally.Latency, now-s.rejections.Pop())
	}
	if s.exhausted {
		return
	}
	s.spec.Schedule.Late(now, func(due int64) {
		s.tally.Unsent++
		s.delayed(due, now)
		Record(s.tally.Latency, now-due)
	})
}
