package outage

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/admin"
	"github.com/pulsemq/pulsemq/admin/alert"
	"github.com/pulsemq/pulsemq/admin/history"
	"github.com/pulsemq/pulsemq/admin/report"
	"github.com/pulsemq/pulsemq/shard"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// alerts evaluates the real alerts on the metrics of the shards and the bucket.
type alerts struct {
	*world.World
	histories map[process]*history.Store
	raised    []string
}

type process struct {
	node *world.Node
	life int
}

func watchAlerts(w *world.World) *alerts {
	a := &alerts{World: w, histories: map[process]*history.Store{}}
	w.Every(20e9, func() bool {
		a.firing()
		return true
	})
	return a
}

// firing takes a sample, and returns the names of the alerts that are firing.
func (a *alerts) firing() []string {
	names := a.judge(func(n *world.Node) *history.Store {
		p := process{n, n.Life}
		if a.histories[p] == nil {
			a.histories[p] = newHistory()
		}
		a.histories[p].Add(time.Duration(a.Clock.Elapsed), sample(n))
		return a.histories[p]
	})
	a.raised = append(a.raised, names...)
	slices.Sort(a.raised)
	a.raised = slices.Compact(a.raised)
	return names
}

func (a *alerts) firesAny(names []string) bool {
	return slices.ContainsFunc(a.firing(), func(name string) bool { return slices.Contains(names, name) })
}

// lasting returns the alerts that would keep firing if all metrics kept their values. That leaves out
// those that only report recent events, such as a write that has failed in the last hour.
func (a *alerts) lasting() []string {
	return a.judge(func(n *world.Node) *history.Store {
		h, values := newHistory(), sample(n)
		for at := time.Minute; at < 90*time.Minute; at += 5 * time.Minute {
			h.Add(at, values)
		}
		return h
	})
}

func (a *alerts) judge(historyOf func(*world.Node) *history.Store) (names []string) {
	brokers := make([]report.Status, len(a.Nodes))
	for i, n := range a.Nodes {
		if brokers[i].Broker.Node = uint32(n.ID); n.State == world.NodeUp {
			brokers[i].Signals = alert.Measure(historyOf(n))
		} else {
			brokers[i].Broker.Error = n.State.String()
		}
	}
	for _, f := range alert.Judge(brokers) {
		names = append(names, f.Alert)
	}
	return names
}

func newHistory() *history.Store {
	return history.New(func(key history.Key) []history.Resolution {
		if alert.NeedsHistory(key) {
			return history.Day
		}
		return nil
	})
}

type snapshot struct{ *shard.Snapshot }

func (s snapshot) ShardSample() *admin.ShardSample { return &admin.ShardSample{Snapshot: s.Snapshot} }

func sample(n *world.Node) map[history.Key]float64 {
	options := admin.MetricsOptions{PerTopic: true, Remote: func() admin.RemoteSample {
		status := n.Step.RemoteStatus.Load()
		return admin.RemoteSample{Fenced: status.Mode == port.RemoteFenced, Unavailable: status.Problem != ""}
	}}
	for _, s := range n.Step.Snapshots() {
		options.Shards = append(options.Shards, snapshot{s})
	}
	return admin.NewMetrics(options).Sample()
}
