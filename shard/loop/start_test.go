package loop

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"unsafe"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/arena"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/disk"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

// memDisks is an in-memory data directory.
type memDisks struct{ fs *mem.FS }

func (d memDisks) FS() core.FS { return d.fs }
func (d memDisks) Driver(w core.Waker) (core.DiskDriver, error) {
	return d.fs.Driver(mem.DriverOptions{Waker: w}), nil
}

type systemClock struct{ start time.Time }

func (c systemClock) Now() int64       { return time.Now().UnixNano() }
func (c systemClock) Monotonic() int64 { return int64(time.Since(c.start)) + 1 }

// testReactor simulates a network thread, with one ring to each shard.
type testReactor struct {
	t         testing.TB
	node      *Node
	index     int
	kicked    chan struct{}
	responses []mail.Response
	id        uint64
	clock     core.Clock
}

func (r *testReactor) Kick() {
	select {
	case r.kicked <- struct{}{}:
	default:
	}
}

func testConfig(shards, reactors int, change ...func(*core.Config)) *core.Config {
	c := core.DefaultConfig(core.Machine{CPUs: 4, MemoryBytes: 512 * core.MiB})
	c.Broker.Shards, c.Broker.Reactors = shards, reactors
	c.Producer.PartitionMax = 0 // it was derived from another shard count
	c.Storage.JournalSize, c.Storage.JournalFileSize = 8*core.MiB, core.MiB
	c.Storage.TailCache = 16 * core.MiB
	c.Storage.MinFree = 1
	for _, f := range change {
		f(&c)
	}
	return &c
}

func startNode(t testing.TB, disks Disks, config *core.Config, log *bytes.Buffer) (*Node,
	[]*testReactor) {
	t.Helper()
	node, err := tryStart(disks, config, log)
	if err != nil {
		t.Fatal(err)
	}
	return node, attachReactors(t, node)
}

func attachReactors(t testing.TB, node *Node) []*testReactor {
	var reactors []*testReactor
	for i, links := range node.Links {
		r := &testReactor{t: t, node: node, index: i, kicked: make(chan struct{}, 1),
			clock: node.options.Clock}
		for _, link := range links {
			link.Reactor = r
		}
		reactors = append(reactors, r)
	}
	return reactors
}

func tryStart(disks Disks, config *core.Config, log *bytes.Buffer) (*Node, error) {
	// A shard keeps its Go processor, so other goroutines need their own, as in the broker.
	runtime.GOMAXPROCS(runtime.NumCPU() + config.Broker.Shards)
	if log == nil {
		log = new(bytes.Buffer)
	}
	return Start(Options{Config: config, Disks: disks, Clock: systemClock{time.Now()},
		Log: slog.New(slog.NewTextHandler(&lockedWriter{w: log}, nil))})
}

type lockedWriter struct {
	mu sync.Mutex
	w  *bytes.Buffer
}

func (l *lockedWriter) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.w.Write(p)
}

// link returns the link to a partition's shard.
func (r *testReactor) link(id core.PartitionID) *mail.Link {
	links := r.node.Links[r.index]
	return links[r.node.Views.Shards.Shard(id, len(links))]
}

func (r *testReactor) send(partition core.PartitionID, q mail.Request) uint64 {
	r.t.Helper()
	r.id++
	q.ID, q.Reactor, q.Partition, q.Received = r.id, uint8(r.index), partition, r.clock.Monotonic()
	link := r.link(partition)
	for !link.Requests.Push(q) {
		runtime.Gosched()
	}
	link.Shard.Kick()
	return r.id
}

// respond waits for the response to a request.
func (r *testReactor) respond(id uint64) mail.Response {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	for {
		for i, a := range r.responses {
			if a.ID == id {
				r.responses = append(r.responses[:i], r.responses[i+1:]...)
				return a
			}
		}
		popped := len(r.responses)
		for _, link := range r.node.Links[r.index] {
			for a, ok := link.Responses.Pop(); ok; a, ok = link.Responses.Pop() {
				r.responses = append(r.responses, a)
			}
		}
		if len(r.responses) > popped {
			continue
		}
		select {
		case <-r.kicked:
		case <-r.node.Failed():
			r.t.Fatal(r.node.Err())
		case <-ctx.Done():
			r.t.Fatalf("no answer to request %d", id)
		}
	}
}

