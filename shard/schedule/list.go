package schedule

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/schedule/state"
)

// lister serves DESCRIBE_SCHEDULED requests one at a time, because each keeps a block of every run
// in memory.
type lister struct {
	*writer
	in      *intake
	flusher *flusher
	stage   *stage
	pages   core.Queue[*page]
	// searched is a finished search for an early delivery. The next one waits until the releaser takes it.
	searched *page
}

// page is a response being built.
type page struct {
	request
	proto.DescribeScheduledResponse
	messagesMax, bytes int
	nulls              proto.ScheduledNulls
	headers            uint32      // total number of headers in its messages
	seen               core.Offset // messages acknowledged before the request are below this offset
	runs               cursors
	// The page keeps its own copy of the memtable. Otherwise a flush could move messages into a
	// part of a run that the cursors have already passed, and the page would miss them.
	memtable *memtable
	// A listing has none of these.
	check  func(message) bool   // examines a message instead of listing it, and reports whether to continue
	found  func() proto.Message // returns the response of Find
	early  *earlyDelivery
	export *export
}

func (l *lister) describe(r *mail.Request, body *proto.DescribeScheduledRequest) *proto.Error {
	p := &page{messagesMax: int(min(body.MessagesMax, pageMessagesMax)),
		runs: cursors{writer: l.writer, after: state.Start}}
	if len(body.Cursor) > 0 {
		if n, _ := binary.Decode(body.Cursor, binary.BigEndian,
			&p.runs.after); n != len(body.Cursor) {
			return proto.CodeInvalidRequest.Errorf("invalid cursor: use one from a previous response")
		}
	}
	return l.push(r, p)
}

func (l *lister) push(r *mail.Request, p *page) *proto.Error {
	if l.pages.Len() >= requestsMax {
		return errRequests
	}
	p.seen, p.NextDueMs, p.response = l.HighWatermark(), -1, &p.DescribeScheduledResponse
	l.Shard.StartTimeout(&p.RequestTimeout, r)
	l.pages.Push(p)
	l.wake()
	return nil
}

// run works on the first pending page. While the log is rejecting writes, some messages may not be
// in the memtable yet. A request for counts leaves those messages out. A request for a listing
// waits for them, because a backup must not miss any.
func (l *lister) run(stalled bool) {
	if l.pages.Len() == 0 {
		return
	}
	p := *l.pages.Front()
	if p.early != nil && l.searched != nil && !l.searched.Expired() {
		return
	}
	if p.memtable == nil && !p.Expired() {
		if l.in.next < p.seen && (!stalled || p.messagesMax > 0 && l.in.hasUnread(p.seen)) {
			return
		}
		l.begin(p)
	}
	if !p.Expired() && !l.fill(p) {
		return
	}
	l.pages.Pop()
	switch {
	case p.early != nil:
		l.searched, p.memtable, p.runs = p, nil, cursors{}
	case p.export != nil:
		p.response, p.memtable, p.runs = &p.export.response, nil, cursors{}
		l.respondCommitted(&p.request)
	default:
		if p.InTransit = l.stage.inTransit(); p.found != nil {
			p.response = p.found()
		}
		p.respond(nil)
	}
	l.wake()
}

// dropCanceled removes canceled messages from the memtable, so that they are not counted.
func (l *lister) dropCanceled() {
	if l.table.Cancels.Len() > 0 {
		l.in.memtable.keep(l.isPending)
	}
}

func (l *lister) begin(p *page) {
	l.dropCanceled()
	p.memtable = &memtable{shared: new(Shard), heap: slices.Clone(l.in.memtable.heap)}
	for d := decoder(bytes.Clone(l.flusher.block.bytes)); len(d) > 0; {
		p.memtable.push(d.message()) // may not be in a run yet
	}
	count, size := l.waiting()
	p.Waiting, p.WaitingBytes = uint64(count), uint64(size)
	p.CancelsPending = uint32(l.table.Cancels.Len())
	if p.runs.after != state.Start {
		p.memtable.keep(func(m message) bool { return p.runs.after.Before(m.Position) })
		return
	}
	for _, s := range l.table.Schedules {
		shown := s.RecurringSchedule
		shown.Creator = ""
		if p.messagesMax == 0 {
			shown.Message.Key, shown.Message.Value, shown.Message.Headers = nil, nil, nil
		}
		p.Schedules = append(p.Schedules, shown)
	}
}

// waiting returns the count and size of the messages that are not yet batched for delivery.
func (l *lister) waiting() (count, size int64) {
	if count, size = l.table.InRuns(); l.flusher.filling {
		count, size = count+l.flusher.block.Count, size+l.flusher.block.Bytes
	}
	return count + int64(len(l.in.memtable.heap)), size + l.in.memtable.bytes
}

// fill adds messages to the page, and reports whether it is complete.
func (l *lister) fill(p *page) bool {
	p.runs.refresh(l.table.Runs)
	for range stepMessagesMax {
		var m message
		switch c, known := p.runs.first(p.memtable.first()); {
		case !known:
			return false
		case c != nil:
			m = c.head
			c.pop()
		case len(p.memtable.heap) > 0:
			m = p.memtable.pop()
		default:
			return true
		}
		if p.runs.after.Before(m.Position) && l.isPending(m) && !p.add(m) {
			return true
		}
	}
	l.wake()
	return false
}

// add appends a message to the page, and reports whether there was room.
func (p *page) add(m message) bool {
	if p.check != nil {
		p.runs.after = m.Position
		return p.check(m)
	}
	if p.NextDueMs < 0 {
		p.NextDueMs = m.Due
	}
	if len(p.Messages) == p.messagesMax || p.bytes >= pageBytesMax ||
		m.needsOwnBatch() && len(p.Messages)+len(p.Schedules) > 0 {
		if len(p.Messages) == 0 { // the next page must not be a first page again
			p.runs.after = state.Position{Due: m.Due, Offset: m.Offset - 1}
		}
		if p.messagesMax > 0 {
			p.Cursor, _ = binary.Append(nil, binary.BigEndian, p.runs.after)
		}
		return false
	}
	var c content
	c.decode(message{m.Position, bytes.Clone(m.body)})
	shown := proto.ScheduledMessage{DueMs: m.Due, Partition: int32(c.partition), Key: c.Key,
		Value: c.Value}
	for _, h := range c.Headers {
		shown.Headers = append(shown.Headers, proto.ScheduledHeader(h))
	}
	p.noteNulls(&c)
	p.Messages, p.bytes, p.runs.after = append(p.Messages, shown), p.bytes+len(m.body), m.Position
	return true
}

// noteNulls records the next message's null and empty fields, which the wire format of a message
// can't distinguish.
func (p *page) noteNulls(c *content) {
	nulls, index := &p.nulls, uint32(len(p.Messages))
	if c.Key != nil && len(c.Key) == 0 {
		p.Nulls, nulls.EmptyKeys = nulls, append(nulls.EmptyKeys, index)
	}
	if c.Value == nil {
		p.Nulls, nulls.NullValues = nulls, append(nulls.NullValues, index)
	}
	for _, h := range c.Headers {
		if h.Value == nil {
			p.Nulls, nulls.NullHeaders = nulls, append(nulls.NullHeaders, p.headers)
		}
		p.headers++
	}
}

func (l *lister) end(err *proto.Error) {
	if l.searched != nil {
		l.searched.respond(err)
	}
	for l.pages.Len() > 0 {
		l.pages.Pop().respond(err)
	}
}
