package group

import "github.com/pulsemq/pulsemq/shard/progress"

// Members is the member count of a group that the shard coordinates.
type Members struct {
	Group   string
	Members int `group:"pulsemq_group_size Consumers in a group."`
	Limit   int `group:"pulsemq_group_limit_reached The limit that a group reached in the last 5 minutes: 0 none, 1 consumers, 2 size, 3 feature level, 4 coordinator, 5 memory."`
	// TimesEmptied counts how often the group became empty since it was loaded or created.
	TimesEmptied uint64
	// Clients lists all members of a consumer group. It is nil if they don't fit in reportedClientsMax.
	Clients []Client
}

// Client is the program that a member runs in.
type Client struct{ Name, Address string }

// reportedClientsMax limits the members that a shard lists for one snapshot.
const reportedClientsMax = 2_000

// GroupMembers returns the first progress.ReportedGroupsMax groups by name, across all coordinators.
func GroupMembers(coordinators []*Coordinator) []Members {
	total := 0
	for _, c := range coordinators {
		total += len(c.sorted)
	}
	next := make([]int, len(coordinators))
	list := make([]Members, 0, min(total, progress.ReportedGroupsMax))
	room := reportedClientsMax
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
		var clients []Client
		if e.Kind == Stream && len(e.Members) <= room {
			clients, room = make([]Client, len(e.Members)), room-len(e.Members)
			for i, m := range e.Members {
				clients[i] = Client{m.Client, m.Host}
			}
		}
		list = append(list, Members{e.Name, len(e.Members), int(e.report.at(c.shard().Now)), e.timesEmptied, clients})
	}
	return list
}
