package main

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

const (
	corruptionPartitions = 2
	corruptionRecords    = 8_000 // of each partition: several segments
	corruptionValueBytes = 300
	corruptionBatch      = 100
)

// corruptionRoundsEnv says how often each kind of file is hurt; each round has a seed of its own.
const corruptionRoundsEnv = "DAMAGE_ROUNDS"

// TestBitsFlipOnDisk flips bits in the files of a real broker, stopped and running,
// and cuts its indexes. It starts, serves every record that is not hurt exactly,
// names exactly the offsets of those that are, never a wrong byte, and appends
// behind them; reading again in the background finds what a reader finds. Indexes
// and states cost no record.
func TestBitsFlipOnDisk(t *testing.T) {
	t.Parallel()
	d := newCorruptionBroker(t)
	d.begin()
	d.fill()
	d.end()
	whole := d.Data
	rounds := 1
	if text := os.Getenv(corruptionRoundsEnv); text != "" {
		var err error
		if rounds, err = strconv.Atoi(text); err != nil || rounds < 1 {
			t.Fatalf("%s=%q: a number of rounds, at least 1", corruptionRoundsEnv, text)
		}
	}
	for _, c := range []struct {
		name    string
		pattern string // of files below the data directory
		hurt    func(r *rand.Rand, name string) int
		running bool
		lossy   bool
	}{
		{"segments", "topics/*/?/*.log", flipBits(3), false, true},
		{"segments of a running broker", "topics/*/?/*.log", flipBits(2), true, true},
		{"headers of segments", "topics/*/?/*.log", flipBitsBelow(4096), false, false},
		{"indexes", "topics/*/?/*.index", flipBits(2), false, false},
		{"indexes cut", "topics/*/?/*.index", cut, false, false},
		{"indexes of a running broker", "topics/*/?/*.index", flipBits(2), true, false},
		{"states", "topics/*/?/*.state", flipBits(2), false, false},
		{"journal", "layout-*/shard-*/*.jnl", flipValue, false, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel() // most of the time is spent waiting until corruption is confirmed
			for round := range rounds {
				seed := uint64(round)
				if rounds > 1 {
					seed = rand.Uint64()
				}
				d := newCorruptionBroker(t)
				d.round(t, whole, seed, func(r *rand.Rand) (hurt int) {
					names, err := filepath.Glob(filepath.Join(d.Data,
						filepath.FromSlash(c.pattern)))
					if err != nil || len(names) == 0 {
						t.Fatalf("no file is %s: %v", c.pattern, err)
					}
					for _, name := range names {
						// The metadata's own log is another matter: without it there is no start.
						if base := filepath.Base(filepath.Dir(filepath.Dir(name))); base != "00000000000000000000000000000000" {
							hurt += c.hurt(r, name)
						}
					}
					return hurt
				}, c.running, c.lossy)
			}
		})
	}
}

// corruptionBroker is a real broker with known records.
type corruptionBroker struct {
	*processtest.Node
	t      *testing.T
	client *pulsemq.Client
}

func newCorruptionBroker(t *testing.T) *corruptionBroker {
	return &corruptionBroker{t: t, Node: processtest.NewNode(t, "storage.scrub-interval=unlimited",
		"storage.scrub-rate=1GiB", "storage.tail-cache=8MiB")}
}

func (d *corruptionBroker) begin() {
	d.t.Helper()
	d.Start()
	d.client = d.Connect()
}

func (d *corruptionBroker) end() {
	d.t.Helper()
	_ = d.client.Close()
	d.Stop()
}

// corruptionValue is the value of a record: no other has it, and every bit is told by its place.
func corruptionValue(partition uint32, offset int64) []byte {
	b := binary.BigEndian.AppendUint64([]byte("damage test value"),
		uint64(offset)<<8|uint64(partition))
	r := rand.New(rand.NewPCG(uint64(partition), uint64(offset)))
	for len(b) < corruptionValueBytes {
		b = append(b, byte(r.Uint32()))
	}
	return b
}

func (d *corruptionBroker) fill() {
	d.t.Helper()
	_, err := d.client.Admin().CreateTopic(processtest.Context(d.t),
		pulsemq.TopicSpec{Name: "t", Partitions: corruptionPartitions,
			Config: map[string]string{"segment.bytes": "1040KiB"}})
	if err != nil {
		d.t.Fatal(err)
	}
	d.produce(0, corruptionRecords)
}

