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

// receipts prints the result of each message, in input order.
type receipts struct {
	session *session
	queue   chan *receipt
	bad     atomic.Bool
	printed chan struct{} // closed at the end

	// inArray is set for a JSON array. It may have many messages on one line, so its elements are counted instead.
	inArray bool

	first, last int  // lines of the message sent last
	ended       bool // the input is exhausted

	stored     atomic.Int64
	partitions map[uint32]struct{}
	scheduled  bool // scheduled messages have no partition yet
	duplicates int  // included in stored
	writeErr   error
	firstErr   error
	unstored   []lineRange
	unsure     bool // some failed messages may have been stored anyway
}

// lineRange is the range of starting lines of consecutive messages.
type lineRange struct{ first, last int }

// receipt waits for the result of one message.
type receipt struct {
	line   int
	hasID  bool
	result pulsemq.Result
	err    error
	sure   bool // err proves that the message was not stored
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
	Duplicate  bool   `json:"duplicate,omitempty"` // only for a message with an ID
}

func newReceipts(s *session) *receipts {
	p := &receipts{session: s, queue: make(chan *receipt, sentWaitingMax),
		printed: make(chan struct{}), partitions: map[uint32]struct{}{}}
	go p.print()
	return p
}

func (p *receipts) unit() string {
	if p.inArray {
		return "element"
	}
	return "line"
}

// expect registers the message at the given lines. It blocks while too many results are pending.
func (p *receipts) expect(first, last int) *receipt {
	r := &receipt{line: first, ready: make(chan struct{}), owner: p}
	p.first, p.last = first, last
	p.queue <- r
	return r
}

// done records the message's result.
func (r *receipt) done(result pulsemq.Result, err error) {
	r.result, r.err = result, err
	if err != nil {
		r.owner.bad.Store(true)
	}
	close(r.ready)
}

// reject records the failure of a message that was never sent.
func (r *receipt) reject(err error) {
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
			err, rejected := rejection(r.err)
			p.unsure = p.unsure || !rejected && !r.sure
			if p.firstErr == nil {
				p.firstErr = fmt.Errorf("%s %d: %w", p.unit(), r.line, err)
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
		if len(p.queue) == 0 { // the next message may take a while
			p.writeErr = firstError(p.writeErr, lines.flush())
		}
	}
	p.writeErr = firstError(p.writeErr, lines.flush())
}

// finish waits for all results and summarizes them. Every message has its result by then. sendErr
// is the error that stopped reading the input early.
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

// rejection extracts the broker's error for an abandoned message, without the client's wrapping. It
// returns false and the whole error if the message may have been stored.
func rejection(err error) (error, bool) {
	var rejected *pulsemq.Error
	if !errors.As(err, &rejected) || errors.Is(err, pulsemq.ErrMaybeStored) {
		return err, false
	}
	if errors.Is(err, pulsemq.ErrClosed) || errors.Is(err, pulsemq.ErrDeliveryTimeout) {
		return rejected, true
	}
	return err, true
}

// missing names the lines that were not stored, so that they can be sent again.
func (p *receipts) missing() string {
	unstored, rest := p.unstored, ""
	if last := len(unstored) - 1; !p.ended && last >= 0 && unstored[last].last == p.first {
		rest = fmt.Sprintf("everything from %s %d on", p.unit(), unstored[last].first)
		unstored = unstored[:last]
	} else if !p.ended {
		rest = fmt.Sprintf("everything after %s %d", p.unit(), p.last)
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
		return p.unit() + " " + strings.Join(names, ", ")
	}
	return p.unit() + " " + strings.Join(names, ", ") + " and " + rest
}

// stallMax is how long messages may wait without any result before a warning is printed.
const stallMax = 5 * time.Second

// reportStalls warns once when messages are pending and none completes. The client library retries
// silently, and reveals the cause only when it gives up.
func (s *session) reportStalls(producer *pulsemq.Producer, results *receipts) (stop func()) {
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

// progress returns a one-line progress report.
func (p *receipts) progress(read, size int64) string {
	text := counted(p.stored.Load(), "message") + " acknowledged"
	if size > 0 {
		text += fmt.Sprintf(", %d%% read", min(100, read*100/size))
	}
	return text
}

// countedReader counts the bytes read.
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
