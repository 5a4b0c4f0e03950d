package kafka

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// modelPartition is what a client knows about a partition of its session.
type modelPartition struct {
	key      partitionKey
	offset   int64
	bytesMax int32
	changed  bool // the next request must list it
	bounds   logBounds
	starved  int // consecutive responses that had no room for its records
}

// sessionModel is a client with a session. A second connection fetches the same partitions without one.
type sessionModel struct {
	*shardBench
	random    *rand.Rand
	version   int16
	id, epoch int32
	bytesMin  int32

	partitions []*modelPartition
	forgotten  []partitionKey
	counts     map[string]int
}

const modelPartitions = 30 // per topic

var modelTopics = []string{"orders", "b", "c"}

func TestFetchSessionMatchesSessionlessFetches(t *testing.T) {
	counts := map[string]int{}
	for seed := range uint64(16) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m := &sessionModel{shardBench: newShardBench(t, 2, modelPartitions), random: rand.New(rand.NewPCG(seed, 1)),
				version: []int16{7, 11, 12, 17}[seed%4], bytesMin: 1, counts: counts}
			m.node.Create("b", modelPartitions)
			m.node.Create("c", modelPartitions)
			m.views.Publish(m.node.View)
			m.second, m.slow = m.socket, seed%8 >= 4
			m.open()
			for range []int{2, 200}[seed/8] {
				m.add()
			}
			for range 150 {
				for range m.random.IntN(4) {
					m.change()
				}
				m.step()
			}
		})
	}
	for _, event := range []string{"records", "no room", "error", "omitted", "woken"} {
		if counts[event] < 20 {
			t.Errorf("%q happened only %d times", event, counts[event])
		}
	}
}

func pickOne[T any](m *sessionModel, of ...T) T { return of[m.random.IntN(len(of))] }

// add adds a random partition, which may not exist.
func (m *sessionModel) add() {
	name := pickOne(m, modelTopics...)
	key := partitionKey{topicRef{name: name}, m.random.Int32N(modelPartitions + 1)}
	if m.version >= fetchTopicIDVersion {
		key.topic = topicRef{id: core.TopicID{9}}
		if t := m.node.View.TopicByName(name); t != nil {
			key.topic.id = t.ID
		}
	}
	if m.find(key) == nil && !slices.Contains(m.forgotten, key) {
		m.partitions = append(m.partitions, &modelPartition{key: key, bytesMax: 1 << 20, changed: true, bounds: unknownBounds})
	}
}

func (m *sessionModel) find(key partitionKey) *modelPartition {
	if i := slices.IndexFunc(m.partitions, func(p *modelPartition) bool { return p.key == key }); i >= 0 {
		return m.partitions[i]
	}
	return nil
}

func (m *sessionModel) remove(p *modelPartition) {
	if len(m.partitions) > 1 {
		m.partitions = slices.DeleteFunc(m.partitions, func(other *modelPartition) bool { return other == p })
		m.forgotten = append(m.forgotten, p.key)
	}
}

// storedIn returns the ID of a partition, or 0 if it doesn't exist.
func (m *sessionModel) storedIn(key partitionKey) core.PartitionID {
	t := m.node.View.TopicByName(key.topic.name)
	if t == nil {
		t = m.node.View.TopicByID(key.topic.id)
	}
	if t == nil || int(key.number) >= len(t.Partitions) {
		return 0
	}
	return t.Partitions[key.number].ID
}

func (m *sessionModel) produceTo(key partitionKey) bool {
	id := m.storedIn(key)
	if id != 0 {
		m.node.Send(new(m.node.ProduceBatch(id, testBatch(m.t, string(make([]byte, m.random.IntN(900)))))))
		m.run()
	}
	return id != 0
}

// change does something to the client or the broker between two fetches.
func (m *sessionModel) change() {
	switch p, n := pickOne(m, m.partitions...), m.random.IntN(100); {
	case n < 30:
		m.produceTo(p.key)
	case n < 38: // perhaps to a partition that the session has forgotten
		m.produceTo(partitionKey{p.key.topic, m.random.Int32N(modelPartitions)})
	case n < 52:
		m.add()
	case n < 64:
		m.remove(p)
	case n < 76:
		p.offset, p.changed, p.starved = m.random.Int64N(max(p.offset, 0)+3)-1, true, 0
	case n < 81:
		p.bytesMax, p.changed = pickOne[int32](m, 1, 1000, 1<<20), true
	case n < 87:
		if id := m.storedIn(p.key); id != 0 {
			m.trimTo(id, core.Offset(m.random.IntN(3)))
		}
	case n < 91:
		m.bytesMin = pickOne[int32](m, 0, 1, 1, 1, 1500)
	case n < 93:
		m.pass(time.Duration(watchLifetime))
	case n < 96: // a Fetch outside the session moves one of its watches
		other := *p
		other.offset = max(0, p.offset-1)
		m.await(m.request([]*modelPartition{&other, {key: partitionKey{p.key.topic, (p.key.number + 1) % modelPartitions}}}, 1<<20))
	case n < 97:
		m.epoch = 0
	default:
		var body any = &proto.CreateTopicRequest{Name: "c", Partitions: modelPartitions}
		if t := m.node.View.TopicByName("c"); t != nil {
			body = &proto.DeleteTopicRequest{TopicID: t.ID}
		}
		m.node.Send(&mail.Request{Kind: mail.RequestAdmin, Body: body})
		m.run()
		m.views.Publish(m.node.View)
	}
}

