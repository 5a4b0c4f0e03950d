package pulsemq

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// This file says what an error means for routing. Client.do uses it, and so do the pipelines of producers and
// consumers, which retry by themselves.

// leaderRetry is the backoff while waiting for a leader. Learning of a leader ends the wait early.
var leaderRetry = conn.Backoff{Min: 10 * time.Millisecond, Max: 250 * time.Millisecond}

// electionRetries is the number of consecutive rejections that one election may cause.
const electionRetries = 32

// leaderless reports whether a failed call could succeed with a new leader.
func leaderless(err error) bool {
	if code, ok := proto.CodeOf(err); ok && !errors.Is(err, ErrDisconnected) {
		return code == ErrNotLeader || code == ErrFencedLeaderEpoch ||
			code == ErrUnknownLeaderEpoch || code == ErrPartitionUnavailable ||
			code == ErrShuttingDown || code == ErrTimedOut
	}
	return Retriable(err)
}

// staleMetadata reports whether an error says that the metadata used is out of date.
func staleMetadata(err error) bool {
	switch code, _ := proto.CodeOf(err); code {
	case ErrNotLeader, ErrFencedLeaderEpoch, ErrUnknownLeaderEpoch, ErrUnknownTopic,
		ErrInvalidPartition:
		return true
	}
	return false
}

// misrouted reports whether newer metadata could help a failed request.
func misrouted(err error) bool { return staleMetadata(err) || leaderless(err) }

// declined reports whether a broker has rejected a request without executing it, so that another one can.
func declined(err error) bool {
	return errors.Is(err, ErrShuttingDown) && !errors.Is(err, ErrDisconnected)
}

// retryWait returns a partition's backoff after the given number of failures. It is at least the
// delay that an overloaded broker requested, and stays short during an election.
func retryWait(backoff conn.Backoff, failures int, err error) time.Duration {
	wait := backoff.After(failures)
	if errors.Is(err, ErrNotLeader) && failures <= electionRetries {
		wait = min(wait, max(backoff.Min, leaderRetry.After(failures)))
	}
	if rejection, ok := errors.AsType[*proto.Error](err); ok {
		wait = max(wait, time.Duration(rejection.WaitMs)*time.Millisecond)
	}
	return wait
}

// reroute applies a partition's error to the metadata, and reports whether the error named a newer leader. If it
// names none, the topic is refreshed. A refresh is no substitute for the hint, because it may reach a stale broker.
func (c *Client) reroute(key partKey, id TopicID, err error) (newLeader bool) {
	if !misrouted(err) {
		return false
	}
	if rejection, ok := errors.AsType[*proto.Error](err); ok && c.cluster.LearnLeader(key.topic, id, key.number, rejection.Leader) {
		return true
	}
	c.cluster.RefreshLater(key.topic)
	return false
}

// cachedLeader returns a partition's cached metadata. Leader is 0 if it is unknown.
func (c *Client) cachedLeader(key partKey) cluster.Partition {
	if t := c.cluster.Cached(key.topic); t != nil && int(key.number) < len(t.Partitions) {
		return t.Partitions[key.number]
	}
	return cluster.Partition{}
}

// hasNewerLeader reports whether a partition has a leader in a later epoch than the one that was tried.
// That ends a backoff, whichever request reported the new leader.
func (c *Client) hasNewerLeader(key partKey, tried int32) bool {
	p := c.cachedLeader(key)
	return p.Leader != 0 && p.LeaderEpoch > tried
}

// partitionErrors is the error of a call about several partitions. It names and wraps the first one's error.
type partitionErrors struct {
	error
	all map[partKey]error
}

func (e *partitionErrors) Unwrap() error { return e.error }

// joinPartitions returns the errors of some partitions as one, or nil if there are none.
func joinPartitions(all map[partKey]error) error {
	if len(all) == 0 {
		return nil
	}
	first := slices.MinFunc(slices.Collect(maps.Keys(all)), func(a, b partKey) int {
		return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.number, b.number))
	})
	more := ""
	if len(all) > 1 {
		more = fmt.Sprintf(" (and %d more)", len(all)-1)
	}
	return &partitionErrors{fmt.Errorf("topic %q partition %d%s: %w", first.topic, first.number, more, all[first]), all}
}
