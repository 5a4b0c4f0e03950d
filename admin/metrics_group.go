package admin

import (
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/admin/alert"
	"github.com/pulsemq/pulsemq/shard"
	"github.com/pulsemq/pulsemq/shard/group"
	"github.com/pulsemq/pulsemq/shard/progress"
)

const (
	// groupSeriesMax limits the groups that get their own series. The first groups by name are
	// chosen, so the set is stable. The rest are summed under groupOthers.
	groupSeriesMax = 1_000
	groupOthers    = alert.Others
)

// groupSums sums each group's metrics across shards. There are no per-partition series, because
// their number would be groups times partitions. `pulsectl group lag` shows each partition.
type groupSums struct {
	byName map[string]*samples
	others samples
	groups int // total number of groups
}

// backlog is a group's lag, but of a queue group only the jobs that wait for a worker. One job that is waiting
// for a retry makes the lag grow even if all later messages are done or skipped.
type backlog struct {
	Records int64 `group:"pulsemq_group_backlog_records Messages waiting for a group: the lag of a consumer group, or the jobs that a queue group has not yet delivered."`
}

// add adds a shard's snapshot. Totals that the snapshot does not attribute to a named group belong
// to groups that sort after the first groupSeriesMax.
func (g *groupSums) add(s *shard.Snapshot) {
	if g.byName == nil {
		g.byName = make(map[string]*samples)
		g.others.add(&group.Members{}, ofGroup)
	}
	g.groups += s.Groups
	for i := range s.Lags {
		g.sum(s.Lags[i].Group).add(&s.Lags[i], ofGroup)
		g.sum(s.Lags[i].Group).add(&backlog{s.Lags[i].Records}, ofGroup)
	}
	g.others.add(&s.LagOthers, ofGroup)
	g.others.add(&backlog{s.LagOthers.Records - s.QueueOthers.LagWithoutJobs}, ofGroup)
	for i := range s.Queues {
		g.sum(s.Queues[i].Group).add(&s.Queues[i], ofGroup)
		g.sum(s.Queues[i].Group).add(&backlog{-s.Queues[i].LagWithoutJobs}, ofGroup)
	}
	if s.QueueOthers.Windows > 0 {
		g.others.add(&s.QueueOthers, ofGroup)
	}
	named := 0
	for i := range s.Members {
		g.sum(s.Members[i].Group).add(&s.Members[i], ofGroup)
		named += s.Members[i].Members
	}
	g.others.add(&group.Members{Members: max(0, s.GroupMembers-named)}, ofGroup)
}

func (g *groupSums) sum(name string) *samples {
	s := g.byName[name]
	if s == nil {
		s = new(samples)
		s.add(&group.Members{}, ofGroup)
		s.add(&progress.Lag{}, ofGroup)
		s.add(&backlog{}, ofGroup)
		g.byName[name] = s
	}
	return s
}

func (g *groupSums) write(p *page) {
	names := slices.Sorted(maps.Keys(g.byName))
	for i, name := range names {
		s := g.byName[name]
		if i < groupSeriesMax {
			p.series(*s, label{"group", name})
			continue
		}
		g.others.merge(*s)
	}
	without := max(0, g.groups-groupSeriesMax, len(names)-groupSeriesMax)
	if without > 0 {
		p.series(g.others, label{"group", groupOthers})
	}
	p.gauge("pulsemq_groups_without_series",
		"Groups without their own time series, because the series limit was reached.",
		float64(without))
}