func (r *testReactor) create(name string, partitions uint32) *core.Topic {
	r.t.Helper()
	a := r.respond(r.send(core.MetadataPartition,
		mail.Request{Kind: mail.RequestAdmin,
			Body: &proto.CreateTopicRequest{Name: name, Partitions: partitions}}))
	if a.Err != nil {
		r.t.Fatal(a.Err)
	}
	return r.node.Views.Load().TopicByName(name)
}

func (r *testReactor) produce(id core.PartitionID, value string) uint64 {
	r.t.Helper()
	return r.produceIn(id, value, nil)
}

// produceIn sends a batch in the given slab, which must be large enough. If slab is nil, it
// allocates one.
func (r *testReactor) produceIn(id core.PartitionID, value string, slab *core.Slab) uint64 {
	r.t.Helper()
	var b proto.BatchBuilder
	if err := b.Append(&proto.Record{Timestamp: time.Now().UnixMilli(),
		Value: []byte(value)}); err != nil {
		r.t.Fatal(err)
	}
	batch, err := b.Build()
	if err != nil {
		r.t.Fatal(err)
	}
	arena := r.link(id).Arena
	for slab == nil {
		runtime.Gosched()
		slab = arena.Get(core.BatchRoomBytes + len(batch) + core.DiskAlignment)
	}
	copy(slab.Bytes[core.BatchRoomBytes:], batch)
	return r.send(id, mail.Request{Kind: mail.RequestProduce, Acks: 1, LeaderEpoch: -1, Slab: slab,
		Start: core.BatchRoomBytes, Bytes: uint32(len(batch)), RecordsCRC: batch.RecordsCRC()})
}

func (r *testReactor) values(id core.PartitionID) (values []string) {
	r.t.Helper()
	q := r.send(id, mail.Request{Kind: mail.RequestFetch, LeaderEpoch: -1, LastEpoch: -1})
	for {
		a := r.respond(q)
		if a.Err != nil {
			r.t.Fatal(a.Err)
		}
		if a.Batches != nil {
			for _, slice := range a.Batches.Slices {
				for len(slice) > 0 {
					batch, rest, err := proto.NextBatch(slice)
					if err != nil {
						r.t.Fatal(err)
					}
					var it proto.RecordIterator
					for _ = it.Reset(batch, 1<<20); it.Next(); {
						values = append(values, string(it.Record().Value))
					}
					slice = rest
				}
			}
			r.send(id, mail.Request{Kind: mail.RequestReturn, Batches: a.Batches})
		}
		if !a.More {
			return values
		}
	}
}

func eachDisk(t *testing.T, run func(t *testing.T, open func() (Disks, func()))) {
	t.Run("mem", func(t *testing.T) {
		fs := mem.New()
		run(t, func() (Disks, func()) { return memDisks{fs}, func() {} })
	})
	for _, kind := range []core.DiskChoice{core.DiskPosix, core.DiskUring} {
		t.Run(kind.String(), func(t *testing.T) {
			dir := t.TempDir()
			run(t, func() (Disks, func()) {
				dataDir, err := disk.Open(dir, disk.Options{Driver: kind})
				if err != nil {
					t.Skipf("the disk driver is unavailable: %v", err)
				}
				return NewDirDisks(dataDir, nil), func() {
					if err := dataDir.Close(); err != nil {
						t.Error(err)
					}
				}
			})
		})
	}
}

// All shards' threads read the recovered metadata concurrently, so a read must not modify a single
// byte of it. The race detector catches writes elsewhere.
func TestThreadsShareTheRecoveredMetadata(t *testing.T) {
	fs := mem.New()
	node, reactors := startNode(t, memDisks{fs}, testConfig(1, 1), nil)
	topic := reactors[0].create("t", 6)
	if err := node.Stop(time.Minute); err != nil {
		t.Fatal(err)
	}
	// Remove the topic's directories. Startup would look up the empty ones in the metadata, and
	// that would build the cached view before the concurrent reads that this test checks.
	if err := fs.RemoveAll(format.TopicsDir + "/" + topic.ID.String()); err != nil {
		t.Fatal(err)
	}
	// Apply a command as startup does, which leaves the metadata without a cached view.
	node.loops[0].machine.Metadata().State().Apply(&cluster.ProducerReserve{})
	metadata := node.recoveredMetadata()
	content := func() string {
		return string(unsafe.Slice((*byte)(unsafe.Pointer(metadata)), unsafe.Sizeof(*metadata)))
	}
	before, partitions := content(), 0
	reads := func() (found int) { // what openPartitions asks for
		metadata.View().TopicsAfter("", func(topic *core.Topic) bool {
			for _, p := range topic.Partitions {
				if _, _, state := metadata.Partition(p.ID); state == cluster.PartitionLive {
					found++
				}
			}
			return true
		})
		return found
	}
	if partitions = reads(); partitions != 6 {
		t.Fatalf("%d partitions are found, 6 were created", partitions)
	}
	if content() != before {
		t.Fatal("the first to read the metadata has changed it")
	}
	var threads sync.WaitGroup
	for range 4 {
		threads.Go(func() {
			if n := reads(); n != partitions {
				t.Errorf("a thread finds %d partitions", n)
			}
		})
	}
	threads.Wait()
}

