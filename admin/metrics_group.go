package admin

import (
	"slices"

	"github.com/pulsemq/pulsemq/admin/alarm"
	"github.com/pulsemq/pulsemq/shard"
	"github.com/pulsemq/pulsemq/shard/group"
)

const (
	// groupSeriesMax bounds the groups with series of their own: the first ones by name, so
	// that series stay. The others are added up under groupOthers.
	groupSeriesMax = 1_000
	groupOthers    = alarm.Others
)

// groupSums adds up over shards what is known of each group. There is one sum for a group, and
// no series for each of its partitions, which would be as many as groups times partitions:
// `pulsectl group lag` tells the partitions.
type groupSums struct {
	byName map[string]*groupSum
	others groupSum
	groups int // that there are
}

type groupSum struct {
	name    string
	samples samples
}

// backlog is a group's lag without the windows of a queue: behind one job that waits for its retry
// the lag grows, though all others are done.
type backlog struct {
	Records int64 `group:"pulsemq_group_backlog_records Messages waiting for a group: the lag of a consumer group, or the jobs that a queue group has not yet delivered."`
}

// add takes what a shard knows. What it does not name belongs to groups that come behind
// groupSeriesMax others.
func (g *groupSums) add(s *shard.Snapshot) {
	if g.byName == nil {
		g.byName = make(map[string]*groupSum)
		g.others.samples.add(&group.Members{}, ofGroup)
	}
	g.groups += s.Groups
	for i := range s.Lags {
		g.sum(s.Lags[i].Group).samples.add(&s.Lags[i], ofGroup)
		g.sum(s.Lags[i].Group).samples.add(&backlog{s.Lags[i].Records}, ofGroup)
	}
	g.others.samples.add(&s.LagOthers, ofGroup)
	g.others.samples.add(&backlog{s.LagOthers.Records - s.QueueOthers.Records}, ofGroup)
	for i := range s.Queues {
		g.sum(s.Queues[i].Group).samples.add(&s.Queues[i], ofGroup)
		g.sum(s.Queues[i].Group).samples.add(&backlog{-s.Queues[i].Records}, ofGroup)
	}
	if s.QueueOthers.Windows > 0 {
		g.others.samples.add(&s.QueueOthers, ofGroup)
	}
	named := 0
	for i := range s.Members {
		g.sum(s.Members[i].Group).samples.add(&s.Members[i], ofGroup)
		named += s.Members[i].Members
	}
	g.others.samples.add(&group.Members{Members: max(0, s.GroupMembers-named)}, ofGroup)
}

func (g *groupSums) sum(name string) *groupSum {
	s := g.byName[name]
	if s == nil {
		s = &groupSum{name: name}
		s.samples.add(&group.Members{}, ofGroup)
		s.samples.add(&group.Lag{}, ofGroup)
		s.samples.add(&backlog{}, ofGroup)
		g.byName[name] = s
	}
	return s
}

func (g *groupSums) write(p *page) {
	names := make([]string, 0, len(g.byName))
	for name := range g.byName {
		names = append(names, name)
	}
	slices.Sort(names)
	for i, name := range names {
		s := g.byName[name]
		if i < groupSeriesMax {
			p.series(s.samples, label{"group", name})
			continue
		}
		g.others.samples.merge(s.samples)
	}
	without := max(0, g.groups-groupSeriesMax, len(names)-groupSeriesMax)
	if without > 0 {
		p.series(g.others.samples, label{"group", groupOthers})
	}
	p.gauge("pulsemq_groups_without_series",
		"Groups that have no series of their own because the series limit was reached.",
		float64(without))
}
