package group

import "github.com/pulsemq/pulsemq/shard/progress"

// Members is the member count of a group that the shard coordinates.
type Members struct {
	Group   string
	Members int `group:"pulsemq_group_size Consumers in a group."`
	// TimesEmptied counts how often the group became empty since it was loaded or created.
	TimesEmptied uint64
}

// GroupMembers returns the first progress.ReportedGroupsMax groups by name, across all coordinators.
func GroupMembers(coordinators []*Coordinator) []Members {
	total := 0
	for _, c := range coordinators {
		total += len(c.sorted)
	}
	next := make([]int, len(coordinators))
	list := make([]Members, 0, min(total, progress.ReportedGroupsMax))
	for len(list) < cap(list) {
		first := -1
		for i, c := range coordinators {
			if next[i] < len(c.sorted) && (first < 0 ||
				c.sorted[next[i]] < coordinators[first].sorted[next[first]]) {
				first = i
			}
		}
		c := coordinators[first]
		e := c.ByName[c.sorted[next[first]]]
		next[first]++
		list = append(list, Members{e.Name, len(e.Members), e.timesEmptied})
	}
	return list
}
