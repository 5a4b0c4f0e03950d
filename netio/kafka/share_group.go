package kafka

import (
	"cmp"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// This file handles the members and settings of share groups. Share group requests are a subset of
// Kafka's consumer group protocol, so the coordinator responds with that protocol's types, and the
// handlers here convert them.

func (s *session) shareHeartbeat(m *kmsg.ShareGroupHeartbeatRequest) {
	p, response := &plan{session: s}, &kmsg.ShareGroupHeartbeatResponse{}
	p.group(&mail.KafkaCommand{Group: m.GroupID, Request: m}, func(a *mail.Response, e *proto.Error) {
		if e != nil {
			response.ErrorCode, response.ErrorMessage = groupCodeOf(e), &e.Text
			return
		}
		beat := a.Body.(*kmsg.ConsumerGroupHeartbeatResponse)
		*response = kmsg.ShareGroupHeartbeatResponse{ErrorCode: beat.ErrorCode,
			ErrorMessage: beat.ErrorMessage, MemberID: beat.MemberID, MemberEpoch: beat.MemberEpoch,
			HeartbeatIntervalMillis: beat.HeartbeatIntervalMillis}
		if beat.Assignment == nil {
			return
		}
		response.Assignment = &kmsg.ShareGroupHeartbeatResponseAssignment{}
		for _, t := range beat.Assignment.Topics {
			response.Assignment.TopicPartitions = append(response.Assignment.TopicPartitions,
				kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition(t))
		}
	})
	p.respond(response)
}

func (s *session) describeShareGroups(m *kmsg.ShareGroupDescribeRequest) {
	p, names := &plan{session: s}, distinct(m.GroupIDs, itself)
	groups := make([]kmsg.ShareGroupDescribeResponseGroup, len(names))
	for i, name := range names {
		g := &groups[i]
		g.Default()
		g.GroupID = name
		p.group(&mail.KafkaCommand{Group: name, Request: m}, func(a *mail.Response, e *proto.Error) {
			if e != nil {
				g.ErrorCode, g.ErrorMessage = groupCodeOf(e), &e.Text
				return
			}
			described := a.Body.(*kmsg.ConsumerGroupDescribeResponseGroup)
			s.filterConsumerGroup(described)
			g.AuthorizedOperations = s.operations(m.IncludeAuthorizedOperations,
				proto.ResourceGroup, name)
			g.GroupState, g.GroupEpoch, g.AssignmentEpoch, g.Assignor = described.State, described.Epoch,
				described.Epoch, "simple"
			for _, m := range described.Members {
				member := kmsg.ShareGroupDescribeResponseGroupMember{MemberID: m.MemberID,
					MemberEpoch: m.MemberEpoch, ClientID: m.ClientID, ClientHost: m.ClientHost,
					SubscribedTopicNames: m.SubscribedTopics}
				for _, t := range m.Assignment.TopicPartitions {
					member.Assignment.TopicPartitions = append(member.Assignment.TopicPartitions,
						kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition(t))
				}
				g.Members = append(g.Members, member)
			}
		})
	}
	p.respond(&kmsg.ShareGroupDescribeResponse{Groups: groups})
}

// The settings of a group.
const (
	shareResetKey = "share.auto.offset.reset"
	shareLeaseKey = "share.record.lock.duration.ms"

	// Share groups are queue groups, which never get aborted records.
	shareIsolationKey = "share.isolation.level"
	shareIsolation    = "read_committed"
)

var shareUnchanged = mail.ShareSettings{Earliest: -1, LeaseMillis: -1}

// shareGroup adds a request for a group's coordinator, on whichever node that is.
func (p *plan) shareGroup(permission proto.Right, body *mail.ShareGroup, done resultFunc) {
	topic, number := p.session.groupPartition(body.Group)
	switch problem := core.GroupNameProblem(body.Group); {
	case problem != "":
		done(nil, &proto.Error{Code: proto.CodeInvalidRequest, Text: problem})
	case p.session.allowGroup(body.Group, permission) != nil:
		done(nil, errGroupNotAllowed)
	case topic == nil:
		done(nil, errNoGroupsYet)
	default:
		p.steps = append(p.steps, step{mail.Request{Kind: mail.RequestShareGroup,
			Partition: topic.Partitions[number].ID, Body: body}, done})
	}
}

// shareChanges parses changes to a group's settings.
func shareChanges(changes []configChange) (mail.ShareSettings, *proto.Error) {
	settings := shareUnchanged
	minimum, limit := core.QueueAckTimeoutMin.Milliseconds(), core.QueueAckTimeoutMax.Milliseconds()
	for _, c := range changes {
		value, unset := textOf(c.Value), c.Op == kmsg.IncrementalAlterConfigOpDelete
		millis, _ := strconv.ParseInt(value, 10, 32)
		switch {
		case c.Name == shareResetKey && (unset || value == "latest"):
			settings.Earliest = 0
		case c.Name == shareResetKey && value == "earliest":
			settings.Earliest = 1
		case c.Name == shareLeaseKey && unset:
			settings.LeaseMillis = 0
		case c.Name == shareLeaseKey && millis >= minimum && millis <= limit:
			settings.LeaseMillis = int32(millis)
		case c.Name == shareIsolationKey && (unset || value == shareIsolation):
		default:
			return settings, proto.CodeInvalidConfig.Errorf("invalid group setting %s=%s: the supported settings are %s (earliest or latest), %s (%d to %d) and %s (only %s)",
				core.Quote(c.Name), core.Quote(value), shareResetKey, shareLeaseKey, minimum, limit,
				shareIsolationKey, shareIsolation)
		}
	}
	return settings, nil
}

func (p *plan) alterGroupConfigs(group string, changes []configChange, validateOnly bool,
	done resultFunc) {
	settings, e := shareChanges(changes)
	if e = cmp.Or(p.session.allowGroup(group, access.AlterConfigs), e); e != nil || validateOnly {
		done(nil, e)
		return
	}
	p.shareGroup(access.AlterConfigs, &mail.ShareGroup{Group: group, Settings: settings}, done)
}

func groupConfigs(settings mail.ShareSettings) []describedConfig {
	configs := []describedConfig{{Name: shareResetKey, Value: new("latest"),
		Source: kmsg.ConfigSourceDefaultConfig, ConfigType: kmsg.ConfigTypeString}}
	if settings.Earliest > 0 {
		configs[0].Value, configs[0].Source = new("earliest"), kmsg.ConfigSourceGroupConfig
	}
	if settings.LeaseMillis > 0 {
		configs = append(configs, describedConfig{Name: shareLeaseKey,
			ConfigType: kmsg.ConfigTypeInt,
			Value:      new(strconv.Itoa(int(settings.LeaseMillis))),
			Source:     kmsg.ConfigSourceGroupConfig})
	}
	return append(configs, describedConfig{Name: shareIsolationKey, Value: new(shareIsolation),
		Source: kmsg.ConfigSourceDefaultConfig, ConfigType: kmsg.ConfigTypeString})
}
