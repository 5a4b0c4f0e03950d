package main

import (
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/admin"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/loop"
)

// progressLogEvery bounds how often a long start is logged.
const progressLogEvery = 5 * time.Second

// startProgress adds up what the shards report while they start, for /readyz and
// the log.
type startProgress struct {
	health *admin.Health
	log    *slog.Logger
	served atomic.Bool

	mu     sync.Mutex
	shards map[core.ShardID]loop.Progress
	logged time.Time
	stages stageTimes
}

// stageTimes records the duration of each startup stage.
type stageTimes struct {
	stage string // empty before the first
	since time.Time
	took  map[string]time.Duration
}

// enter starts a stage and ends the previous one.
func (t *stageTimes) enter(stage string, now time.Time) {
	if stage == t.stage {
		return
	}
	if t.stage != "" {
		t.took[t.stage] += now.Sub(t.since)
	}
	t.stage, t.since = stage, now
}

// fields returns log fields for every stage: "journal_ms", 12, "metadata_ms", 3 and so on.
func (t *stageTimes) fields() (fields []any) {
	for _, stage := range startStages {
		if stage != "ready" {
			fields = append(fields, stage+"_ms", t.took[stage].Milliseconds())
		}
	}
	return fields
}

func newStartProgress(health *admin.Health, log *slog.Logger) *startProgress {
	return &startProgress{health: health, log: log, shards: map[core.ShardID]loop.Progress{},
		logged: time.Now(),
		stages: stageTimes{took: map[string]time.Duration{}}}
}

// startStages lists the stages in order. A node is in the stage of its slowest shard.
var startStages = []string{"journal", "metadata", "partitions", "ready"}

// note takes one shard's report. Shards call it from their own threads.
func (p *startProgress) note(one loop.Progress) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if one.Total == 0 { // the stages before and after the partitions do not count them
		one.Partitions, one.Total = p.shards[one.Shard].Partitions, p.shards[one.Shard].Total
	}
	p.shards[one.Shard] = one
	sum := admin.Progress{}
	slowest := len(startStages) - 1
	for _, s := range p.shards {
		sum.PartitionsDone += s.Partitions
		sum.PartitionsTotal += s.Total
		if i := slices.Index(startStages, s.Stage); i >= 0 {
			slowest = min(slowest, i)
		}
	}
	sum.Stage = startStages[slowest]
	if sum.Stage == "ready" { // of the shards; the listener comes after them
		sum.Stage = "listening"
	}
	p.stages.enter(startStages[slowest], time.Now())
	p.health.SetProgress(sum)
	if time.Since(p.logged) >= progressLogEvery {
		p.logged = time.Now()
		p.log.Info("starting", "stage", sum.Stage, "partitions_done", sum.PartitionsDone,
			"partitions_total", sum.PartitionsTotal)
	}
}

// ready is called once the broker is serving. partitions is the total partition count.
func (p *startProgress) ready(partitions func() int) {
	p.health.Serve(partitions)
	p.served.Store(true)
}

// stageFields returns the duration of each stage as log fields.
func (p *startProgress) stageFields() []any {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stages.fields()
}
