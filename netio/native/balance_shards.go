package native

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// balanceShards serves BALANCE_SHARDS.
func (s *session) balanceShards(id uint64, m *proto.BalanceShardsRequest) *proto.Error {
	if m.Action > proto.BalancingActionReset {
		return proto.CodeInvalidRequest.Errorf("invalid action %d: must be 0 (disable), 1 (enable) or 2 (reset)", m.Action)
	}
	var c *change
	if !m.ValidateOnly {
		c = &change{message: "shard balancing was changed", attrs: []any{"action", m.Action.String()}}
	}
	return s.forward(id, &mail.Request{Kind: mail.RequestBalanceShards, Partition: core.MetadataPartition, Body: m}, c)
}