func TestNodeServesAndRestarts(t *testing.T) {
	eachDisk(t, func(t *testing.T, open func() (Disks, func())) {
		want := map[core.PartitionID][]string{}
		var topic *core.Topic
		for round := range 3 {
			disks, closeDisks := open()
			// The number of shards changes in the last restart.
			node, reactors := startNode(t, disks, testConfig(2+round/2, 2), nil)
			if round == 0 {
				topic = reactors[0].create("t", 6)
			}
			if got := node.Views.Load().TopicByName("t"); got == nil || got.ID != topic.ID ||
				len(got.Partitions) != 6 {
				t.Fatalf("round %d: topic %+v", round, got)
			}
			for _, p := range topic.Partitions {
				if got := reactors[1].values(p.ID); strings.Join(got,
					",") != strings.Join(want[p.ID], ",") {
					t.Fatalf("round %d: partition %d has %q, want %q", round, p.ID, got, want[p.ID])
				}
			}
			var wait sync.WaitGroup
			for i, r := range reactors {
				// Each reactor has its own partitions, so that the order is known.
				for j, p := range topic.Partitions {
					if j%2 == i {
						for k := range 50 {
							want[p.ID] = append(want[p.ID], fmt.Sprint(round, "-", i, "-", k))
						}
					}
				}
				wait.Add(1)
				go func() {
					defer wait.Done()
					for j, p := range topic.Partitions {
						if j%2 != i {
							continue
						}
						var ids []uint64
						for k := range 50 {
							ids = append(ids, r.produce(p.ID, fmt.Sprint(round, "-", i, "-", k)))
						}
						for _, id := range ids {
							if a := r.respond(id); a.Err != nil ||
								a.Durability != core.DurabilitySync {
								t.Errorf("answer %+v", a)
							}
						}
					}
				}()
			}
			wait.Wait()
			if err := node.Stop(time.Minute); err != nil {
				t.Fatalf("round %d: stop: %v", round, err)
			}
			closeDisks()
		}
	})
}

func TestAnotherNodeIDIsRejected(t *testing.T) {
	disks := memDisks{mem.New()}
	node, _ := startNode(t, disks, testConfig(1, 1), nil)
	if err := node.Stop(time.Minute); err != nil {
		t.Fatal(err)
	}
	_, err := tryStart(disks, testConfig(1, 1, func(c *core.Config) { c.Broker.NodeID = 7 }), nil)
	if err == nil || !strings.Contains(err.Error(), "set broker.node-id back to 1") {
		t.Fatalf("error %v", err)
	}
}

// oneDriver gives a driver only to the first shard that asks.
type oneDriver struct {
	memDisks
	taken *atomic.Bool
}

func (d oneDriver) Driver(w core.Waker) (core.DiskDriver, error) {
	if d.taken.Swap(true) {
		return nil, errors.New("no more drivers")
	}
	return d.memDisks.Driver(w)
}

// A shard that cannot start stops the others, at any stage of their startup.
func TestStartupFailsOnOneShard(t *testing.T) {
	node, err := tryStart(oneDriver{memDisks{mem.New()}, new(atomic.Bool)}, testConfig(4, 1), nil)
	if node != nil || err == nil || !strings.Contains(err.Error(), "no more drivers") {
		t.Fatalf("%v", err)
	}
}

// stallingDisks blocks every request for a driver until it is released.
type stallingDisks struct {
	memDisks
	asked   chan struct{}
	release chan struct{}
}

