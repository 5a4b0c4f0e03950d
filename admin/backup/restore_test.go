package backup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// interruptedConn ends a job instead of sending one of its requests.
type interruptedConn struct {
	net.Conn
	writesLeft *atomic.Int64
	cancel     func()
}

func (c interruptedConn) Write(p []byte) (int, error) {
	if c.writesLeft.Add(-1) < 0 {
		c.cancel()
		return 0, net.ErrClosed
	}
	return c.Conn.Write(p)
}

// restoreUntil runs a restore that can write to the broker only a number of times.
func (b *broker) restoreUntil(dir string, writes int64) error {
	ctx, cancel := context.WithCancel(b.ctx)
	defer cancel()
	var left atomic.Int64
	left.Store(writes)
	j := b.job(dir)
	j.Client = b.node.Connect(pulsemq.ClientLazy(), pulsemq.ClientLogger(slog.New(slog.DiscardHandler)),
		pulsemq.ClientDial(func(ctx context.Context, network, address string) (net.Conn, error) {
			c, err := new(net.Dialer).DialContext(ctx, network, address)
			return interruptedConn{c, &left, cancel}, err
		}))
	defer j.Client.Close()
	_, err := j.Restore(ctx)
	return err
}

func TestARestoreResumesAfterAnInterruptionAtAnyStep(t *testing.T) {
	t.Parallel()
	s, d, dir := startBroker(t, "storage.retention-interval=100ms"), startBroker(t), t.TempDir()
	random := rand.New(rand.NewPCG(3, 0))
	s.createGenerated()
	s.produce("jobs", "=archived")
	s.reject(1)
	s.archive(1)
	s.generate(random, true)
	s.backUp(dir)
	want, resumed := map[string]string{}, 0
	for _, topic := range generatedTopics {
		want[topic] = s.contents(topic)
	}
	for writes, finished := int64(0), false; !finished; writes++ {
		err := d.restoreUntil(dir, writes)
		finished = err == nil || strings.Contains(err.Error(), "all topics were restored")
		existing, listErr := d.job("").topicNames(d.ctx)
		must(t, listErr)
		for _, topic := range existing {
			described, err := d.AwaitLeaders(d.ctx, topic)
			must(t, err)
			switch settings := ownSettings(&described); {
			case settings[proto.TopicConfigMirror] == "true":
				resumed++
			case settings[proto.TopicConfigMirrorProblem] != "": // it has only some of its scheduled messages
				if _, err := d.job(dir).Restore(d.ctx); err == nil || !strings.Contains(err.Error(), "delete it") {
					t.Fatalf("after %d writes: got %v, want advice to delete topic %s", writes, err, topic)
				}
				must(t, d.delete(topic))
			default:
				if _, got, _ := strings.Cut(d.contents(topic), "\n"); !strings.HasSuffix(want[topic], "\n"+got) {
					t.Fatalf("after %d writes, topic %s looks finished with\n%s\nwant\n%s", writes, topic, got, want[topic])
				}
			}
		}
		if !finished {
			d.wantRestored(dir, want["events"]+want["table"]+want["jobs"], generatedTopics...)
		}
	}
	if resumed == 0 {
		t.Error("no restore was interrupted within a topic")
	}
}

func TestARestoreRefusesATopicFromAnotherBackup(t *testing.T) {
	t.Parallel()
	s, d, dir := startBroker(t), startBroker(t), t.TempDir()
	s.create("events")
	s.produce("events", "a=1")
	s.backUp(dir)
	m, err := readManifest(localFiles{}, dir)
	must(t, err)
	must(t, d.job(dir).createTopic(d.ctx, m.Topics[0], pulsemq.TopicSpec{Config: m.Topics[0].settingsAt(stageLoading)}))
	s.backUp(dir)
	if _, err := d.job(dir).Restore(d.ctx); err == nil || !strings.Contains(err.Error(), "already exists") {
		t.Errorf("got %v, want a refusal", err)
	}
}

// send stores one message, and reports whether it was a duplicate.
func (b *broker) send(m pulsemq.Message) (duplicate bool) {
	b.t.Helper()
	producer, err := b.client.NewProducer()
	must(b.t, err)
	result, err := producer.Send(b.ctx, &m)
	must(b.t, errors.Join(err, producer.Close(b.ctx)))
	return result.Duplicate
}

// editManifest changes the only topic of a backup.
func editManifest(t *testing.T, dir string, edit func(*Topic)) {
	m, err := readManifest(localFiles{}, dir)
	must(t, err)
	edit(m.Topics[0])
	must(t, m.write(dir))
}

