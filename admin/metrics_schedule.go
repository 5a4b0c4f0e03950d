package admin

import (
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/admin/report"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/schedule"
)

// scheduled writes the scheduled-message metrics of each topic whose schedule topic this node
// leads.
func scheduled(p *page, list []schedule.Stats) {
	slices.SortFunc(list, func(a, b schedule.Stats) int {
		return strings.Compare(a.Topic, b.Topic)
	})
	creators := creatorPermissions{}
	for i := range list[:min(len(list), topicSeriesMax)] {
		p.declared(&list[i], ofTopic, label{"topic", list[i].Topic})
		creators.write(p, &list[i])
	}
}

// creatorPermissions caches the permissions of schedules' creators for one page.
type creatorPermissions map[string]*access.Permissions

// write counts a topic's schedules whose creators may no longer produce to it.
func (c creatorPermissions) write(p *page, s *schedule.Stats) {
	count := 0
	for _, creator := range s.Creators {
		if c[creator.Identity] == nil {
			c[creator.Identity] = s.Policy.CreatorPermissions(creator.Identity)
		}
		if c[creator.Identity].On(proto.ResourceTopic, s.Topic).Has(proto.RightProduce) {
			continue
		}
		if count++; count == 1 && p.unauthorized != nil {
			p.unauthorized[s.Topic] = report.Schedule{Name: creator.Schedule, Creator: access.ParseCreator(creator.Identity).Name}
		}
	}
	p.gauge("pulsemq_schedules_unauthorized", "Cron schedules whose creators may no longer produce to the topic.",
		float64(count), label{"topic", s.Topic})
}