func (d stallingDisks) Driver(w core.Waker) (core.DiskDriver, error) {
	d.asked <- struct{}{}
	<-d.release
	return d.memDisks.Driver(w)
}

// Stopping a broker does not wait for a long recovery to finish.
func TestStartupIsCanceled(t *testing.T) {
	disks := stallingDisks{memDisks{mem.New()}, make(chan struct{}), make(chan struct{})}
	stop := make(chan struct{})
	ended := make(chan error)
	go func() {
		_, err := Start(Options{Config: testConfig(2, 1), Disks: disks,
			Clock: systemClock{time.Now()},
			Log:   slog.New(slog.DiscardHandler), Stop: stop})
		ended <- err
	}()
	<-disks.asked
	<-disks.asked
	close(stop)
	close(disks.release)
	select {
	case err := <-ended:
		if !errors.Is(err, ErrStopped) {
			t.Fatalf("the start ended with %v", err)
		}
	case <-time.After(20 * time.Second):
		t.Fatal("the start does not end")
	}
	// The aborted startup leaves nothing that affects the next one.
	node, _ := startNode(t, disks.memDisks, testConfig(2, 1), nil)
	if err := node.Stop(time.Minute); err != nil {
		t.Error(err)
	}
}

// A journal write failure is fatal, and the node reports it.
func TestFailedJournalIsFatal(t *testing.T) {
	fs := mem.New()
	node, reactors := startNode(t, memDisks{fs}, testConfig(1, 1), nil)
	topic := reactors[0].create("t", 1)
	fs.Inject(&mem.Fault{Kind: core.DiskSync, Path: "layout-*", Count: -1})
	fs.Inject(&mem.Fault{Kind: core.DiskWrite, Path: "layout-*", Count: -1})
	reactors[0].produce(topic.Partitions[0].ID, "x")
	select {
	case <-node.Failed():
	case <-time.After(20 * time.Second):
		t.Fatal("the node goes on without a journal")
	}
	if err := node.Stop(time.Minute); err == nil || !strings.Contains(err.Error(), "journal") {
		t.Errorf("error %v", err)
	}
	for _, link := range node.Links[0] {
		if a, ok := link.Responses.Pop(); ok && a.Kind == mail.ResponseProduce {
			t.Errorf("acked: %+v", a)
		}
	}
}

// A hung disk must not block shutdown.
func TestShutdownTimeIsBounded(t *testing.T) {
	fs := mem.New()
	node, reactors := startNode(t, memDisks{fs}, testConfig(1, 1), nil)
	topic := reactors[0].create("t", 1)
	stall := fs.Inject(&mem.Fault{Kind: core.DiskWrite, Path: "layout-*", Count: -1,
		Action: mem.FaultDelay, Delay: 1 << 60})
	reactors[0].produce(topic.Partitions[0].ID, "x")
	began := time.Now()
	err := node.Stop(100 * time.Millisecond)
	if err == nil || !strings.Contains(err.Error(), "did not shut down in time") {
		t.Fatalf("error %v, %d operations stalled", err, stall.Hits())
	}
	if took := time.Since(began); took > 20*time.Second {
		t.Errorf("the stop took %v", took)
	}
}

func TestSnapshotsArePublished(t *testing.T) {
	node, reactors := startNode(t, memDisks{mem.New()}, testConfig(1, 1), nil)
	topic := reactors[0].create("t", 2)
	reactors[0].respond(reactors[0].produce(topic.Partitions[0].ID, "x"))
	deadline := time.Now().Add(10 * time.Second)
	for {
		got := node.Snapshot(0)
		if got != nil && got.MessagesIn == 1 && len(got.Partitions) == 2 &&
			got.Total.TotalCount() == 1 && got.Sync.TotalCount() == 1 {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("snapshot %+v", got)
		}
		runtime.Gosched()
	}
	if err := node.Stop(time.Minute); err != nil {
		t.Fatal(err)
	}
}

