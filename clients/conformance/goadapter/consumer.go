package goadapter

import (
	"context"
	"fmt"
	"iter"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/clients/conformance/line"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// steps turns a loop into a function that takes one step of it.
func steps[T any](loop func(context.Context) iter.Seq2[T, error]) func() (T, error) {
	pull, _ := iter.Pull2(loop(context.Background()))
	return func() (T, error) {
		item, err, more := pull()
		if !more {
			pull, _ = iter.Pull2(loop(context.Background()))
			if item, err, more = pull(); !more {
				err = pulsemq.ErrClosed
			}
		}
		return item, err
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
	next  func() (*pulsemq.Record, error)
	close func(context.Context) error
	last  *pulsemq.Record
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
	return &consumer{k, steps(k.Records), func(context.Context) error { return k.Close() }, nil},
		k.AssignTopic(ctx, f["topic"], start(f))
}

func (k *consumer) call(ctx context.Context, verb string, f line.Fields) (line.Fields, error) {
	topic, number := f["topic"], uint32(f.Int("partition"))
	switch verb {
	case "close":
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
		return k.take(f.Int("count"))
	case "next":
		r, err := k.next()
		if err != nil {
			return nil, err
		}
		k.last = r
		return record(r), nil
	}
	return nil, errUnsupported
}

type group struct {
	consumer
	member                  *pulsemq.GroupConsumer
	assigned, revoked, lost atomic.Int64
}

func newGroup(_ context.Context, c *pulsemq.Client, f line.Fields) (object, error) {
	g := &group{}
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
	g.member, g.consumer = member, consumer{member, steps(member.Records), member.Close, nil}
	if f["decode"] == "json" {
		g.next = steps(func(ctx context.Context) iter.Seq2[*pulsemq.Record, error] {
			return func(yield func(*pulsemq.Record, error) bool) {
				for r, err := range pulsemq.TypedRecords(pulsemq.JSON[int]{}, member.Records(ctx)) {
					if !yield(r.Record, err) {
						return
					}
				}
			}
		})
	}
	return g, nil
}

func (g *group) call(ctx context.Context, verb string, f line.Fields) (line.Fields, error) {
	switch verb {
	case "commit":
		return nil, g.member.Commit(ctx)
	case "assignment":
		revoked, lost := g.revoked.Load(), g.lost.Load()
		return line.Fields{"owned": fmt.Sprint(g.assigned.Load() - revoked - lost),
			"revoked": fmt.Sprint(revoked), "lost": fmt.Sprint(lost)}, nil
	}
	return g.consumer.call(ctx, verb, f)
}
