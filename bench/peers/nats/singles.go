package nats

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"
)

// Load describes a publishing workload.
type Load struct {
	RecordBytes int
	Connections int
	InFlight    int
	Duration    time.Duration
}

// Published is the result of a workload.
type Published struct {
	Acked          int64
	ByCounter      []uint64 // acknowledged messages per producer
	Took           time.Duration
	P50, P99, P999 time.Duration
}

// Singles publishes individual messages, with the load's number of connections and messages in
// flight. Connections are spread over the streams.
func (s *Streams) Singles(ctx context.Context, load Load) (Published, error) {
	var publishers []*publisher
	defer func() {
		for _, p := range publishers {
			p.wire.conn.Close()
		}
	}()
	for i := range load.Connections {
		w, err := dial(ctx, s.leaders[i%len(s.leaders)], s.conn.NewInbox())
		if err != nil {
			return Published{}, err
		}
		publishers = append(publishers, &publisher{wire: w, number: uint32(i),
			subject: []byte(s.names[i%len(s.names)]), payload: newPayload(load.RecordBytes),
			due: make([]time.Time, load.InFlight)})
	}
	start := time.Now()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var running sync.WaitGroup
	for _, p := range publishers {
		running.Go(func() {
			if err := p.run(ctx, start.Add(load.Duration)); err != nil {
				cancel(err)
			}
		})
	}
	running.Wait()
	if err := context.Cause(ctx); err != nil {
		return Published{}, err
	}
	sum := Published{Took: time.Since(start)}
	var waits []time.Duration
	for _, p := range publishers {
		sum.Acked += int64(p.sent)
		sum.ByCounter = append(sum.ByCounter, p.sent)
		waits = append(waits, p.waits...)
	}
	if slices.Sort(waits); len(waits) > 0 {
		sum.P50, sum.P99 = waits[len(waits)/2], waits[len(waits)*99/100]
		sum.P999 = waits[len(waits)*999/1000]
	}
	return sum, nil
}

// Only one latency in waitEvery is kept. That is enough for percentiles, and saves memory.
const waitEvery = 16

// publisher is one connection. Like PulseMQ's load, it sends a new message for each acknowledgment.
type publisher struct {
	wire    *wire
	number  uint32
	subject []byte
	payload []byte
	due     []time.Time // by slot
	sent    uint64
	acked   uint64
	waits   []time.Duration
}

func (p *publisher) run(ctx context.Context, end time.Time) error {
	defer context.AfterFunc(ctx, func() { _ = p.wire.conn.SetDeadline(time.Unix(1, 0)) })()
	now := time.Now()
	for slot := range p.due {
		p.send(slot, now)
	}
	waiting := len(p.due)
	checked := now
	for waiting > 0 {
		if err := p.wire.flush(); err != nil {
			return err
		}
		if now.Sub(checked) > time.Second || checked == now {
			checked = now
			if err := p.wire.conn.SetReadDeadline(now.Add(silenceMax)); err != nil {
				return err
			}
		}
		for first := true; first || p.wire.buffered(); first = false {
			slot, err := p.wire.ack()
			if err != nil {
				return errors.Join(context.Cause(ctx), err)
			}
			if slot >= len(p.due) {
				return errors.New("got an acknowledgment for an unsent message")
			}
			now = time.Now()
			if p.acked++; p.acked%waitEvery == 1 { // includes the first, in case the run is short
				p.waits = append(p.waits, now.Sub(p.due[slot]))
			}
			if now.Before(end) {
				p.send(slot, now)
			} else if waiting--; waiting == 0 {
				return nil
			}
		}
	}
	return nil
}

func (p *publisher) send(slot int, now time.Time) {
	putMark(p.payload, p.number, p.sent)
	p.wire.publish(p.subject, slot, p.payload)
	p.due[slot] = now
	p.sent++
}