// produce sends the records [from, to) of each partition, which get these offsets.
func (d *corruptionBroker) produce(from, to int64) {
	d.t.Helper()
	p, err := d.client.NewProducer(pulsemq.ProducerBatchRecords(corruptionBatch))
	if err != nil {
		d.t.Fatal(err)
	}
	ctx := processtest.Context(d.t)
	for offset := from; offset < to; offset++ {
		for n := range uint32(corruptionPartitions) {
			m := &pulsemq.Message{Topic: "t", Partition: pulsemq.PartitionNumber(n),
				Value: corruptionValue(n, offset)}
			if err := p.SendAsync(ctx, m, func(r pulsemq.Result, err error) {
				if err != nil || r.Offset != offset {
					d.t.Errorf("partition %d: %+v, %v, want offset %d", n, r, err, offset)
				}
			}); err != nil {
				d.t.Fatal(err)
			}
		}
	}
	if err := p.Close(ctx); err != nil {
		d.t.Fatal(err)
	}
}

// consume reads everything up to an end, and returns the ranges that were said to be
// corrupt. What is neither read nor among them is a loss that nobody told of.
func (d *corruptionBroker) consume(t *testing.T, end int64) (lost []offsetRange) {
	t.Helper()
	k, err := d.client.NewConsumer(pulsemq.ConsumerStopAtEnd(), pulsemq.ConsumerSkipCorrupt(true))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	if err := k.AssignTopic(processtest.Context(d.t), "t", pulsemq.StartEarliest()); err != nil {
		t.Fatal(err)
	}
	next := make([]int64, corruptionPartitions)
	for r, err := range k.Records(processtest.Context(d.t)) {
		if reported := (*pulsemq.PartitionError)(nil); errors.As(err, &reported) &&
			errors.Is(err, pulsemq.ErrCorruptRecord) && !reported.Stopped {
			var rejection *pulsemq.Error
			if !errors.As(err, &rejection) || rejection.Damage == nil ||
				rejection.Damage.NextOffset != reported.Next || reported.Base != next[reported.Partition] {
				t.Fatalf("at offset %d: %+v, %+v", next[reported.Partition], reported, rejection)
			}
			lost = append(lost, offsetRange{reported.Partition, reported.Base, reported.Next})
			next[reported.Partition] = reported.Next
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		if r.Offset != next[r.Partition] ||
			!bytes.Equal(r.Value, corruptionValue(r.Partition, r.Offset)) {
			t.Fatalf("partition %d: offset %d with a value of %d bytes where %d is next",
				r.Partition, r.Offset, len(r.Value), next[r.Partition])
		}
		next[r.Partition]++
	}
	for n, at := range next {
		if at != end {
			t.Fatalf("partition %d ends at offset %d, not at %d", n, at, end)
		}
	}
	return lost
}

type offsetRange struct {
	partition  uint32
	base, next int64
}

// joined sorts ranges and makes one of those that touch.
func joined(ranges []offsetRange) (out []offsetRange) {
	slices.SortFunc(ranges, func(a, b offsetRange) int {
		return cmp.Or(cmp.Compare(a.partition, b.partition), cmp.Compare(a.base, b.base))
	})
	for _, r := range ranges {
		if n := len(out); n > 0 && out[n-1].partition == r.partition && out[n-1].next == r.base {
			out[n-1].next = r.next
			continue
		}
		out = append(out, r)
	}
	return out
}

// corruptions are the ranges that the broker lists, after it has read everything again
// when verify is set.
func (d *corruptionBroker) corruptions(t *testing.T, verify bool) (listed []offsetRange) {
	t.Helper()
	admin := d.client.Admin()
	if verify {
		if _, err := admin.VerifyTopic(processtest.Context(d.t), "t"); err != nil {
			t.Fatal(err)
		}
	}
	processtest.Eventually(t, func() error {
		described, err := admin.DescribeTopic(processtest.Context(d.t), "t")
		busy := false
		listed = nil
		for _, p := range described.Partitions {
			if p.Err != nil || p.Storage == nil {
				t.Fatalf("%+v", p)
			}
			busy = busy || p.Storage.Verifying
			for _, one := range p.Storage.Damages {
				listed = append(listed, offsetRange{p.Number, one.Base, one.Next})
			}
		}
		return cmp.Or(err, processtest.Want(!busy, "the scrub is still running"))
	})
	return listed
}

func (d *corruptionBroker) round(t *testing.T, whole string, seed uint64, hurt func(*rand.Rand) int,
	running, lossy bool) {
	if err := os.CopyFS(d.Data, os.DirFS(whole)); err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(d.Data)
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 11))
	var positions int
	if !running {
		positions = hurt(random)
	}
	d.begin()
	if running {
		if lost := d.consume(t, corruptionRecords); len(lost) > 0 {
			t.Fatalf("before anything was hurt: %v", lost)
		}
		positions = hurt(random)
	}
	if positions == 0 {
		t.Fatal("nothing was hurt")
	}
	found := d.corruptions(t, true)
	lost := d.consume(t, corruptionRecords)
	records := int64(0)
	for _, r := range lost {
		records += r.next - r.base
		if !slices.ContainsFunc(found, func(f offsetRange) bool {
			return f.partition == r.partition && f.base <= r.base && f.next >= r.next
		}) {
			t.Errorf("reading again did not find %v, only %v", r, found)
		}
	}
	t.Logf("%d places hurt: %d ranges with %d records are lost, %d are listed", positions, len(lost),
		records, len(found))
	switch {
	case !lossy && len(lost)+len(found) > 0:
		t.Errorf("no record was hurt, and %v are lost, %v listed", lost, found)
	case len(lost) > len(found) || len(found) > positions || records > int64(positions)*10*corruptionBatch:
		t.Errorf("%d places were hurt, and %v are lost, %v listed", positions, lost, found)
	}
	d.produce(corruptionRecords, corruptionRecords+10)
	d.end()
	// The next start knows as much, without reading everything. What the journal still holds of the
	// newest records it makes good.
	d.begin()
	before := joined(lost)
	for _, r := range joined(d.consume(t, corruptionRecords+10)) {
		if !slices.ContainsFunc(before, func(l offsetRange) bool {
			return l.partition == r.partition && l.base <= r.base && l.next >= r.next
		}) {
			t.Errorf("after another start %v are lost, before it %v", r, before)
		}
	}
	d.end()
}

