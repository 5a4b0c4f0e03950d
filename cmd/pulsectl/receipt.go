package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// receipts prints what became of the messages, in the order of the input.
type receipts struct {
	session *session
	queue   chan *receipt
	bad     atomic.Bool
	printed chan struct{} // closed at the end

	first, last int  // lines of the message sent last
	ended       bool // the input has no more

	stored     atomic.Int64
	partitions map[uint32]struct{}
	scheduled  bool // they have no partitions yet
	duplicates int  // of stored
	writeErr   error
	firstErr   error
	unstored   []lineRange
	unsure     bool // some of them may be stored all the same
}

// lineRange are the lines at which messages begin that follow each other.
type lineRange struct{ first, last int }

// receipt waits for the result of one message.
type receipt struct {
	line   int
	hasID  bool
	result pulsemq.Result
	err    error
	sure   bool // err says for sure that it is not stored
	ready  chan struct{}
	owner  *receipts
}

// receiptJSON is a message in JSON output.
type receiptJSON struct {
	Topic      string `json:"topic"`
	Partition  uint32 `json:"partition"`
	Offset     int64  `json:"offset"`
	Timestamp  int64  `json:"timestamp"`
	Durability string `json:"durability"`
	Scheduled  bool   `json:"scheduled,omitempty"`
	Duplicate  bool   `json:"duplicate,omitempty"` // of a message with an id
}

func newReceipts(s *session) *receipts {
	p := &receipts{session: s, queue: make(chan *receipt, sentWaitingMax),
		printed: make(chan struct{}), partitions: map[uint32]struct{}{}}
	go p.print()
	return p
}

// expect announces the message of some lines; it waits while too many results are outstanding.
func (p *receipts) expect(first, last int) *receipt {
	r := &receipt{line: first, ready: make(chan struct{}), owner: p}
	p.first, p.last = first, last
	p.queue <- r
	return r
}

// done is the message's result.
func (r *receipt) done(result pulsemq.Result, err error) {
	r.result, r.err = result, err
	if err != nil {
		r.owner.bad.Store(true)
	}
	close(r.ready)
}

// refuse is the result of a message that was not even sent.
func (r *receipt) refuse(err error) {
	r.sure = true
	r.done(pulsemq.Result{}, err)
}

// failed reports whether a message failed, so that no more are sent.
func (p *receipts) failed() bool { return p.bad.Load() }

func (p *receipts) print() {
	defer close(p.printed)
	lines := newJSONLines(p.session.out)
	follows := false // the message before was not stored either
	for r := range p.queue {
		select {
		case <-r.ready:
		default: // nothing more to print for now
			p.writeErr = firstError(p.writeErr, lines.flush())
			<-r.ready
		}
		if r.err != nil {
			err, refused := refusal(r.err)
			p.unsure = p.unsure || !refused && !r.sure
			if p.firstErr == nil {
				p.firstErr = fmt.Errorf("line %d: %w", r.line, err)
			}
			if follows {
				p.unstored[len(p.unstored)-1].last = r.line
			} else {
				p.unstored = append(p.unstored, lineRange{r.line, r.line})
			}
			follows = true
			continue
		}
		follows = false
		p.stored.Add(1)
		duplicate := r.hasID && r.result.Duplicate
		if duplicate {
			p.duplicates++
		} else {
			p.partitions[r.result.Partition] = struct{}{}
		}
		p.scheduled = r.result.Scheduled
		if p.session.output == outputJSON && p.writeErr == nil {
			p.writeErr = lines.print(receiptJSON{r.result.Topic, r.result.Partition,
				r.result.Offset, r.result.Timestamp.UnixMilli(), r.result.Durability.String(),
				r.result.Scheduled, duplicate})
		}
		if len(p.queue) == 0 { // the next message may be long in coming
			p.writeErr = firstError(p.writeErr, lines.flush())
		}
	}
	p.writeErr = firstError(p.writeErr, lines.flush())
}

