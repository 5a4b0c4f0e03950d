package mirror

import (
	"context"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// survey has the groups of both clusters. It lacks those that could not be read, which the rounds report.
type survey struct {
	byTopic map[string][]*sourceGroup // the source's groups that have offsets in a topic
	here    map[string]pulsemq.GroupListing
}

// newSurvey adds the destination's groups to those of the source.
func (m *Mirror) newSurvey(ctx context.Context, groups []*sourceGroup) *survey {
	s := &survey{byTopic: map[string][]*sourceGroup{}, here: map[string]pulsemq.GroupListing{}}
	for _, g := range groups {
		if core.GroupNameProblem(g.name) != "" {
			continue
		}
		for topic := range g.topics() {
			s.byTopic[topic] = append(s.byTopic[topic], g)
		}
	}
	ctx, cancel := m.request(ctx)
	defer cancel()
	for g, err := range m.admin.ListGroups(ctx) {
		if err != nil {
			break
		}
		s.here[g.Group] = g
	}
	return s
}

// readSurvey reads the groups of both clusters.
func (m *Mirror) readSurvey(ctx context.Context) *survey {
	request, cancel := m.request(ctx)
	defer cancel()
	groups, _ := m.source.groups(request, m.options.Groups)
	m.source.readCommits(request, groups, false, nil)
	return m.newSurvey(ctx, groups)
}

// activeHere returns the destination's consumer groups that have members.
func (s *survey) activeHere() (groups []string) {
	for name, g := range s.here {
		if g.Members > 0 && g.Kind != pulsemq.GroupQueue {
			groups = append(groups, name)
		}
	}
	return groups
}
