package kafka

import (
	"strconv"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Kafka acknowledges a write once the in-sync replicas have it. PulseMQ waits for a majority
// instead, which changes what a replication factor and min.insync.replicas can promise.

const minInSyncKey = "min.insync.replicas"

func majority(replicas int) int { return replicas/2 + 1 }

// replicasOf returns how many replicas a topic's partitions get with the current nodes.
func (s *session) replicasOf(t *core.Topic) int {
	nodes := len(s.reactor.View().Brokers())
	return min(t.Factor(nodes), nodes)
}

// defaultReplicas returns how many replicas a new topic gets if its request names no factor.
func (s *session) defaultReplicas() int {
	return s.replicasOf(&core.Topic{Replicas: s.reactor.settings.ReplicasDefault})
}

// promotedFactor turns a requested factor of 2 into 3 where possible. In Kafka, two replicas
// survive one failure, but a majority quorum needs three for that.
func (s *session) promotedFactor(requested int) int {
	if requested == 2 && s.reactor.settings.PromoteTwoReplicas &&
		len(s.reactor.View().Brokers()) >= core.FactorAuto {
		return core.FactorAuto
	}
	return requested
}

func (s *session) warnIfTwoReplicas(topic string, replicas int) {
	if replicas == 2 {
		s.reactor.log.Warn("a topic with 2 replicas stops accepting writes when either one fails; use 3 replicas",
			"topic", topic)
	}
}

// checkRequestedMinInSync is checkMinInSync for a value that a client sets. A topic with one
// replica accepts any count, so that settings written for production also work on a single broker.
// DescribeConfigs then reports 1.
func checkRequestedMinInSync(value string, replicas int) *proto.Error {
	if n, err := strconv.Atoi(strings.TrimSpace(value)); err == nil && n > 1 && replicas == 1 {
		return nil
	}
	return checkMinInSync(value, replicas)
}

// checkMinInSync rejects a min.insync.replicas that a majority of the replicas does not satisfy.
func checkMinInSync(value string, replicas int) *proto.Error {
	n, err := strconv.Atoi(strings.TrimSpace(value))
	switch {
	case err != nil || n < 1:
		return invalidSetting(minInSyncKey, value, "must be a whole number of at least 1")
	case n > majority(replicas):
		return proto.CodeInvalidConfig.Errorf(
			"%s=%d cannot be guaranteed: with a replication factor of %d, a write is acknowledged once a majority of the replicas (%d) have it; lower the setting, or use at least %d replicas",
			minInSyncKey, n, replicas, majority(replicas), 2*n-1)
	}
	return nil
}
