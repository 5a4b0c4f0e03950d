package main

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

const (
	// diskSlackBytes is the obsolete data that a topic may keep, in addition to a multiple of its live data.
	diskSlackBytes = 1536 << 10

	// preallocatedBytes is the space that a partition may reserve for future messages.
	preallocatedBytes = 2 << 20
)

// age stands in for weeks. It lowers retention.ms until retention and compaction have done their work. The
// workers may catch up first.
func (a *application) age(r *rand.Rand) bool {
	if r.IntN(2) == 0 {
		a.finish(r)
	}
	if !a.deletes {
		return a.linger(a.compacted)
	}
	a.expire()
	for _, j := range a.jobs() {
		// A backup misses a waiting job if it ends and retention removes it before it is copied.
		if a.broker.gate != nil && !j.waits() && (j.allows(ready) || j.allows(retrying)) {
			j.allow(absent)
		}
	}
	a.setting(a.name, "retention.ms").set("1s")
	a.shortenRetention(a.name)
	trimmed := a.linger(a.trimmed())
	a.setting(a.name, "retention.ms").set(absent)
	a.resetRetention(a.name)
	return trimmed
}

func (a *application) shortenRetention(topic string) {
	must(a.admin.AlterTopic(a.ctx, topic, pulsemq.TopicChange{Set: map[string]string{"retention.ms": "1s"}, AllowDataLoss: true}))
}

func (a *application) resetRetention(topic string) {
	must(a.admin.AlterTopic(a.ctx, topic, pulsemq.TopicChange{Unset: []string{"retention.ms"}, AllowDataLoss: true}))
}

// trimmed returns a function that reports whether retention has reached each partition's oldest waiting job.
func (a *application) trimmed() func() bool {
	limits := map[uint32][]int64{}
	for _, g := range a.groups {
		for _, p := range a.describeQueue(g) {
			limits[p.Partition] = append(limits[p.Partition], p.HighOffset)
			for _, b := range p.Blockers {
				if b.State != pulsemq.QueueDead {
					limits[p.Partition] = append(limits[p.Partition], b.Offset)
				}
			}
		}
	}
	return func() bool {
		return !slices.ContainsFunc(a.describe().Partitions, func(p pulsemq.PartitionDescription) bool {
			if a.deletesUnfinished {
				return p.LogStartOffset < p.HighWatermark
			}
			return limits[p.Number] != nil && p.LogStartOffset < slices.Min(limits[p.Number])
		})
	}
}

// compacted reports whether the topic has neither a tombstone nor a repeated key.
func (a *application) compacted() bool {
	seen := map[string]bool{}
	for _, r := range a.read(a.name) {
		if r.Value == nil || seen[string(r.Key)] {
			return false
		}
		seen[string(r.Key)] = true
	}
	return true
}

// checkDiskUse waits until the topic and its archive use space only for dead jobs. No job may be waiting.
func (a *application) checkDiskUse() {
	a.shortenRetention(a.name)
	var live int64
	for _, g := range a.groups {
		for _, p := range a.describeQueue(g) {
			if p.Partition == burstPartition {
				live += int64(p.Dead) * largeBytes
			}
		}
	}
	topics := []string{a.name, core.ArchiveTopic(core.TopicID(a.describe().ID))}
	tiered := slices.ContainsFunc(a.describe().Config, func(c pulsemq.ConfigEntry) bool {
		return c.Key == "remote.storage.enable" && c.Value == "true"
	})
	var flushed time.Time
	a.await("disk use", func() error {
		// A tiered archive shrinks only after a restore point. The flushes stand in for remote.restore.point.ms.
		if tiered && time.Since(flushed) > time.Second {
			flushed = time.Now()
			must(a.admin.FlushRemote(a.ctx, a.name))
		}
		var reported, files, reserved int64
		for _, topic := range topics {
			d, exists := a.lookUp(topic)
			if !exists {
				continue // its zero ID would match the metadata log
			}
			for _, p := range d.Partitions {
				reported, reserved = reported+int64(p.SizeBytes), reserved+preallocatedBytes
			}
			for _, name := range must(filepath.Glob(filepath.Join(a.broker.Nodes[0].Data, "topics", d.ID.String(), "*", "*"))) {
				if info, err := os.Stat(name); !os.IsNotExist(err) {
					files += must(info, err).Size()
				}
			}
		}
		return process.Want(max(reported, files-reserved) <= 3*live+diskSlackBytes,
			"the topic and its archive have %d bytes in %d bytes of files, for at most %d bytes of dead jobs", reported, files, live)
	})
	a.resetRetention(a.name)
}