// finish waits for all results and sums them up; every message has its result by then. sendErr is
// why the input was not read to its end.
func (p *receipts) finish(sendErr error) error {
	close(p.queue)
	<-p.printed
	stored := int(p.stored.Load())
	if p.session.output == outputTable {
		fmt.Fprintln(p.session.out, p.summary())
	}
	err := firstError(p.firstErr, sendErr)
	if err == nil || stored == 0 {
		return firstError(err, p.writeErr)
	}
	state := "not stored"
	if p.unsure {
		state = "not acknowledged"
	}
	return fmt.Errorf("%w; %s: %s", err, state, p.missing())
}

// summary counts the messages that the broker kept separately from the duplicates that it dropped.
func (p *receipts) summary() string {
	text := counted(int(p.stored.Load())-p.duplicates, "message")
	switch {
	case p.scheduled:
		text += " scheduled"
	case len(p.partitions) == 0 && p.duplicates > 0:
		text += " stored"
	default:
		text += " stored in " + counted(len(p.partitions), "partition")
	}
	if p.duplicates > 0 {
		text += ", " + counted(p.duplicates, "duplicate") + " dropped"
	}
	return text
}

// refusal is the broker's word about a message that was given up, without the client's about how
// that went. It is false when there is none: nobody has said then that the message is not stored.
func refusal(err error) (error, bool) {
	var refused *pulsemq.Error
	if !errors.As(err, &refused) {
		return err, false
	}
	if errors.Is(err, pulsemq.ErrClosed) || errors.Is(err, pulsemq.ErrDeliveryTimeout) {
		return refused, true
	}
	return err, true
}

// missing names the lines that were not stored, so that they can be sent again.
func (p *receipts) missing() string {
	unstored, rest := p.unstored, ""
	if last := len(unstored) - 1; !p.ended && last >= 0 && unstored[last].last == p.first {
		rest = fmt.Sprintf("everything from line %d on", unstored[last].first)
		unstored = unstored[:last]
	} else if !p.ended {
		rest = fmt.Sprintf("everything after line %d", p.last)
	}
	var names []string
	for _, r := range unstored {
		name := strconv.Itoa(r.first)
		if r.last > r.first {
			name += "-" + strconv.Itoa(r.last)
		}
		names = append(names, name)
	}
	switch {
	case len(names) == 0:
		return rest
	case rest == "":
		return "line " + strings.Join(names, ", ")
	}
	return "line " + strings.Join(names, ", ") + " and " + rest
}

// stallMax is how long messages may wait without a result before that is told.
const stallMax = 5 * time.Second

// tellStalls tells once when messages wait and none gets a result: the client library tries on by
// itself, and what keeps it is known only when it has given up.
func (s *session) tellStalls(producer *pulsemq.Producer, results *receipts) (stop func()) {
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		for before := int64(-1); ; {
			select {
			case <-ctx.Done():
				return
			case <-time.After(stallMax):
			}
			_, waiting := producer.Buffered()
			stored := results.stored.Load()
			if waiting > 0 && stored == before {
				fmt.Fprintf(s.err, "pulsectl: still waiting to store %s after %v; retrying\n",
					counted(waiting, "message"), stallMax)
				return
			}
			before = stored
			if waiting == 0 {
				before = -1
			}
		}
	}()
	return stop
}

// progress is how far it is, on one line.
func (p *receipts) progress(read, size int64) string {
	text := counted(p.stored.Load(), "message") + " acknowledged"
	if size > 0 {
		text += fmt.Sprintf(", %d%% read", min(100, read*100/size))
	}
	return text
}

// countedReader counts what was read.
type countedReader struct {
	in   io.Reader
	read atomic.Int64
}

func (r *countedReader) Read(p []byte) (int, error) {
	n, err := r.in.Read(p)
	r.read.Add(int64(n))
	return n, err
}

func firstError(errs ...error) error {
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}
