package main

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/process"
)

// diskSlackBytes is the space that a topic may use beyond its live data.
const diskSlackBytes = 2 << 20

// age stands in for weeks. It lowers retention.ms until retention and compaction have done their work.
func (a *application) age(*rand.Rand) bool {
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
	must(a.admin.AlterTopic(a.ctx, a.name, pulsemq.TopicChange{Set: map[string]string{"retention.ms": "1s"}}))
	trimmed := a.linger(a.trimmed())
	if !a.broker.previous && !slices.ContainsFunc(a.jobs(), func(j *job) bool { return j.waits() || j.may(unscanned) }) {
		a.checkDiskUse()
	}
	a.resetRetention()
	return trimmed
}

func (a *application) resetRetention() {
	a.setting(a.name, "retention.ms").set(absent)
	must(a.admin.AlterTopic(a.ctx, a.name, pulsemq.TopicChange{Unset: []string{"retention.ms"}}))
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

// checkDiskUse waits until the topic and its archive use space only for dead jobs. Retention must be free to
// remove all other messages.
func (a *application) checkDiskUse() {
	var live int64
	for _, j := range a.jobs() {
		if j.may(dead) {
			live += int64(j.message.bytes)
		}
	}
	ids := []pulsemq.TopicID{a.describe().ID}
	if archive, exists := a.lookUp(core.ArchiveTopic(core.TopicID(ids[0]))); exists {
		ids = append(ids, archive.ID)
	}
	a.await("disk use", func() error {
		var used int64
		for _, id := range ids {
			for _, name := range must(filepath.Glob(filepath.Join(a.broker.data, "topics", id.String(), "*", "*"))) {
				if info, err := os.Stat(name); !os.IsNotExist(err) {
					used += must(info, err).Size()
				}
			}
		}
		return process.Want(used <= 4*live+diskSlackBytes, "the topic uses %d bytes for %d bytes of dead jobs", used, live)
	})
}
