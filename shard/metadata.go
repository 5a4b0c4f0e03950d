package shard

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/metadata"
)

// This file connects the machine to the metadata service.

// OpenMetadata starts the metadata service on the shard that owns the metadata partition. It blocks
// on file I/O, so it is for startup only.
func (m *Machine) OpenMetadata() (err error) {
	m.metadata, err = metadata.Open(&m.Shard, m.Store, metadataHost{m})
	return err
}

// Metadata returns the metadata service on the shard that owns it, and nil on other shards.
func (m *Machine) Metadata() *metadata.Service { return m.metadata }

// Boot registers this node, on the shard that owns the metadata. Ready reports when that is done.
// Call it once, after all partitions are open and the store has started.
func (m *Machine) Boot() error {
	if m.metadata == nil {
		return nil
	}
	return m.metadata.Boot()
}

// Ready reports whether the shard may serve. The metadata's shard waits until the node is
// registered.
func (m *Machine) Ready() bool { return m.metadata == nil || m.metadata.Ready() }

// metadataHost implements metadata.Host.
type metadataHost struct{ machine *Machine }

func (h metadataHost) ApplyOrder(order mail.Message) { h.machine.applyOrder(&order) }
func (h metadataHost) Fail(err error)                { h.machine.fatal = err }

func (h metadataHost) GatherLagging(wait time.Duration, done func(mail.Lagging, bool)) {
	h.machine.gatherLagging(wait, done)
}

// reportWrites tells the metadata service that a log was written. The service then renews the
// node's start token, which lets the cluster detect a data directory that was restored from an old
// copy (see metadata/raft_history.go). Reports are rate limited.
func (s *replicas) reportWrites() {
	if m := s.machine; s.wrote && m.Now >= s.reportWriteAt {
		s.wrote, s.reportWriteAt = false, m.Now+int64(metadata.RenewAfterWrites)
		m.SendMessage(&mail.Message{Kind: mail.MessageWrote, From: m.Address(),
			To: m.LocalAddress(core.MetadataPartition)})
	}
}
