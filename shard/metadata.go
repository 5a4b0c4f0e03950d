package shard

import (
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/metadata"
	"github.com/pulsemq/pulsemq/shard/port"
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

// metadataService runs the metadata service, if this shard has it.
func (m *Machine) metadataService() port.Service {
	messages := make(map[mail.MessageKind]func(*mail.Message))
	for _, kind := range []mail.MessageKind{mail.MessageAwaitMetadata, mail.MessageConsensus,
		mail.MessageNodeStart, mail.MessageBootstrap, mail.MessageJoin, mail.MessageNodeExited,
		mail.MessageReplicaReport, mail.MessageAlive, mail.MessageRejected, mail.MessageExpelled,
		mail.MessageRetired, mail.MessageWrote, mail.MessageCreateArchive} {
		messages[kind] = func(r *mail.Message) {
			if m.metadata != nil { // another node may have picked the wrong shard
				m.metadata.Message(r)
			}
		}
	}
	return port.Service{
		Requests: map[mail.RequestKind]func(*mail.Request){mail.RequestAdmin: func(r *mail.Request) {
			core.Assert(m.metadata != nil, "reactors send metadata commands to the shard that owns the metadata")
			m.metadata.Receive(r)
		}},
		Messages: messages,
		Turn: port.Turn{port.Sends: func() {
			if m.metadata != nil {
				m.metadata.Run()
			}
		}},
		Busy: func() bool { return m.metadata != nil && m.metadata.Busy() },
	}
}

// applyCommand applies a metadata change on this shard. A change is sent only after every shard has
// applied the previous one, so an order from an older epoch is a duplicate.
func (m *Machine) applyCommand(r *mail.Message) {
	if r.Epoch < m.metadataEpoch {
		return
	}
	m.metadataEpoch = r.Epoch
	at := Placement{Topic: r.Topic, Number: r.Number, Base: r.Base, Target: r.Target}
	switch local := m.replicas.byID[r.Partition]; {
	case r.Kind == mail.MessageAssignPartition:
		m.replicas.assign(at)
	case r.Kind == mail.MessageCreatePartition && local == nil:
		m.replicas.create(at)
	case r.Kind == mail.MessageConfigurePartition && local != nil:
		local.configure(r.Topic)
	case r.Kind == mail.MessageDeletePartition:
		if m.replicas.delete(r.Partition); m.Ports.Shards != nil {
			m.Ports.Shards.Delete(r.Partition)
		}
	}
}

// metadataHost implements metadata.Host.
type metadataHost struct{ machine *Machine }

func (h metadataHost) ApplyCommand(command mail.Message) { h.machine.applyCommand(&command) }
func (h metadataHost) Fail(err error)                    { h.machine.fatal = err }

func (h metadataHost) Place(at metadata.Placement, state *cluster.Metadata) {
	h.machine.place(Placement(at), state)
}

func (h metadataHost) GatherLagging(wait time.Duration, done func(mail.Lagging, bool)) {
	h.machine.gatherLagging(h.machine.stopCheckAddresses(), wait, done)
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
