package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
)

// The source's lists omit the topics and groups that the user may not describe. A request for one name
// fails instead, whether or not the name exists. The mirror therefore asks for one name per pattern.

// sampleText replaces * in a pattern. Only a permission for the whole pattern covers the result.
const sampleText = "pulsectl-mirror-check"

// hidden has the selected patterns that the source doesn't let the user describe in full.
type hidden struct{ topics, groups []string }

func hiddenTopicsError(pattern string) error {
	return fmt.Errorf("the source may hide topics that match %s, because this user may not describe all of them; grant that permission, or select other topics with --topic",
		core.Quote(pattern))
}

// err describes the first hidden pattern. It returns nil if there is none.
func (h hidden) err() error {
	switch {
	case len(h.topics) > 0:
		return hiddenTopicsError(h.topics[0])
	case len(h.groups) > 0:
		return fmt.Errorf("the source may hide groups that match %s, because this user may not describe all of them; grant that permission, or select other groups with --group",
			core.Quote(h.groups[0]))
	}
	return nil
}

// samples returns a selected name for each pattern that has one, and the patterns by these names.
func (s Selection) samples() (names []string, patterns map[string]string) {
	patterns = map[string]string{}
	all := s.patterns
	if len(all) == 0 {
		all = []string{"*"}
	}
	for _, pattern := range all {
		if name := strings.ReplaceAll(pattern, "*", sampleText); s.Has(name) && patterns[name] == "" {
			names, patterns[name] = append(names, name), pattern
		}
	}
	return names, patterns
}

// findHidden updates m.hidden. It checks groups only for the commands that select them.
func (m *Mirror) findHidden(ctx context.Context) error {
	ctx, cancel := m.request(ctx)
	defer cancel()
	groups := m.options.Groups
	if m.mode == modeInspect && !m.planning {
		groups = Select(nil, []string{"*"})
	}
	h, err := m.source.hidden(ctx, m.options.Topics, groups)
	if err != nil {
		return fmt.Errorf("cannot check this user's permissions at the source: %w", err)
	}
	m.mu.Lock()
	changed := errorText(h.err()) != errorText(m.hidden.err())
	m.hidden = h
	m.mu.Unlock()
	if changed && h.err() != nil && m.mode == modeRun {
		m.options.Log.Error("cannot see all that is selected", "error", h.err())
	}
	return nil
}

// hidden returns the patterns for which the source denies a request.
func (s *Source) hidden(ctx context.Context, topics, groups Selection) (h hidden, err error) {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{}
	names, patterns := topics.samples()
	for _, name := range names {
		request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	metadata, err := request.RequestWith(ctx, s.client)
	if err != nil {
		return h, err
	}
	for _, t := range metadata.Topics {
		if t.Topic != nil && t.ErrorCode == kerr.TopicAuthorizationFailed.Code {
			h.topics = append(h.topics, patterns[*t.Topic])
		}
	}
	slices.Sort(h.topics)
	if names, patterns = groups.samples(); len(names) == 0 {
		return h, nil
	}
	// Any broker checks the permission. Looking for the coordinator could make the source create a topic.
	err = errors.New("the source lists no broker")
	for _, b := range metadata.Brokers {
		var described *kmsg.DescribeGroupsResponse
		if described, err = (&kmsg.DescribeGroupsRequest{Groups: names}).RequestWith(ctx, s.client.Broker(int(b.NodeID))); err != nil {
			continue
		}
		for _, g := range described.Groups {
			if g.ErrorCode == kerr.GroupAuthorizationFailed.Code {
				h.groups = append(h.groups, cmp.Or(patterns[g.Group], g.Group))
			}
		}
		break
	}
	return h, err
}