func (m *sessionModel) request(partitions []*modelPartition, bytesMax int32) *kmsg.FetchRequest {
	q := kmsg.NewPtrFetchRequest()
	q.Version, q.MaxWaitMillis, q.MinBytes, q.MaxBytes = m.version, 500, m.bytesMin, bytesMax
	for _, p := range partitions {
		q.Topics = append(q.Topics, kmsg.FetchRequestTopic{Topic: p.key.topic.name, TopicID: p.key.topic.id,
			Partitions: []kmsg.FetchRequestTopicPartition{{Partition: p.key.number, CurrentLeaderEpoch: -1,
				FetchOffset: p.offset, PartitionMaxBytes: p.bytesMax}}})
	}
	return q
}

func (m *sessionModel) byKey(r *kmsg.FetchResponse) map[partitionKey]*kmsg.FetchResponseTopicPartition {
	all := map[partitionKey]*kmsg.FetchResponseTopicPartition{}
	for _, t := range r.Topics {
		for i, p := range t.Partitions {
			key := partitionKey{topicRef{t.Topic, t.TopicID}, p.Partition}
			if all[key] != nil || m.find(key) == nil {
				m.t.Fatalf("the response lists %v twice, or although the client doesn't read it", key)
			}
			all[key] = &t.Partitions[i]
		}
	}
	return all
}

// expected fetches all partitions on the second connection. It doesn't wait, so it depends on no watch.
func (m *sessionModel) expected() map[partitionKey]*kmsg.FetchResponseTopicPartition {
	m.socket, m.second = m.second, m.socket
	defer func() { m.socket, m.second = m.second, m.socket }()
	q := m.request(m.partitions, 50<<20)
	q.MaxWaitMillis = 0
	return m.byKey(m.await(q))
}

// step fetches in the session, and compares the result with that of a sessionless Fetch.
func (m *sessionModel) step() {
	full, bytesMax := m.epoch == 0, pickOne[int32](m, 1, 1500, 50<<20)
	listed := slices.DeleteFunc(slices.Clone(m.partitions), func(p *modelPartition) bool { return !full && !p.changed })
	q := inSession(m.request(listed, bytesMax), m.id, m.epoch)
	for _, key := range m.forgotten {
		q.ForgottenTopics = append(q.ForgottenTopics,
			kmsg.FetchRequestForgottenTopic{Topic: key.topic.name, TopicID: key.topic.id, Partitions: []int32{key.number}})
	}
	if m.fetch(q); len(m.socket.sent) == 0 && m.random.IntN(2) == 0 && m.produceTo(pickOne(m, m.partitions...).key) {
		m.counts["woken"]++
	}
	waited := len(m.socket.sent) == 0
	r := m.endWait(m.version)
	if r.ErrorCode != 0 || r.SessionID == 0 || !full && r.SessionID != m.id {
		m.t.Fatalf("got error %d and session %d in session %d", r.ErrorCode, r.SessionID, m.id)
	}
	m.id, m.epoch, m.forgotten = r.SessionID, m.epoch+1, nil
	got, want := m.byKey(r), m.expected()
	m.expectNoBatchesHeld()
	served, available := false, false
	for _, p := range slices.Clone(m.partitions) {
		g, w := got[p.key], want[p.key]
		served, available = served || g != nil && len(g.RecordBatches) > 0, available || len(w.RecordBatches) > 0
		m.compare(p, g, w, full, bytesMax)
	}
	if served != available || available && waited && m.bytesMin <= 1 {
		m.t.Fatalf("records are available: %v, served: %v, only after the wait: %v", available, served, waited)
	}
}

// compare checks a partition's result, which is nil if the response omits it, and moves the client on.
func (m *sessionModel) compare(p *modelPartition, got, want *kmsg.FetchResponseTopicPartition, full bool, bytesMax int32) {
	p.changed = false
	switch {
	case got == nil && !full:
		m.counts["omitted"]++
		got = &kmsg.FetchResponseTopicPartition{}
	case got == nil:
		m.t.Fatalf("the full response omits %v", p.key)
	case !full && got.ErrorCode == 0 && len(got.RecordBatches) == 0 && boundsIn(got) == p.bounds:
		m.t.Fatalf("%v is listed, but has not changed", p.key)
	default:
		p.bounds = boundsIn(got)
	}
	if got.ErrorCode != want.ErrorCode || got.ErrorCode == 0 && p.bounds != boundsIn(want) ||
		!bytes.HasPrefix(want.RecordBatches, got.RecordBatches) || bytesMax > 1<<20 && len(got.RecordBatches) != len(want.RecordBatches) {
		m.t.Fatalf("%+v: got error %d and %d bytes, want error %d, %d bytes and the bounds %v", p,
			got.ErrorCode, len(got.RecordBatches), want.ErrorCode, len(want.RecordBatches), boundsIn(want))
	}
	switch {
	case got.ErrorCode != 0: // some errors stay for a while
		m.counts["error"]++
		if p.bounds = unknownBounds; m.random.IntN(3) > 0 {
			m.remove(p)
		}
	case len(got.RecordBatches) > 0: // sometimes the client drops them, and must get them again
		m.counts["records"]++
		p.starved = 0
		for rest, drops := got.RecordBatches, m.random.IntN(8) == 0; len(rest) > 0 && !drops; {
			var batch proto.Batch
			batch, rest, _ = proto.NextBatch(rest)
			p.offset, p.changed = batch.NextOffset(), true
		}
	case len(want.RecordBatches) > 0:
		m.counts["no room"]++
		if p.starved++; p.starved > len(m.partitions)+1 {
			m.t.Fatalf("%+v is starved", p)
		}
	}
}
