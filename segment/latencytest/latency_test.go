package latencytest

import (
	"fmt"
	"runtime/debug"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// The largest cases keep gigabytes of files in memory, which a high GOGC would multiply.
func TestMain(m *testing.M) {
	debug.SetGCPercent(50)
	m.Run()
}

var profiles = []struct {
	name string
	disk mem.Device
}{{"nvme", mem.ProtectedNVMe}, {"ssd", mem.ConsumerSSD}, {"cloud", mem.CloudVolume}}

const batchBytes = 16_000

// fillJournalTwice runs until a load has sent twice the journal's size.
func (l *load) fillJournalTwice() {
	l.node.runUntil(func(segment.Stats) bool { return int64(l.sent)*batchBytes >= 2*l.node.journalBytes })
}

// tailRatio sends batches at 30% of the disk's bandwidth, and returns the p99.9 relative to the median.
func (n *node) tailRatio(partitions int, options segment.LogOptions) float64 {
	l := n.produce(partitions, batchBytes, n.disk.Bandwidth*3/10, options)
	l.fillJournalTwice()
	p50, p999 := l.finish()
	ratio := float64(p999) / float64(p50)
	n.t.Logf("p50 %v, p99.9 %v, ratio %.1f", p50, p999, ratio)
	return ratio
}

func (n *node) expectShortTail(partitions int, options segment.LogOptions) {
	if ratio := n.tailRatio(partitions, options); ratio > 5 {
		n.t.Errorf("the p99.9 is %.1f times the median, want at most 5", ratio)
	}
}

func skipIfShort(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates gigabytes")
	}
}

func TestTailLatencyStaysNearTheMedian(t *testing.T) {
	skipIfShort(t)
	for _, profile := range profiles {
		for _, shards := range []int{1, 16} {
			for _, partitions := range []int{1, 100, 1000, 10_000} {
				t.Run(fmt.Sprintf("%s/shards=%d/partitions=%d", profile.name, shards, partitions), func(t *testing.T) {
					if profile.disk.IOPS < int64(partitions) {
						t.Skip("creating and syncing this many segments in a cycle takes more IOPS than the disk has")
					}
					s := setup{disk: profile.disk, shards: shards, journalBytes: max(512, 64*int64(shards)) * mib}
					start(t, s).expectShortTail(partitions, segment.LogOptions{})
				})
			}
		}
	}
}

// The simulated disk must show the problem that the scheduler solves.
func TestWritebackComesInWavesWithoutTheScheduler(t *testing.T) {
	s := setup{disk: mem.ConsumerSSD, shards: 1, journalBytes: 64 * mib}
	start(t, s).expectShortTail(30, segment.LogOptions{})
	s.unscheduled = true
	if ratio := start(t, s).tailRatio(30, segment.LogOptions{}); ratio < 10 {
		t.Errorf("the p99.9 is %.1f times the median, want at least 10", ratio)
	}
}

func TestRollsAndRetentionKeepTheTailShort(t *testing.T) {
	skipIfShort(t)
	for _, profile := range profiles {
		t.Run(profile.name, func(t *testing.T) {
			n := start(t, setup{disk: profile.disk, shards: 1, journalBytes: 256 * mib})
			n.expectShortTail(8, segment.LogOptions{RetentionBytes: 16 * mib})
			if s := n.shards[0].store.Stats(); s.SegmentsRemoved == 0 || s.StatesWritten == 0 || s.JournalRecycles < journalFiles {
				t.Errorf("want deletions, state files and a recycled journal: %+v", s)
			}
		})
	}
}

func TestOverloadSlowsTheHeaviestProducerFirst(t *testing.T) {
	skipIfShort(t)
	for _, partitions := range []int{4, 200} {
		n := start(t, setup{disk: mem.ConsumerSSD, shards: 1, journalBytes: 512 * mib})
		began := n.now
		light := n.produce(1, 100, 200*100, segment.LogOptions{})
		heavy := n.produce(partitions, batchBytes, n.disk.Bandwidth*3/2, segment.LogOptions{})
		heavy.fillJournalTwice()
		heavyP50, _ := heavy.finish()
		lightP50, lightP999 := light.finish()
		share := float64(2*n.journalBytes) / time.Duration(n.now-began).Seconds() / float64(n.disk.Bandwidth)
		t.Logf("%d partitions: heavy p50 %v at %.0f%% of the bandwidth; light p50 %v, p99.9 %v", partitions,
			heavyP50, 100*share, lightP50, lightP999)
		if lightP999 > heavyP50/5 || share < 0.4 {
			t.Error("want the light producer's p99.9 far below the heavy one's median, and a busy disk")
		}
	}
}
