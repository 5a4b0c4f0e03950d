package goadapter

import (
	"context"
	"fmt"
	"iter"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/clients/conformance/line"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// steps runs a loop one iteration at a time.
type steps[T any] struct {
	loop func(context.Context) iter.Seq2[T, error]

	mu   sync.Mutex // held while the loop runs
	pull func() (T, error, bool)
	stop func()
}

func (s *steps[T]) next() (T, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pull != nil {
		if item, err, more := s.pull(); more {
			return item, err
		}
	}
	s.pull, s.stop = iter.Pull2(s.loop(context.Background()))
	item, err, more := s.pull()
	if !more {
		err = pulsemq.ErrClosed
	}
	return item, err
}

// leave breaks out of the loop, unless it is waiting for a message.
func (s *steps[T]) leave() {
	if !s.mu.TryLock() {
		return
	}
	defer s.mu.Unlock()
	if s.stop != nil {
		s.stop()
	}
}

func start(f line.Fields) pulsemq.Start {
	if ms, err := strconv.ParseInt(strings.TrimPrefix(f["start"], "time:"), 10, 64); err == nil {
		return pulsemq.StartTime(time.UnixMilli(ms))
	}
	if f["start"] == "latest" {
		return pulsemq.StartLatest()
	}
	return pulsemq.StartEarliest()
}

func record(r *pulsemq.Record) line.Fields {
	f := list("headers", r.Headers, func(h pulsemq.Header) any {
		return line.Encode([]byte(h.Key)) + ":" + line.Encode(h.Value)
	})
	f["partition"], f["offset"] = fmt.Sprint(r.Partition), fmt.Sprint(r.Offset)
	f["timestamp"] = fmt.Sprint(r.Timestamp.UnixMilli())
	f["key"], f["value"] = line.Encode(r.Key), line.Encode(r.Value)
	return f
}

// consumer has the verbs that a consumer and the member of a group share.
type consumer struct {
	reader interface {
		Poll(context.Context) ([]pulsemq.Record, error)
		Seek(context.Context, string, uint32, pulsemq.Start) error
		Pause(string, uint32) error
		Resume(string, uint32) error
	}
	loop  steps[*pulsemq.Record]
	close func(context.Context) error
	last  *pulsemq.Record

	member *pulsemq.GroupConsumer // nil without a group
	manual bool
	open   openMessages[*pulsemq.Record]
}

// ackReturned acks the messages that the scenario doesn't hold.
func (k *consumer) ackReturned() {
	for _, r := range k.open.takeReturned() {
		k.member.Ack(r)
	}
}

func (k *consumer) beforeRead() {
	if !k.manual {
		k.ackReturned()
	}
}

func (k *consumer) received(r *pulsemq.Record, f line.Fields) {
	if k.member != nil {
		k.open.add(r, location{r.Partition, r.Offset}, f)
	}
}

// next runs one iteration of the consumer's loop.
func (k *consumer) next(f line.Fields) (*pulsemq.Record, error) {
	k.beforeRead()
	r, err := k.loop.next()
	if err == nil {
		k.last = r
		k.received(r, f)
	}
	return r, err
}

var resets = map[string]pulsemq.ConsumerResetPolicy{
	"earliest": pulsemq.ConsumerResetEarliest, "latest": pulsemq.ConsumerResetLatest}

func newConsumer(ctx context.Context, c *pulsemq.Client, f line.Fields) (object, error) {
	k, err := c.NewConsumer(given(f, map[string]pulsemq.ConsumerOption{
		"reset":        pulsemq.ConsumerReset(resets[f["reset"]]),
		"fetch_bytes":  pulsemq.ConsumerFetchBytes(f.Int("fetch_bytes")),
		"buffer_bytes": pulsemq.ConsumerBufferBytes(f.Int("buffer_bytes")),
		"mode":         pulsemq.ConsumerMode(pulsemq.ConsumerPush),
	})...)
	if err != nil {
		return nil, err
	}
	return &consumer{reader: k, loop: steps[*pulsemq.Record]{loop: k.Records}, close: func(context.Context) error { return k.Close() }},
		k.AssignTopic(ctx, f["topic"], start(f))
}

func (k *consumer) call(ctx context.Context, verb string, f line.Fields) (line.Fields, error) {
	topic, number := f["topic"], uint32(f.Int("partition"))
	switch verb {
	case "close":
		if !k.open.hasReturned() { // the application is not working inside its loop
			k.loop.leave()
		}
		return nil, k.close(ctx)
	case "seek":
		return nil, k.reader.Seek(ctx, topic, number, pulsemq.StartOffset(int64(f.Int("offset"))))
	case "pause":
		return nil, k.reader.Pause(topic, number)
	case "resume":
		return nil, k.reader.Resume(topic, number)
	case "poll":
		return k.poll(ctx, f)
	case "take":
		return k.take(f)
	case "next":
		r, err := k.next(f)
		if err != nil {
			return nil, err
		}
		return record(r), nil
	}
	return nil, errUnsupported
}

type group struct {
	consumer
	adapter                 *Adapter
	handling                handlerLoop
	assigned, revoked, lost atomic.Int64
}

func (a *Adapter) newGroup(_ context.Context, c *pulsemq.Client, f line.Fields) (object, error) {
	g := &group{adapter: a}
	count := func(n *atomic.Int64) func([]pulsemq.GroupPartition) {
		return func(partitions []pulsemq.GroupPartition) {
			n.Add(int64(len(partitions)))
			if n == &g.assigned {
				time.Sleep(f.Duration("assign_delay"))
			}
			if f["callbacks"] == "throw" || f["callbacks"] == "throw_on_revoke" && n != &g.assigned {
				panic("refused")
			}
		}
	}
	options := given(f, map[string]pulsemq.GroupOption{
		"topic":           pulsemq.GroupTopics(f["topic"]),
		"start":           pulsemq.GroupStart(start(f)),
		"instance":        pulsemq.GroupInstance(f["instance"]),
		"session_timeout": pulsemq.GroupSessionTimeout(f.Duration("session_timeout")),
		"poll_interval":   pulsemq.GroupMaxPollInterval(f.Duration("poll_interval")),
		"commit_interval": pulsemq.GroupAutoCommit(f.Duration("commit_interval")),
		"auto_commit":     pulsemq.GroupAutoCommit(0),
		"fetch_bytes":     pulsemq.GroupConsumerOptions(pulsemq.ConsumerFetchBytes(f.Int("fetch_bytes"))),
		"buffer_bytes":    pulsemq.GroupConsumerOptions(pulsemq.ConsumerBufferBytes(f.Int("buffer_bytes"))),
	})
	member, err := c.NewGroupConsumer(f["group"], append(options,
		pulsemq.GroupOnAssigned(count(&g.assigned)), pulsemq.GroupOnRevoked(count(&g.revoked)),
		pulsemq.GroupOnLost(count(&g.lost)))...)
	if err != nil {
		return nil, err
	}
	g.member, g.reader, g.loop.loop, g.close, g.manual = member, member, member.Records, member.Close, f.Has("auto_commit")
	if f["decode"] == "json" {
		g.loop.loop = func(ctx context.Context) iter.Seq2[*pulsemq.Record, error] {
			return func(yield func(*pulsemq.Record, error) bool) {
				for r, err := range pulsemq.TypedRecords(pulsemq.JSON[int]{}, member.Records(ctx)) {
					if !yield(r.Record, err) {
						return
					}
				}
			}
		}
	}
	return g, nil
}

func (g *group) call(ctx context.Context, verb string, f line.Fields) (line.Fields, error) {
	switch verb {
	case "commit":
		if f.Has("offset") {
			return nil, g.member.CommitRecord(ctx, g.open.find(f, f.Int("offset")))
		}
		g.ackReturned()
		return nil, g.member.Commit(ctx)
	case "ack":
		return nil, g.ack(f)
	case "leave":
		g.loop.leave()
		return nil, nil
	case "handle":
		g.handle(f)
		return nil, nil
	case "handling":
		return g.handling.state(), nil
	case "assignment":
		revoked, lost := g.revoked.Load(), g.lost.Load()
		return line.Fields{"owned": fmt.Sprint(g.assigned.Load() - revoked - lost),
			"revoked": fmt.Sprint(revoked), "lost": fmt.Sprint(lost)}, nil
	}
	return g.consumer.call(ctx, verb, f)
}

func (g *group) ack(f line.Fields) error {
	var records []pulsemq.Record
	for _, text := range f.List("offsets") {
		offset, err := strconv.Atoi(text)
		if err != nil {
			return err
		}
		records = append(records, *g.open.find(f, offset))
	}
	if len(records) == 1 {
		g.member.Ack(&records[0])
	} else {
		g.member.AckBatch(records)
	}
	return nil
}

func (g *group) handle(f line.Fields) {
	send := g.adapter.forwarder(f)
	forward := func(ctx context.Context, r *pulsemq.Record) error {
		err := send(ctx, r)
		if f.Has("ack") {
			g.member.Ack(r)
		}
		return err
	}
	g.handling.start(func(ctx context.Context) error {
		if !f.Has("batches") {
			return g.member.Handle(ctx, forward)
		}
		return g.member.HandleBatches(ctx, func(ctx context.Context, records []pulsemq.Record) error {
			for i := range records {
				if err := forward(ctx, &records[i]); err != nil {
					return err
				}
			}
			return nil
		})
	})
}
