package shard_test

import (
	"errors"
	"flag"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// idempotent is what the model knows of one producer: every batch that was stored,
// in order, and which sequence is next in its epoch.
type idempotent struct {
	id      int64
	epoch   int16
	batches []idempotentBatch // of this epoch
	seen    int64             // when the last one was stored
	wraps   bool              // starts just before the sequence wraps around
}

type idempotentBatch struct {
	spec shardtest.BatchSpec
	at   core.Offset
}

// wrapStart is a few batches before the sequence wraps around to 0.
const wrapStart = 1<<31 - 4

func (p *idempotent) next() int32 {
	if n := len(p.batches); n > 0 {
		last := p.batches[n-1].spec
		return proto.SequenceAdd(last.Sequence, int32(last.Records))
	}
	if p.wraps && p.epoch == 0 {
		return wrapStart
	}
	return 0
}

// producerModel checks a node with one partition against a map of its producers.
type producerModel struct {
	t         *rapid.T
	n         *shardtest.Node
	partition core.PartitionID
	producers map[int64]*idempotent
	stored    int // records
	counts    *producerModelCounts
}

type producerModelCounts struct {
	stored, duplicates, rejected, failures, unknown, states, badStates, wrapped int
}

const producerModelExpiry = time.Hour // of the harness

// A batch is stored once and in sequence order, a retry gets the original's offset, and an
// out-of-order batch is rejected. This holds across crashes, failed writes, corrupt state files,
// sequence wraparound and producer expiry.
func TestProducerModel(t *testing.T) {
	checks := flag.Lookup("rapid.checks")
	before := checks.Value.String()
	defer func() { _ = checks.Value.Set(before) }()
	if n, err := strconv.Atoi(before); err == nil { // each run starts several brokers
		_ = checks.Value.Set(strconv.Itoa(max(1, n/5)))
	}
	var counts producerModelCounts
	rapid.Check(t, func(rt *rapid.T) {
		n := shardtest.NewWithStore(t, segment.Options{StateBytes: 30 << 10, FlushBytes: 16 << 10})
		m := &producerModel{t: rt, n: n, producers: map[int64]*idempotent{}, counts: &counts}
		m.partition = n.Create("t", 1).Partitions[0].ID
		for range rapid.IntRange(1, 40).Draw(rt, "steps") {
			m.step()
		}
		m.restart(rapid.Bool().Draw(rt, "stop"))
		m.check()
	})
	t.Logf("%+v", counts)
}

func (m *producerModel) step() {
	t := m.t
	id := rapid.Int64Range(1, 4).Draw(t, "producer")
	p := m.producers[id]
	if p == nil {
		p = &idempotent{id: id, wraps: rapid.Bool().Draw(t, "wraps")}
		m.producers[id] = p
	}
	switch action := rapid.IntRange(0, 15).Draw(t, "action"); {
	case action < 7:
		m.store(p, m.draw(p))
	case action == 7 && len(p.batches) > 0:
		m.again(p, rapid.IntRange(0, len(p.batches)-1).Draw(t, "which"))
	case action == 8: // a gap
		s := m.draw(p)
		s.Sequence = proto.SequenceAdd(s.Sequence, int32(rapid.IntRange(1, 9).Draw(t, "gap")))
		m.rejected(p, s)
	case action == 9 && len(p.batches) > 0: // a new epoch begins with 0
		s := m.draw(p)
		s.Epoch, s.Sequence = p.epoch+1, 0
		m.store(p, s)
	case action == 10 && p.epoch > 0: // an old epoch is fenced
		s := m.draw(p)
		s.Epoch--
		m.rejected(p, s)
	case action == 11:
		m.fail(p)
	case action == 12:
		m.unheard(p)
	case action == 13:
		m.n.Clock.Advance(rapid.SampledFrom([]time.Duration{time.Second, producerModelExpiry / 2,
			2 * producerModelExpiry}).Draw(t, "silence"))
		m.n.RunUntilIdle()
	default:
		m.restart(rapid.Bool().Draw(t, "stop"))
	}
}

// draw returns a producer's next batch.
func (m *producerModel) draw(p *idempotent) shardtest.BatchSpec {
	return shardtest.BatchSpec{
		Records:  rapid.IntRange(1, 3).Draw(m.t, "records"),
		Value:    rapid.SampledFrom([]int{10, 3000, 70 << 10}).Draw(m.t, "value"),
		Producer: p.id, Epoch: p.epoch, Sequence: p.next(),
	}
}

// prime makes the partition remember a batch just before the sequence wraps around, as it would
// after two billion records.
func (m *producerModel) prime(p *idempotent) {
	if p.wraps && p.epoch == 0 && len(p.batches) == 0 {
		table := m.n.Machines[0].Partitions()[m.partition].Producers()
		if !table.Has(core.ProducerID(p.id)) {
			table.Append(port.BatchHeader{Producer: core.ProducerID(p.id), Sequence: wrapStart - 1, Span: 1}, 0,
				m.n.Clock.Wall)
		}
		p.seen = m.n.Clock.Wall
	}
}

// silent reports whether a producer has been idle for so long that the broker may have expired it.
func (m *producerModel) silent(p *idempotent) bool {
	return m.n.Clock.Wall-p.seen > int64(producerModelExpiry)
}

// forgotten reports whether a response says that the broker has expired the producer. If so, it
// removes the producer from the model.
func (m *producerModel) forgotten(p *idempotent, a *mail.Response) bool {
	if a.Err == nil || a.Err.Code != proto.CodeUnknownProducer || !m.silent(p) {
		return false
	}
	m.counts.unknown++
	delete(m.producers, p.id) // it starts over, like a new producer
	return true
}

// ask sends a batch and waits for its response, which takes a while after a failed write.
func (m *producerModel) ask(s shardtest.BatchSpec) mail.Response {
	got := m.n.Ask(m.n.ProduceRequest(m.partition, s))
	for range 20 {
		if len(got) == 1 {
			return got[0]
		}
		m.n.Clock.Advance(time.Second)
		m.n.RunUntilIdle()
		got = append(got, m.n.Responses()...)
	}
	m.t.Fatalf("%d answers to %+v", len(got), s)
	return mail.Response{}
}

func (m *producerModel) store(p *idempotent, s shardtest.BatchSpec) {
	m.prime(p)
	a := m.ask(s)
	if m.forgotten(p, &a) {
		return
	}
	if a.Err != nil || a.Duplicate {
		m.t.Fatalf("%+v: %+v, %v", s, a, a.Err)
	}
	m.took(p, s, a.Offset)
}

// took updates the model after a batch was stored.
func (m *producerModel) took(p *idempotent, s shardtest.BatchSpec, at core.Offset) {
	if at != core.Offset(m.stored) {
		m.t.Fatalf("%+v was stored at %d, the log ended at %d", s, at, m.stored)
	}
	if s.Epoch != p.epoch {
		p.epoch, p.batches = s.Epoch, nil
	}
	if last := proto.SequenceAdd(s.Sequence, int32(s.Records)); last < s.Sequence {
		m.counts.wrapped++
	}
	p.batches = append(p.batches, idempotentBatch{s, at})
	p.seen = m.n.Clock.Wall
	m.stored += s.Records
	m.counts.stored++
}

// again resends a batch that was already acked. The broker must recognize the producer's last five
// batches as duplicates, and reject older ones.
func (m *producerModel) again(p *idempotent, which int) {
	b := p.batches[which]
	a := m.ask(b.spec)
	remembered := which >= len(p.batches)-core.ProducerBatchesRemembered
	switch {
	case m.forgotten(p, &a):
	case m.silent(p) && a.Err == nil && !a.Duplicate && b.spec.Sequence == 0:
		// The producer has expired, so sequence 0 is stored again. That is the cost of expiry.
		delete(m.producers, p.id)
		m.stored += b.spec.Records
	case remembered && (a.Err != nil || !a.Duplicate || a.Offset != b.at):
		m.t.Fatalf("%+v was stored at %d; again: %+v, %v", b.spec, b.at, a, a.Err)
	case !remembered && (a.Err == nil || a.Err.Code != proto.CodeDuplicateSequence):
		m.t.Fatalf("%+v is forgotten; again: %+v", b.spec, a)
	default:
		m.counts.duplicates++
	}
}

func (m *producerModel) rejected(p *idempotent, s shardtest.BatchSpec) {
	m.prime(p)
	a := m.ask(s)
	if m.forgotten(p, &a) {
		return
	}
	if m.silent(p) && a.Err == nil && s.Sequence == 0 {
		delete(m.producers, p.id)
		m.stored += s.Records
		return
	}
	if a.Err == nil {
		m.t.Fatalf("%+v was taken, sequence %d of epoch %d is next", s, p.next(), p.epoch)
	}
	m.counts.rejected++
}

// fail makes a batch's write fail. The batch gets a retriable error, and the retry is stored once.
func (m *producerModel) fail(p *idempotent) {
	m.prime(p)
	s := m.draw(p)
	s.Value = 70 << 10
	fault := m.n.Disks[0].Dir.FS.Inject(&mem.Fault{Kind: rapid.SampledFrom([]core.DiskOpKind{core.DiskSync,
		core.DiskWrite}).Draw(m.t, "kind"), Path: "topics/*", Count: 1})
	a := m.ask(s)
	m.n.Disks[0].Dir.FS.ClearFaults()
	if m.forgotten(p, &a) {
		return
	}
	if fault.Hits() == 0 || a.Err == nil {
		if a.Err != nil || a.Duplicate {
			m.t.Fatalf("%+v: %v", s, a.Err)
		}
		m.took(p, s, a.Offset)
		return
	}
	m.counts.failures++
	if !a.Err.Retriable() {
		m.t.Fatalf("a failed write is answered %v", a.Err)
	}
	m.retry(p, s)
}

// retry sends a batch until it is accepted.
func (m *producerModel) retry(p *idempotent, s shardtest.BatchSpec) {
	for range 20 {
		m.prime(p)
		a := m.ask(s)
		switch {
		case m.forgotten(p, &a):
			return
		case a.Err == nil:
			m.took(p, s, a.Offset)
			return
		case !a.Err.Retriable() && !errors.Is(a.Err, proto.ErrStorageError):
			m.t.Fatalf("retry of %+v: %v", s, a.Err)
		}
		m.n.Clock.Advance(time.Second)
		m.n.RunUntilIdle()
	}
	m.t.Fatalf("%+v is never taken", s)
}

// unheard sends a batch, crashes the node before the response arrives, and retries. The retry gets
// the original offset if the batch survived the crash, and is stored as a new batch otherwise.
func (m *producerModel) unheard(p *idempotent) {
	m.prime(p)
	s := m.draw(p)
	m.n.Held = true
	r := m.n.ProduceRequest(m.partition, s)
	m.n.Send(&r)
	for range rapid.IntRange(0, 4).Draw(m.t, "turns") {
		m.n.Turn()
	}
	m.n.Responses()
	m.n.Crash(rapid.Uint64().Draw(m.t, "seed"), mem.CrashOptions{})
	m.retry(p, s)
}

// restart restarts the node, cleanly or not, and corrupts some of its state files.
func (m *producerModel) restart(stop bool) {
	n := m.n
	if stop {
		m.stop()
	}
	fs := n.Disks[0].Dir.FS.Crash(rapid.Uint64().Draw(m.t, "seed"), mem.CrashOptions{})
	states := stateFiles(m.t, fs)
	m.counts.states += len(states)
	if len(states) > 1 && rapid.Bool().Draw(m.t, "damage") {
		name := states[len(states)-1]
		f, err := fs.Open(name)
		if err != nil {
			m.t.Fatal(err)
		}
		if _, err := f.WriteAt([]byte{0xff, 0x5a}, format.FileHeaderBytes+20); err != nil {
			m.t.Fatal(err)
		}
		_ = f.Close()
		m.counts.badStates++
	}
	n.Restart(fs)
	for _, p := range m.producers {
		if p.wraps && len(p.batches) == 0 {
			p.seen = 0 // the primed batch is lost in a restart
			p.wraps = p.epoch == 0
		}
	}
}

// stop ends the node cleanly; after a failed write that takes a while.
func (m *producerModel) stop() {
	n := m.n
	n.Machines[0].Stop()
	for range 5000 {
		if n.Turn(); n.Machines[0].Stopped() {
			n.Responses()
			return
		}
		n.Clock.Advance(time.Millisecond)
	}
	m.t.Fatal("the node does not stop")
}

// stateFiles returns the state files of all topic partitions, sorted by name.
func stateFiles(t *rapid.T, fs *mem.FS) (names []string) {
	var walk func(dir string)
	walk = func(dir string) {
		list, err := fs.List(dir)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range list {
			switch name := path.Join(dir, e.Name); {
			case e.IsDir:
				walk(name)
			case strings.HasSuffix(name, format.StateExtension) &&
				!strings.Contains(name, strings.Repeat("0", 32)):
				names = append(names, name)
			}
		}
	}
	walk(format.TopicsDir)
	slices.Sort(names)
	return names
}

// check verifies that each batch of the known producers is stored once, at its acked offset.
func (m *producerModel) check() {
	got := m.n.ReadAll(m.partition)
	if len(got) != m.stored {
		m.t.Fatalf("the partition holds %d records, %d were stored", len(got), m.stored)
	}
	for _, p := range m.producers {
		for _, b := range p.batches {
			for i := range b.spec.Records {
				if r := got[int(b.at)+i]; len(r.Value) != b.spec.Value ||
					string(r.Key) != fmt.Sprint("key-", i) {
					m.t.Fatalf("offset %d holds another record than %+v", int(b.at)+i, b.spec)
				}
			}
		}
	}
}
