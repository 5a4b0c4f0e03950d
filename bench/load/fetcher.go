package load

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/pulsemq/pulsemq/bench/ledger"
	"github.com/pulsemq/pulsemq/bench/link"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	// FetchBytesDefault is the default size of a FETCH.
	FetchBytesDefault = 4 << 20

	// fetchWaitMs is how long the broker may delay a FETCH at the end of the log.
	fetchWaitMs = 500
)

// Cursor is the read position in a partition.
type Cursor struct {
	Partition
	Next int64 // offset of the next record
	End  int64 // where to stop, unless following the log
	due  int64 // when the FETCH in flight was due
	late bool  // the last FETCH was rejected, so the retry keeps its due time
}

// FetcherSpec configures a fetcher.
type FetcherSpec struct {
	Connection
	Cursors  []*Cursor
	InFlight int
	Bytes    int     // per FETCH; 0 uses the default
	Follow   bool    // wait for new records until stopped
	Rate     float64 // records per second; 0 is unlimited
	Reader   *Reader
}

// Fetcher reads partitions over one connection, with one FETCH in flight per partition. It has one
// goroutine.
type Fetcher struct {
	spec      FetcherSpec
	tally     *Tally
	ready     []int // cursors without a FETCH in flight, in order
	inFlight  int
	partial   map[int]bool // cursors with an incomplete response
	checked   time.Time
	payload   int
	sequence  uint64
	allowance Allowance
	heard     int64 // when the last response arrived
}

// NewFetcher creates a fetcher. Run starts it.
func NewFetcher(spec FetcherSpec) *Fetcher {
	if spec.Bytes == 0 {
		spec.Bytes = FetchBytesDefault
	}
	f := &Fetcher{spec: spec, tally: NewTally(), payload: new(proto.FetchRequest).Size(),
		partial: make(map[int]bool)}
	for i, c := range spec.Cursors {
		if spec.Follow || c.Next < c.End {
			f.ready = append(f.ready, i)
		}
	}
	return f
}

// Tally returns the fetcher's statistics. Latency is from a FETCH to the last frame of its
// response.
func (f *Fetcher) Tally() *Tally { return f.tally }

// Run reads every partition to its end. When following the log, it runs until ctx is done and
// returns ctx's error.
func (f *Fetcher) Run(ctx context.Context) error {
	defer context.AfterFunc(ctx, func() { _ = f.spec.Link.SetReadDeadline(time.Unix(1, 0)) })()
	f.heard = f.spec.Clock()
	f.allowance = NewAllowance(f.heard, f.spec.Rate)
	for {
		if err := ctx.Err(); err != nil {
			return context.Cause(ctx)
		}
		wait := f.send()
		if err := f.spec.Link.Flush(); err != nil {
			return err
		}
		if f.inFlight == 0 {
			if wait == 0 {
				return nil
			}
			time.Sleep(min(wait, time.Duration(paceSleepMax)))
			continue
		}
		if wait > 0 {
			// The next request may be due before a response arrives.
			f.checked = time.Time{}
			if err := f.spec.Link.SetReadDeadline(time.Now().Add(wait)); err != nil {
				return err
			}
		} else if time.Since(f.checked) > silenceCheck {
			f.checked = time.Now()
			if err := f.spec.Link.SetReadDeadline(f.checked.Add(silenceMax)); err != nil {
				return err
			}
			continue // ctx may have ended before the deadline was set
		}
		if err := f.spec.Link.Fill(); err != nil {
			switch {
			case ctx.Err() != nil:
				return context.Cause(ctx)
			case errors.Is(err, os.ErrDeadlineExceeded) && wait > 0:
				if silence := f.spec.Clock() - f.heard; silence < int64(silenceMax) {
					continue
				}
				fallthrough
			case errors.Is(err, os.ErrDeadlineExceeded):
				return fmt.Errorf("%d FETCH requests got no response for %v", f.inFlight,
					silenceMax)
			}
			return err
		}
		for {
			frame, ok, err := f.spec.Link.Next()
			if err != nil {
				return err
			}
			if !ok {
				break
			}
			if err := f.handle(ctx, &frame); err != nil {
				return err
			}
		}
	}
}