// Memory from a burst is returned to the kernel, but not between two bursts.
func TestAHungShardIsNoticed(t *testing.T) {
	node, reactors := startNode(t, memDisks{mem.New()}, testConfig(1, 1), nil)
	time.Sleep(time.Duration(turnedAtStep)) // the clock starts at 0
	reactors[0].create("t", 1)
	if stalled := node.Stalled(); node.loops[0].turnedAt.Load() == 0 || stalled > 10*time.Second {
		t.Errorf("a working shard has been stalled for %v", stalled)
	}
	if err := node.Stop(time.Minute); err != nil {
		t.Fatal(err)
	}
	hung := &Node{loops: []*Loop{{}, {}, {}}} // the third is still starting
	hung.options.Clock = &handClock{now: int64(time.Minute)}
	hung.loops[0].turnedAt.Store(int64(59 * time.Second))
	hung.loops[1].turnedAt.Store(int64(20 * time.Second))
	if got := hung.Stalled(); got != 40*time.Second {
		t.Errorf("stalled for %v, want 40s", got)
	}
}

func TestIdleShardReturnsMemory(t *testing.T) {
	memory, err := arena.NewLocal(8 << 20)
	if err != nil {
		t.Fatal(err)
	}
	defer memory.Close()
	memory.Get(1 << 20).Release()
	touched := memory.Gauges().ResidentBytes
	if touched == 0 {
		t.Fatal("nothing was touched")
	}
	l := &Loop{memory: []*arena.Local{memory}, workedAt: 1}
	if l.trim(int64(trimIdle)); memory.Gauges().ResidentBytes != touched {
		t.Error("returned too early")
	}
	if l.trim(int64(trimIdle) + 1); memory.Gauges().ResidentBytes != 0 {
		t.Errorf("%d bytes are still touched", memory.Gauges().ResidentBytes)
	}
}

func TestPoolIsBounded(t *testing.T) {
	pool := NewPool(1, nil)
	waker := &countingWaker{}
	w := pool.Workers(waker)
	gate := make(chan struct{})
	taken := 0
	for range jobsPerShardMax + 10 {
		if w.Submit(&gateJob{gate: gate}) {
			taken++
		}
	}
	if taken != jobsPerShardMax {
		t.Errorf("took %d jobs", taken)
	}
	close(gate)
	done := 0
	for deadline := time.Now().Add(10 * time.Second); done < taken &&
		time.Now().Before(deadline); runtime.Gosched() {
		done += w.reap(func(j core.Job) { j.Done() })
	}
	if done != taken || w.inFlight != 0 || w.ready() {
		t.Errorf("%d of %d came back", done, taken)
	}
	pool.Close()
}

type gateJob struct{ gate chan struct{} }

func (j *gateJob) Run()  { <-j.gate }
func (j *gateJob) Done() {}

type countingWaker struct{}

func (w *countingWaker) Kick()          {}
func (w *countingWaker) PrepareToPark() {}
func (w *countingWaker) Unpark()        {}
func (w *countingWaker) FD() int        { return -1 }

// The cache of recent batches holds on to slabs from the arena that incoming batches are allocated
// from. A single slab ties its whole block to one size class, so a few cached slabs can leave no
// memory for batches of other sizes. The shard must evict some when the reactor asks it to.
func TestStarvedReactorIsRelieved(t *testing.T) {
	node, reactors := startNode(t, memDisks{mem.New()}, testConfig(1, 1), nil)
	r := reactors[0]
	partition := r.create("t", 1).Partitions[0].ID
	link := node.Links[0][0]
	const large, small = 256 << 10, 128 << 10
	var slabs []*core.Slab
	for slab := link.Arena.Get(large); slab != nil; slab = link.Arena.Get(large) {
		slabs = append(slabs, slab)
	}
	var sent []uint64
	for i, slab := range slabs {
		if i%8 == 0 { // one of each block
			sent = append(sent, r.produceIn(partition, strings.Repeat("x", 150<<10), slab))
		} else {
			link.Arena.Discard(slab)
		}
	}
	for _, id := range sent {
		if a := r.respond(id); a.Err != nil {
			t.Fatal(a.Err)
		}
	}
	if link.Arena.Get(small) != nil {
		t.Fatal("the blocks were to be pinned")
	}
	for deadline := time.Now().Add(10 * time.Second); ; runtime.Gosched() {
		if slab := link.Arena.Get(small); slab != nil {
			link.Arena.Discard(slab)
			break
		}
		if time.Now().After(deadline) {
			t.Fatal("the arena has no memory for another size, and nobody frees any")
		}
		link.AskToEvict(16 << 20)
	}
	if err := node.Stop(time.Minute); err != nil {
		t.Fatal(err)
	}
}
