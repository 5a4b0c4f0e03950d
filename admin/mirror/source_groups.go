package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// These limit the size of a request and its response.
const (
	groupsPerRequestMax = 100
	offsetsPerRequest   = 5000
)

// sourceGroup is a consumer group at the source.
type sourceGroup struct {
	name     string
	state    string // as Kafka spells it, or "" before Kafka 2.6
	protocol string // such as classic or consumer, or "" before Kafka 3.8
	queue    bool   // a queue or share group, whose offsets are those of its oldest unfinished jobs
	share    bool   // one of Kafka's share groups
	commits  map[partitionKey]commit
	negative map[partitionKey]commit // see negative.go
	err      error                   // why some or all commits are missing

	jobs       map[partitionKey]*jobs // where the source has them, they replace the commits; nil after an error
	jobsFailed bool                   // they could not be written
}

// topics returns the topics in which a group has committed.
func (g *sourceGroup) topics() map[string]bool {
	topics := map[string]bool{}
	for key := range g.commits {
		topics[key.topic] = true
	}
	for key := range g.negative {
		topics[key.topic] = true
	}
	return topics
}

// hasMembers reports whether the source has listed a group as active.
func (g *sourceGroup) hasMembers() bool {
	return g.state != "" && g.state != "Empty" && g.state != "Dead"
}

// hasOffset reports whether a group has a commit in a partition, which may be negative.
func (g *sourceGroup) hasOffset(key partitionKey) bool {
	_, committed := g.commits[key]
	_, negative := g.negative[key]
	return committed || negative
}

// commit is a group's committed offset in one partition.
type commit struct {
	offset   int64
	metadata string
}

// groups returns the selected groups without their offsets. If a broker doesn't list its groups, the
// result has those of the others, and an error.
func (s *Source) groups(ctx context.Context, selected Selection) (groups []*sourceGroup, failure error) {
	seen := map[string]bool{}
	for _, shard := range s.client.RequestSharded(ctx, kmsg.NewPtrListGroupsRequest()) {
		listed, _ := shard.Resp.(*kmsg.ListGroupsResponse)
		err := shard.Err
		if err == nil {
			err = kerr.ErrorForCode(listed.ErrorCode)
		}
		if err != nil {
			failure = fmt.Errorf("cannot list the source's groups: %w", err)
			continue
		}
		for _, g := range listed.Groups {
			if selected.Has(g.Group) && !seen[g.Group] {
				seen[g.Group] = true
				groups = append(groups, &sourceGroup{name: g.Group, state: g.GroupState, protocol: strings.ToLower(g.GroupType),
					queue: g.ProtocolType == "share"})
			}
		}
	}
	return groups, failure
}

// readCommits sets each group's commits in the given partitions, or its error. If there are no
// partitions, it reads all commits. If stable is set, a group whose offsets are part of an open
// transaction has an error.
func (s *Source) readCommits(ctx context.Context, groups []*sourceGroup, stable bool, partitions []partitionKey) {
	byName := map[string]*sourceGroup{}
	for _, g := range groups {
		g.commits, g.err = map[partitionKey]commit{}, errors.New("the response omits the group")
		g.negative, byName[g.name] = map[partitionKey]commit{}, g
	}
	numbers := map[string][]int32{}
	for _, key := range partitions {
		numbers[key.topic] = append(numbers[key.topic], key.number)
	}
	var topics []kmsg.OffsetFetchRequestGroupTopic
	for topic, list := range numbers {
		topics = append(topics, kmsg.OffsetFetchRequestGroupTopic{Topic: topic, Partitions: list})
	}
	for chunk := range slices.Chunk(groups, min(groupsPerRequestMax, 1+offsetsPerRequest/(1+len(partitions)))) {
		request := kmsg.NewPtrOffsetFetchRequest()
		request.RequireStable = stable
		for _, g := range chunk {
			requested := kmsg.NewOffsetFetchRequestGroup()
			requested.Group, requested.Topics = g.name, slices.Clone(topics)
			request.Groups = append(request.Groups, requested)
		}
		for _, shard := range s.client.RequestSharded(ctx, request) {
			noteOffsets(byName, shard.Req.(*kmsg.OffsetFetchRequest), shard.Resp, shard.Err, len(partitions) == 0)
		}
	}
	eachInParallel(parallelMax, groups, func(g *sourceGroup) {
		if g.queue && g.err == nil && len(g.commits) == 0 {
			g.err = s.readShareOffsets(ctx, g, topics)
		}
	})
}

// noteOffsets stores one coordinator's response in its groups. Unless it lists only committed offsets, -1 means none.
func noteOffsets(groups map[string]*sourceGroup, request *kmsg.OffsetFetchRequest, response kmsg.Response,
	failure error, onlyCommitted bool) {
	if failure != nil {
		for _, requested := range append(request.Groups, kmsg.OffsetFetchRequestGroup{Group: request.Group}) {
			if g := groups[requested.Group]; g != nil {
				g.err = failure
			}
		}
		return
	}
	for _, fetched := range response.(*kmsg.OffsetFetchResponse).Groups {
		g := groups[fetched.Group]
		if g == nil {
			continue
		}
		if g.err = kerr.ErrorForCode(fetched.ErrorCode); errors.Is(g.err, kerr.GroupIDNotFound) {
			g.err = nil // it was just deleted, or is a share group, which has no committed offsets
		}
		for _, t := range fetched.Topics {
			for _, p := range t.Partitions {
				key, committed := partitionKey{t.Topic, p.Partition}, commit{offset: p.Offset}
				if p.Metadata != nil {
					committed.metadata = *p.Metadata
				}
				switch err := kerr.ErrorForCode(p.ErrorCode); {
				case err != nil:
					g.err = err
				case p.Offset >= 0:
					g.commits[key] = committed
				case !g.queue && (p.Offset < -1 || onlyCommitted):
					g.negative[key] = committed
				}
			}
		}
	}
}

// active reports whether a group has members.
func (s *Source) active(ctx context.Context, g *sourceGroup) (bool, error) {
	if g.state != "" {
		return g.hasMembers(), nil
	}
	request := kmsg.NewPtrDescribeGroupsRequest()
	request.Groups = []string{g.name}
	response, err := request.RequestWith(ctx, s.client)
	if err != nil {
		return false, err
	}
	for _, described := range response.Groups {
		if err := kerr.ErrorForCode(described.ErrorCode); err != nil || len(described.Members) > 0 {
			return err == nil, err
		}
	}
	return false, nil
}