// send fetches every partition that is ready and due, as far as the window allows. If only the rate
// limit holds it back, it returns the time until the next request is due. When following the log,
// it fetches all partitions, because one that was left out would starve while the others wait at
// the broker.
func (f *Fetcher) send() (wait time.Duration) {
	for len(f.ready) > 0 && (f.spec.Follow || f.inFlight < f.spec.InFlight) &&
		f.spec.Link.Admits(f.payload) {
		now := f.spec.Clock()
		due := f.allowance.Due(now, f.tally, f.inFlight)
		if due > now {
			return time.Duration(due - now)
		}
		index := f.ready[0]
		f.ready = f.ready[:copy(f.ready, f.ready[1:])]
		c := f.spec.Cursors[index]
		request := proto.FetchRequest{TopicID: f.spec.TopicID, Partition: c.Number,
			LeaderEpoch: c.LeaderEpoch, Offset: c.Next,
			LastEpoch: -1, MinBytes: 1, MaxBytes: uint32(f.spec.Bytes)}
		if f.spec.Follow {
			request.MaxWaitMs = fetchWaitMs
		}
		f.sequence++
		header := proto.FrameHeader{Version: proto.CommandFetch.Version(),
			Command: proto.CommandFetch, RequestID: f.sequence<<slotBits | uint64(index)}
		out := proto.AppendFrameHeader(f.spec.Link.Out(), header, f.payload)
		f.spec.Link.SetOut(request.AppendTo(out))
		f.spec.Link.Take(f.payload)
		f.inFlight++
		if !c.late {
			c.due = due
		}
		c.late = false
	}
	return 0
}

// handle processes one frame of a response.
func (f *Fetcher) handle(ctx context.Context, frame *link.Frame) error {
	index := int(frame.RequestID & slotMask)
	if index >= len(f.spec.Cursors) || frame.RequestID>>slotBits == 0 {
		return fmt.Errorf("the broker responded to request %d, which is not in flight",
			frame.RequestID)
	}
	c := f.spec.Cursors[index]
	if frame.Command == proto.CommandError {
		f.onResponse(index)
		return f.onRejected(ctx, link.DecodeError(frame.Payload), index)
	}
	var response proto.FetchResponse
	if frame.Command != proto.CommandFetch || !frame.Answer {
		return fmt.Errorf("FETCH got an unexpected %v response", frame.Command)
	}
	if err := response.Decode(frame.Payload); err != nil {
		return err
	}
	now := f.spec.Clock()
	f.heard = now
	records, batches, err := f.spec.Reader.Read(c, response.Batches, now)
	if err != nil {
		return fmt.Errorf("partition %d: %w", c.Number, err)
	}
	f.tally.Records.Add(records)
	f.tally.Bytes += int64(len(response.Batches))
	f.tally.Batches += batches
	if records > 0 {
		f.tally.Last = now
	}
	if response.More {
		f.partial[index] = true
		return nil
	}
	// The latency of an empty FETCH is only the requested wait time.
	if records > 0 || f.partial[index] {
		Record(f.tally.Latency, now-c.due)
		f.tally.Requests++
	}
	f.onResponse(index)
	if f.spec.Follow || c.Next < c.End && c.Next < response.HighWatermark {
		f.ready = append(f.ready, index)
	}
	return nil
}

func (f *Fetcher) onResponse(index int) {
	delete(f.partial, index)
	f.inFlight--
	f.spec.Link.Release(f.payload)
}

// onRejected handles an error response. Corrupt records are counted and skipped.
func (f *Fetcher) onRejected(ctx context.Context, err error, index int) error {
	var rejection *proto.Error
	if !errors.As(err, &rejection) {
		return err
	}
	c := f.spec.Cursors[index]
	f.tally.Reject(rejection.Code)
	switch {
	case rejection.Code == proto.CodeCorruptRecord && rejection.Damage != nil &&
		rejection.Damage.NextOffset > c.Next:
		f.spec.Reader.Account.RecordCorruption(ledger.Position{Partition: c.Number, BaseOffset: c.Next},
			rejection.Error())
		c.Next = rejection.Damage.NextOffset
	case rejection.Code == proto.CodeOffsetOutOfRange && rejection.Offsets != nil &&
		rejection.Offsets.Earliest > c.Next:
		// Retention deleted the records before this run read them.
		f.spec.Reader.Account.Hole(ledger.Position{Partition: c.Number,
			BaseOffset: rejection.Offsets.Earliest}, rejection.Offsets.Earliest-c.Next)
		c.Next = rejection.Offsets.Earliest
	case rejection.Retriable() && rejection.Code != proto.CodeOverloaded &&
		f.spec.Clock()-c.due > int64(silenceMax):
		// The leader has probably moved, and a fetcher cannot follow it to another broker.
		return fmt.Errorf("partition %d has been unreadable on this broker for %v: %w", c.Number,
			silenceMax, rejection)
	case rejection.Retriable():
		c.late = true
		wait := max(time.Duration(rejection.WaitMs)*time.Millisecond, overloadedWaitMin)
		select {
		case <-ctx.Done():
		case <-time.After(wait):
		}
	default:
		return fmt.Errorf("partition %d at offset %d: %w", c.Number, c.Next, rejection)
	}
	f.ready = append(f.ready, index)
	return nil
}

// Close closes the connection.
func (f *Fetcher) Close() error { return f.spec.Link.Close() }
