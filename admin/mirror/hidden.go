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
// fails instead, whether or not the name exists. The mirror therefore asks for one name per pattern,
// and for one per deny ACL.

// sampleText replaces * in a pattern. Only a permission for the whole pattern covers the result.
const sampleText = "pulsectl-mirror-check"

// hidden has the selected patterns that the source doesn't let the user describe in full.
type hidden struct{ topics, groups []string }

func hiddenTopicsError(pattern string) error {
	return fmt.Errorf("the source may hide topics that match %s, because this user may not describe all of them; grant that permission, or select other topics with --topic or --exclude-topic",
		core.Quote(pattern))
}

// err describes the first hidden pattern. It returns nil if there is none.
func (h hidden) err() error {
	switch {
	case len(h.topics) > 0:
		return hiddenTopicsError(h.topics[0])
	case len(h.groups) > 0:
		return fmt.Errorf("the source may hide groups that match %s, because this user may not describe all of them; grant that permission, or select other groups with --group or --exclude-group",
			core.Quote(h.groups[0]))
	}
	return nil
}

// samples returns a selected name for each pattern and each denied name or prefix that has one. The second
// result has the patterns by these names.
func (s Selection) samples(denied []kmsg.DescribeACLsResponseResource, kind kmsg.ACLResourceType) (names []string, patterns map[string]string) {
	patterns = map[string]string{}
	all := s.patterns
	if len(all) == 0 {
		all = []string{"*"}
	}
	for _, d := range denied {
		switch {
		case d.ResourceType != kind:
		case d.ResourcePatternType == kmsg.ACLResourcePatternTypePrefixed:
			all = append(slices.Clip(all), d.ResourceName+"*")
			for _, pattern := range s.patterns { // such as *.eu
				if i := strings.IndexByte(pattern, '*'); i >= 0 {
					all = append(all, d.ResourceName+pattern[i:])
				}
			}
		default:
			all = append(slices.Clip(all), d.ResourceName)
		}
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
	denied, err := m.source.denyACLs(ctx)
	if errors.Is(err, kerr.ClusterAuthorizationFailed) {
		m.warnOfACLs.Do(func() {
			m.options.Log.Warn("cannot check whether a deny ACL hides topics or groups; grant this user Describe on the source's cluster")
		})
		err = nil
	}
	var h hidden
	if err == nil {
		h, err = m.source.hidden(ctx, m.options.Topics, groups, denied)
	}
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

// denyACLs returns the resources that a deny ACL names, for any user.
func (s *Source) denyACLs(ctx context.Context) ([]kmsg.DescribeACLsResponseResource, error) {
	response, err := (&kmsg.DescribeACLsRequest{ResourceType: kmsg.ACLResourceTypeAny,
		ResourcePatternType: kmsg.ACLResourcePatternTypeAny, Operation: kmsg.ACLOperationAny,
		PermissionType: kmsg.ACLPermissionTypeDeny}).RequestWith(ctx, s.client)
	if err != nil {
		if ctx.Err() == nil && !s.hasRequest(ctx, kmsg.DescribeACLs) {
			return nil, nil
		}
		return nil, err
	}
	// Any other error means that the source has no ACLs, or doesn't offer them through Kafka's protocol.
	if response.ErrorCode == kerr.ClusterAuthorizationFailed.Code {
		return nil, kerr.ClusterAuthorizationFailed
	}
	return response.Resources, nil
}

// hasRequest returns false if the source is known to lack a kind of request.
func (s *Source) hasRequest(ctx context.Context, key kmsg.Key) bool {
	response, err := kmsg.NewPtrApiVersionsRequest().RequestWith(ctx, s.client)
	return err != nil || response.ErrorCode != 0 ||
		slices.ContainsFunc(response.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == key.Int16() })
}

// hidden returns the patterns for which the source denies a request.
func (s *Source) hidden(ctx context.Context, topics, groups Selection,
	denied []kmsg.DescribeACLsResponseResource) (h hidden, err error) {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{}
	names, patterns := topics.samples(denied, kmsg.ACLResourceTypeTopic)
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
	if names, patterns = groups.samples(denied, kmsg.ACLResourceTypeGroup); len(names) == 0 {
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