func TestARestoreRemembersOnlyTheIDsWithinTheWindow(t *testing.T) {
	t.Parallel()
	s, dir := startBroker(t), t.TempDir()
	s.create("orders", "dedup.window.ms=1h")
	s.send(pulsemq.Message{Topic: "orders", ID: "old"})
	s.send(pulsemq.Message{Topic: "orders", ID: "new"})
	s.backUp(dir)
	if !restored(t, dir).send(pulsemq.Message{Topic: "orders", ID: "old"}) {
		t.Error("want the restored topic to drop a duplicate")
	}
	editManifest(t, dir, func(topic *Topic) {
		p := &topic.Partitions[0]
		p.AppendTimes = append([]AppendTime{{1, time.Now().Add(-time.Hour)}}, p.AppendTimes...)
	})
	d := restored(t, dir)
	if d.send(pulsemq.Message{Topic: "orders", ID: "old"}) || !d.send(pulsemq.Message{Topic: "orders", ID: "new"}) {
		t.Error("want the restored topic to remember only the newer ID")
	}
}

func TestARestoreKeepsTheExpirationTimesOfATopicWithATTL(t *testing.T) {
	t.Parallel()
	s, dir := startBroker(t), t.TempDir()
	s.create("codes", "message.ttl.ms=1h")
	sent := time.Now().Truncate(time.Millisecond)
	s.send(pulsemq.Message{Topic: "codes", Value: []byte("expired")})
	s.produce("codes", "=valid")
	s.send(pulsemq.Message{Topic: "codes", Value: []byte("backfilled"), Timestamp: time.UnixMilli(1)})
	s.send(pulsemq.Message{Topic: "codes", Value: []byte("later"), TTL: 9 * time.Hour})
	s.backUp(dir)
	latest := time.Now().Add(time.Hour)
	editManifest(t, dir, func(topic *Topic) {
		p := &topic.Partitions[0]
		p.AppendTimes = append([]AppendTime{{1, time.Now().Add(-time.Hour)}}, p.AppendTimes...)
	})
	d := restored(t, dir)
	d.wantMessages("codes", "=valid =backfilled =later")
	must(t, d.job("").consume(d.ctx, partitionName{"codes", 0}, 0, false, nil, func(r *pulsemq.Record) error {
		if at := r.ExpiresAt(); at.Before(sent.Add(time.Hour)) || at.After(latest) {
			return fmt.Errorf("offset %d expires at %v, want an hour after %v", r.Offset, at, sent)
		}
		return nil
	}))
}

func TestAppendTimesAreNeverEarlyAndWithinOneStep(t *testing.T) {
	const ttl = 10 * time.Hour
	random, now := rand.New(rand.NewPCG(4, 0)), time.Unix(1e9, 0)
	var stored []time.Time
	var times []AppendTime
	for range 30 { // runs
		for range random.IntN(200) {
			now = now.Add(time.Duration(random.Int64N(int64(time.Minute))))
			stored = append(stored, now)
		}
		now = now.Add(time.Second)
		s := appendTimeSearch{now: now, limits: []time.Duration{ttl, time.Hour}, found: times, lookUp: func(at time.Time) (n int64, _ error) {
			for n < int64(len(stored)) && stored[n].Before(at) {
				n++
			}
			return n, nil
		}}
		must(t, s.extend(int64(len(stored))))
		times = s.thinned()
		topic := Topic{Partitions: []Partition{{AppendTimes: times}}}
		for offset, at := range stored {
			by := topic.storedBy(0, &proto.Record{Offset: int64(offset)})
			if by.Before(at) || by.Sub(at) > ttl/appendTimeSteps && now.Sub(by) < ttl {
				t.Fatalf("offset %d was stored at %v, but counts as stored by %v", offset, at, by)
			}
		}
		if len(times) > 5*appendTimeSteps {
			t.Fatalf("got %d append times, want a bounded number", len(times))
		}
	}
}

// A topic without validation accepts a batch that is larger than the broker would decompress.
func TestARestoreHasAMessageThatIsOnlySmallWhenCompressed(t *testing.T) {
	t.Parallel()
	s, dir := startBroker(t), t.TempDir()
	s.create("events", "compression.validate=false")
	var builder proto.BatchBuilder
	builder.Reset(proto.CodecZstd)
	must(t, builder.Append(&proto.Record{Timestamp: 1, Value: make([]byte, core.DecompressedBytesMax+1)}))
	batch, err := builder.Build()
	must(t, err)
	_, err = s.AppendBatch(s.ctx, "events", 0, batch)
	must(t, err)
	s.alter("events", "compression.validate=true")
	s.backUp(dir)
	editManifest(t, dir, func(topic *Topic) { topic.Partitions[0].Codec = proto.CodecNone.String() })
	if got := restored(t, dir).messages("events"); len(got) != len("=")+core.DecompressedBytesMax+1 {
		t.Errorf("got %d bytes, want the whole message", len(got))
	}
}

func TestTheBrokerFindsOffsetsByAppendTime(t *testing.T) {
	t.Parallel()
	s := startBroker(t)
	s.create("events")
	before := time.Now().Add(-time.Minute)
	s.send(pulsemq.Message{Topic: "events", Timestamp: time.UnixMilli(1)})
	for at, want := range map[time.Time]int64{before: 0, time.Now().Add(time.Minute): 1} {
		if got, err := s.job("").offsetAt(s.ctx, "events", 0, at); got != want || err != nil {
			t.Errorf("got offset %d (%v) at %v, want %d", got, err, at, want)
		}
	}
}