// flipBits flips so many bits of a file, anywhere.
func flipBits(count int) func(*rand.Rand, string) int { return flipBitsIn(count, 1<<62) }

// flipBitsBelow flips one bit in the beginning of a file.
func flipBitsBelow(limit int64) func(*rand.Rand, string) int { return flipBitsIn(1, limit) }

func flipBitsIn(count int, limit int64) func(*rand.Rand, string) int {
	return func(r *rand.Rand, name string) int {
		f, err := os.OpenFile(name, os.O_RDWR, 0)
		if err != nil {
			panic(err)
		}
		defer f.Close()
		info, err := f.Stat()
		if err != nil || info.Size() == 0 {
			return 0
		}
		for range count {
			at := r.Int64N(min(info.Size(), limit))
			b := []byte{0}
			_, err := f.ReadAt(b, at)
			b[0] ^= 1 << r.IntN(8)
			if _, e := f.WriteAt(b, at); err != nil || e != nil {
				panic(errors.Join(err, e))
			}
		}
		return count
	}
}

// cut shortens a file, to nothing or by any number of bytes.
func cut(r *rand.Rand, name string) int {
	info, err := os.Stat(name)
	if err == nil {
		err = os.Truncate(name, r.Int64N(max(info.Size(), 1)))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		panic(err)
	}
	return 1
}

// flipValue flips a bit inside a record's value, which is how a journal is hurt
// without hurting the metadata that it also holds.
func flipValue(r *rand.Rand, name string) int {
	b, err := os.ReadFile(name)
	if err != nil {
		panic(err)
	}
	var positions []int
	for at := 0; ; {
		i := bytes.Index(b[at:], []byte("damage test value"))
		if i < 0 {
			break
		}
		positions = append(positions, at+i)
		at += i + 1
	}
	if len(positions) == 0 {
		return 0
	}
	f, err := os.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		panic(err)
	}
	defer f.Close()
	at := positions[r.IntN(len(positions))] + r.IntN(corruptionValueBytes)
	if _, err := f.WriteAt([]byte{b[at] ^ 1}, int64(at)); err != nil {
		panic(fmt.Errorf("%s: %w", name, err))
	}
	return 1
}
