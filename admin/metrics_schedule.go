package admin

import (
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/shard/schedule"
)

// scheduled writes the scheduled-message metrics of each topic whose schedule topic this node
// leads.
func scheduled(p *page, list []schedule.Stats) {
	slices.SortFunc(list, func(a, b schedule.Stats) int {
		return strings.Compare(a.Topic, b.Topic)
	})
	for i := range list[:min(len(list), topicSeriesMax)] {
		p.declared(&list[i], ofTopic, label{"topic", list[i].Topic})
	}
}
