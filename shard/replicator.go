package shard

import "github.com/pulsemq/pulsemq/cluster/replica"

// Replicator takes what the links to other nodes bring; nil: the shard keeps no copies.
func (m *Machine) Replicator() *replica.Replicator { return nil }
