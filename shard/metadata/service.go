package metadata

import (
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/cluster/health"
	"github.com/pulsemq/pulsemq/cluster/replica"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/port"
)

// Host is what the service needs from its shard, in addition to port.Shard.
type Host interface {
	// ApplyCommand creates, configures, assigns or deletes one of the shard's own partitions.
	ApplyCommand(command mail.Message)
	// Place chooses the shard for a partition's replica, if that is new to the node. state is nil on a single broker.
	Place(at Placement, state *cluster.Metadata)
	// GatherLagging asks all partition leaders for their lagging followers. It calls done after at
	// most wait, with complete set to false if a leader has not responded.
	GatherLagging(wait time.Duration, done func(lagging mail.Lagging, complete bool))
	// Fail reports an error that must end the process.
	Fail(err error)
}

// Service owns the metadata partition's log and the state derived from it.
//
// Invariants: state holds only commands that are decided. The published view reflects the last
// finished change, so no reactor sees a partition before its shard has it.
type Service struct {
	shard   *port.Shard
	host    Host
	store   *segment.Store
	replica replica.Replica
	state   *cluster.Metadata
	decider decider // nil until Open has replayed the log

	queued  core.Queue[*change] // changes that have not been sent to the shards, in log order
	current *change             // the change that the shards are applying, or nil
	builder proto.BatchBuilder
	ids     producerIDs
	level   levelFile
	remote  remoteControl
	quota   *mail.Quota // of the request that is being handled; nil if it has none

	recordRetentionAt int64          // when a single broker may next call recordRetention
	archiveBusyUntil  int64          // when the change of an archive topic times out; 0 if there is none
	filterChecks      []*filterCheck // at most changesMax
	harmCounts        []*harmCount   // at most changesMax for changes, and as many for previews

	// replayed collects the Raft records while Open replays the log. A single broker reads them too,
	// in order to reject the data directory of a cluster node.
	replayed  *raftNode
	replayErr error
	migration migration
	opened    bool // Open has finished, so replays no longer change the state
	ready     bool // the node is registered and a view is published
	started   bool // it has been ready, although it may have applied its own removal since
}

// Status describes a cluster node's current startup. It is zero on a single broker.
type Status struct {
	// Start is the data directory's startup count, including this startup.
	Start uint64
	// History is the data directory's history of start tokens.
	History *core.History
	// Recovering is true if this startup only fetches the metadata from the other nodes.
	Recovering bool
	// Recovered is true if the node has not registered since it fetched the metadata. Its history
	// was lost, so there is no way to know whether its partitions are an old copy.
	Recovered bool
	// LeftBehind is true if the node has stopped applying changes while other nodes continue.
	LeftBehind bool
	// Slow says why the node is much slower than the others.
	Slow health.Verdict
	// RoundTrip is the round-trip time to a majority of the nodes, or 0.
	RoundTrip time.Duration
}

// State returns the current metadata. Startup reads it before the shards serve.
func (s *Service) State() *cluster.Metadata { return s.state }

// Status returns the status of this startup.
func (s *Service) Status() Status { return s.decider.status() }

// Ready reports whether the node is registered and has published a view. If the startup is Migrating,
// Ready reports whether that is done.
func (s *Service) Ready() bool { return s.ready || s.migration.done }

// Boot registers this node and its data directory, then publishes the first view. Ready reports
// when that is done. Call it once, after all partitions are open and the store has started.
func (s *Service) Boot() error { return s.decider.boot() }

// Message handles a message from the metadata service or the replicas of any node.
func (s *Service) Message(m *mail.Message) {
	if m.Kind == mail.MessageCreateArchive {
		s.createArchive(m)
	} else {
		s.decider.receive(*m)
	}
}

// Run does one turn's work. It sends decided changes to the shards, one change at a time.
func (s *Service) Run() {
	s.decider.run()
	if s.Migrating() {
		s.runMigration()
		return
	}
	s.remote.run() // before any orders, so that new partitions know the bucket's mode
	s.applyChanges()
	s.remote.run()
}

func (s *Service) applyChanges() {
	for s.current == nil || s.current.advance() {
		if s.queued.Len() == 0 || !s.decider.committed(*s.queued.Front()) {
			return
		}
		s.queued.Pop().apply()
	}
}

// Busy reports whether there are unsent orders and room to send them.
func (s *Service) Busy() bool {
	return s.current != nil && len(s.current.unsent) > 0 && s.shard.CanSendRPC()
}

// Stop fails the requests that wait for a quorum or for producer IDs. Changes that are already in
// the log finish while the store stops.
func (s *Service) Stop() {
	s.remote.abandon(port.ErrShuttingDown)
	for len(s.filterChecks) > 0 {
		s.filterChecks[0].finish(port.ErrShuttingDown)
	}
	for len(s.harmCounts) > 0 {
		s.harmCounts[0].finish("", port.ErrShuttingDown)
	}
	s.decider.stop()
	s.ids.failWaiting(s.shard, port.ErrShuttingDown)
}

// TransferController asks another node to become the controller, if this node has that role.
func (s *Service) TransferController() {
	if s.controllerTerm() != 0 {
		s.decider.handOver()
	}
}

// controllerTerm returns the term in which this node is the controller, or 0 if it is not.
func (s *Service) controllerTerm() core.Term {
	if !s.ready {
		return 0
	}
	return s.decider.leaderTerm()
}

// publish shows a state to the reactors. The node becomes ready only with a state that has its registration, because
// an earlier one can lack changes that the node missed while it was down.
func (s *Service) publish(state *cluster.Metadata) {
	view := state.View()
	wasReady := s.ready
	s.ready = len(view.Brokers()) > 0 && s.decider.mayServe() && (wasReady || s.decider.registeredIn(state))
	if s.ready && !wasReady {
		s.started = true
		s.decider.reportWaiting() // now, because the broker can finish starting before the next tick
	}
	s.shard.Ports.Out.Publish(view)
}

// append writes one command as a single-record batch. If reserve is set, the write is accepted even
// when the disk is full.
func (s *Service) append(command []byte, reserve bool) (next core.Offset, rejected *proto.Error) {
	s.builder.Reset(proto.CodecNone)
	record := proto.Record{Timestamp: max(0, s.shard.Wall/int64(time.Millisecond)),
		Value: command}
	err := s.builder.Append(&record)
	core.Assert(err == nil, "a metadata command must fit in a batch")
	batch, err := s.builder.Build()
	core.Assert(err == nil, "a batch of one record can be built")
	if len(batch) > core.RequestBytesMax {
		return 0, proto.CodeInvalidRequest.Errorf("the change is %d bytes; the limit is %d",
			len(batch), core.RequestBytesMax)
	}
	// Copy the batch to the heap. Cached log data may be using all of the shard's memory, and
	// waiting for that memory would stall every failover.
	log := port.Partition{Shard: s.shard, Replica: s.replica}
	base, err := log.Append(batch, port.AppendOptions{Reserve: reserve, Heap: true})
	if err != nil {
		return 0, port.StorageError(err)
	}
	return base + 1, nil
}
