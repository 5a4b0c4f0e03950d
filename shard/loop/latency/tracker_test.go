package latency

import (
	"bytes"
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

const ms = time.Millisecond

// scene is a shard with a tracker. The test plays the loop and the pause detector's goroutine.
type scene struct {
	*shardtest.Node
	tracker   *Tracker
	detector  *PauseDetector
	partition core.PartitionID
	log       bytes.Buffer
}

// newScene returns a shard that has recently had a produce.
func newScene(t *testing.T, settings ...string) *scene {
	s := &scene{Node: shardtest.New(t, 1, func(o *port.Options) { o.PartitionBytes = 2 << 20 })}
	s.partition = s.Create("orders", 1, settings...).Partitions[0].ID
	s.detector = NewPauseDetector(s.Clock)
	s.tracker = NewTracker(s.Machines[0], s.detector, NewReporter(slog.New(slog.NewTextHandler(&s.log, nil))))
	s.run(time.Second) // the scrubber's first pass would be reported as background work
	s.produce(1)
	s.run(50 * ms)
	return s
}

func (s *scene) request(bytes int) *mail.Request {
	r := s.ProduceRequest(s.partition, shardtest.BatchSpec{Records: 1, Value: bytes, Producer: -1})
	return &r
}

func (s *scene) produce(bytes int) { s.Send(s.request(bytes)) }

// turns runs the shard until it is idle, in no time.
func (s *scene) turns() {
	for range 10 {
		s.Turn()
		s.tracker.Responded()
		s.tracker.EndTurn()
	}
	s.Responses()
}

// block lets time pass in which the detector runs and the shard doesn't.
func (s *scene) block(d time.Duration) {
	for range d / ms {
		s.Clock.Advance(ms)
		if last := s.detector.beatAt.Load(); len(s.detector.wake) > 0 {
			<-s.detector.wake
			s.detector.beat()
		} else if last != 0 && s.Clock.Monotonic()-last >= beatInterval {
			s.detector.beat()
		}
	}
}

// run lets time pass in which the shard wakes up on time.
func (s *scene) run(d time.Duration) {
	for s.turns(); d > 0; d -= ms {
		s.tracker.Idle(s.Clock.Monotonic(), int64(ms))
		s.block(ms)
		s.turns()
	}
}

// waitForDisk sends a produce, and holds back the disk while wait runs.
func (s *scene) waitForDisk(wait func()) {
	s.Held = true
	s.produce(1)
	s.turns()
	wait()
	s.Held = false
	s.turns()
}

// expect checks that each line logged since the last call matches its pattern.
func (s *scene) expect(patterns ...string) {
	s.T.Helper()
	want := ""
	for _, pattern := range patterns {
		want += ".*" + pattern + ".*\n"
	}
	if !regexp.MustCompile("^" + want + "$").Match(s.log.Bytes()) {
		s.T.Errorf("the log has\n%swant\n%s", &s.log, strings.Join(patterns, "\n"))
	}
	s.log.Reset()
}

func TestSlowDiskIsNamed(t *testing.T) {
	s := newScene(t)
	s.waitForDisk(func() { s.run(19 * ms) })
	s.expect()
	s.waitForDisk(func() { s.run(80 * ms) })
	s.expect("cause=disk took_ms=80 fsync_ms=80 background=none disk_ms=80 topic=orders partition=0 shard=0")
	if d := time.Duration(s.Machines[0].Snapshot().JournalFsync.Max()); d.Truncate(ms) != 80*ms {
		t.Errorf("the longest journal fsync is %v, want 80ms", d)
	}
}

func TestSlowDiskIsReportedWithItsOtherWork(t *testing.T) {
	s := newScene(t)
	other := s.Create("images", 1).Partitions[0].ID
	large := shardtest.BatchSpec{Records: 1, Value: 900 << 10, Producer: -1}
	first := s.ProduceRequest(other, large) // creates the segment
	s.Send(&first)
	s.run(2 * time.Second)
	s.log.Reset()
	s.waitForDisk(func() {
		s.run(ms)
		r := s.ProduceRequest(other, large)
		s.Send(&r)
		s.run(80 * ms)
	})
	s.expect(`cause=disk .*background="large writes.* topic=orders`)
	if s.run(10 * ms); s.Machines[0].Snapshot().SegmentFsync.TotalCount() == 0 {
		t.Error("the large write's fsync was not counted")
	}
}

func TestShortTurnsAreNotBlamedForASlowDisk(t *testing.T) {
	s := newScene(t)
	s.waitForDisk(func() {
		for range 40 {
			s.block(2 * ms)
			s.turns()
		}
	})
	s.expect("cause=disk took_ms=80 .* disk_ms=80 topic")
}

func TestHungDiskIsNamedWhenTheRequestTimesOut(t *testing.T) {
	s := newScene(t)
	s.Held = true
	r := s.request(1)
	r.Wait = int64(100 * ms)
	s.Send(r)
	s.run(500 * ms)
	s.expect("cause=disk took_ms=10. .*timed_out=true")
	s.Held = false
	s.turns()
	s.expect()
}

func TestStalledThreadIsNamed(t *testing.T) {
	s := newScene(t)
	s.waitForDisk(func() {
		s.run(7 * ms)
		s.block(80 * ms)
	})
	s.expect("cause=thread took_ms=87 disk_ms=7 thread_ms=80 topic")
	if gap := time.Duration(s.Machines[0].Snapshot().TurnGap.Max()); gap.Truncate(ms) != 80*ms {
		t.Errorf("the longest gap between turns is %v, want 80ms", gap)
	}
}

func TestWaitInTheRingIsChargedToTheThread(t *testing.T) {
	s := newScene(t)
	r := s.request(1)
	r.Received = s.Clock.Monotonic()
	s.run(30 * ms)
	s.Machines[0].Receive(r)
	s.turns()
	s.expect("cause=thread took_ms=30 thread_ms=30 topic")
}

func TestPauseIsNamedWhicheverThreadResumesFirst(t *testing.T) {
	for _, detectorFirst := range []bool{false, true} {
		s := newScene(t)
		s.waitForDisk(func() {
			if s.Clock.Advance(20 * ms); detectorFirst {
				s.detector.beat()
			}
		})
		s.expect("cause=pause took_ms=20 pause_ms=20 topic")
	}
}

func TestPauseIsNamedIfTheRequestWaitedInItsSocket(t *testing.T) {
	s := newScene(t)
	s.Clock.Advance(80 * ms)
	s.run(ms)
	s.produce(1)
	s.turns()
	s.expect("cause=pause took_ms=81 .*pause_ms=80")

	s.Clock.Advance(500 * ms)
	s.run(100 * ms)
	s.produce(1) // too late to have waited
	s.turns()
	s.expect()
}

func TestPauseIsNamedIfItBeginsJustBeforeTheShardSleeps(t *testing.T) {
	s := newScene(t)
	s.Clock.Advance(80 * ms)
	s.tracker.Idle(s.Clock.Monotonic(), int64(ms))
	s.run(ms)
	s.produce(1)
	s.turns()
	s.expect("cause=pause took_ms=81 .*pause_ms=80")
}

func TestWaitForMemoryIsNamed(t *testing.T) {
	s := newScene(t, "producer.overload", "delay")
	s.waitForDisk(func() {
		for range 3 { // there is memory for two
			s.produce(900 << 10)
		}
		s.run(80 * ms)
	})
	s.run(5 * ms)
	s.expect("cause=disk", "cause=admission")
}

func TestPauseIsNamedIfThreadsResumeSlowly(t *testing.T) {
	s := newScene(t)
	for _, d := range []time.Duration{time.Second, 30 * ms} {
		s.Clock.Advance(d)
		s.detector.beat()
	}
	s.run(20 * ms)
	s.produce(1)
	s.turns()
	s.expect("cause=pause took_ms=1050 .*pause_ms=1000")
}

func TestReportsAreLimitedButWorseAndDifferentOnesPass(t *testing.T) {
	s := newScene(t)
	for _, d := range []time.Duration{30 * ms, 30 * ms, 59 * ms, 60 * ms, 30 * ms} {
		s.waitForDisk(func() { s.run(d) })
	}
	s.waitForDisk(func() { s.block(25 * ms) })
	s.expect("cause=disk took_ms=30", "cause=disk took_ms=60", "cause=thread took_ms=25")
	s.block(time.Duration(reportInterval))
	s.turns()
	s.waitForDisk(func() { s.run(21 * ms) })
	s.expect("cause=disk took_ms=21")
}

func TestDetectorSleepsWithoutProducers(t *testing.T) {
	s := newScene(t)
	awake := func() bool { return s.detector.beatAt.Load() != 0 || len(s.detector.wake) > 0 }
	if s.run(time.Duration(beatTime)); awake() {
		t.Error("the detector still runs long after the last produce")
	}
	s.tracker.Idle(s.Clock.Monotonic(), int64(time.Second))
	s.block(900 * ms)
	s.Machines[0].Tick()
	s.produce(1)
	if s.turns(); awake() {
		t.Error("a produce woke the detector before its ack")
	}
	if s.run(10 * ms); !awake() {
		t.Error("the detector did not start after a produce")
	}
	s.expect()
	if gap := time.Duration(s.Machines[0].Snapshot().TurnGap.Max()); gap >= ms {
		t.Errorf("sleep counted as a gap of %v", gap)
	}
}

func TestUnreportedAcksAllocateNothing(t *testing.T) {
	s := newScene(t)
	m := s.Machines[0]
	s.produce(1)
	s.RunUntilIdle()
	trace := m.TakeSlowestAck()
	if n := testing.AllocsPerRun(50, func() { // the warm-up run is reported
		trace.Received, trace.Appended = m.Now, m.Now
		s.block(30 * ms)
		m.ReadClock()
		s.tracker.synced(true, trace.Appended, m.Now)
		s.tracker.slowest, s.tracker.respondedAt = trace, m.Now
		s.tracker.EndTurn()
	}); n != 0 {
		t.Errorf("%v allocations per turn, want 0", n)
	}
	s.expect("cause=thread")
}

func TestPageFaultsAreNamedEvenInShortTurns(t *testing.T) {
	s := newScene(t)
	s.waitForDisk(func() {
		for range 10 {
			s.block(3 * ms)
			s.tracker.Faulted(3 * ms)
			s.run(ms)
		}
	})
	s.expect("cause=page_faults took_ms=40 disk_ms=10 page_faults_ms=30")
}
