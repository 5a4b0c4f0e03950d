package shard

import (
	"cmp"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/read"
)

// This file covers a shard's lifecycle, from recovery to shutdown.

// New returns a machine without partitions. The store does not have to be started yet.
func New(store *segment.Store, ports port.Ports, options port.Options) *Machine {
	m := &Machine{Store: store, partitions: make(map[core.PartitionID]*partition)}
	m.Shard.Init(store, ports, options)
	m.reads = read.Shard{Shard: &m.Shard, Route: m.receiveForPartition}
	m.services.init(&m.Shard, m.receiveForPartition, m.dispatchDelayed)
	m.register()
	m.counts.init()
	m.meter = loadMeter{machine: m, sampledAt: m.loadTime()}
	m.replicas = newReplicas(m)
	return m
}

// Open recovers partitions concurrently, and calls failed for each one that cannot serve. Such a
// partition returns PARTITION_UNAVAILABLE, and the others are unaffected. It is retried if the cause is a disk
// error, and a corrupt replica starts over if its leader allows that. Open blocks.
func (m *Machine) Open(placements []Placement, failed func(error)) {
	replicas, logs := make([]*localReplica, len(placements)), make([]segment.LogRequest, len(placements))
	for i, at := range placements {
		r := m.replicas.add(at)
		r.assignment = at.leaderAssignment()
		replicas[i], logs[i] = r, segment.LogRequest{Identity: at.identity(),
			Options: r.logOptions(), Owner: r.newLogOwner()}
	}
	m.census.opening = true
	m.Store.OpenLogs(logs)
	m.census.opening = false
	for i, r := range replicas {
		p := r.applied
		if logs[i].Err != nil {
			m.replicas.reopener.add(&unopenedReplica{replica: r, log: logs[i].Unopened()})
		}
		if err := cmp.Or(logs[i].Err, p.replayErr); err != nil {
			p.Unavailable, m.replicas.unopened = err, append(m.replicas.unopened, p.ID)
			failed(p.openError(err))
			continue
		}
		p.recovered(logs[i].Log)
		r.begin(logs[i].Log, logs[i].Owner)
	}
}

// openError adds the partition's name to the reason why it cannot be opened.
func (s *partitionState) openError(err error) error {
	return fmt.Errorf("cannot open partition %d of topic %s (id %d): %w", s.Number, s.Topic.Name, s.ID, err)
}

// Serve ends startup, after all of this shard's partitions have been opened. Before it starts the
// store, it saves journal data that would otherwise be overwritten: that of partitions that failed
// to open, and that of unknown partitions, which is quarantined. The known argument reports whether
// a partition is known. Serve blocks.
func (m *Machine) Serve(known func(core.PartitionID) bool) error {
	if err := m.Store.HoldFailedLogs(known); err != nil {
		return err
	}
	if err := m.Store.Quarantine(known); err != nil {
		return fmt.Errorf("cannot quarantine data of unknown partitions: %w", err)
	}
	m.Store.Start()
	m.startReplicas()
	return nil
}

func (m *Machine) startReplicas() {
	m.EndDowntime()
	m.replicas.reopener.scheduleRound()
	if m.clustered() {
		m.replicas.start()
	}
}

// ServeMigration is Serve for a startup that only raises the feature level. It changes no partition's files, and
// needs no disk space.
func (m *Machine) ServeMigration() error {
	if err := m.Store.StartPartial(); err != nil {
		return err
	}
	m.startReplicas()
	return nil
}

// ServeWithoutPartitions is Serve for a startup without usable metadata. It leaves every partition
// as it is.
func (m *Machine) ServeWithoutPartitions() error {
	m.Store.MarkUnopenedFailed()
	return m.Serve(func(core.PartitionID) bool { return false })
}

// Stop rejects new work and fails waiting requests. The store then writes and fsyncs its data. The
// loop keeps running turns until Stopped returns true.
func (m *Machine) Stop() {
	if m.Stopping {
		return
	}
	m.Stopping = true
	for _, p := range sortedByID(m.partitions) {
		p.stop(port.ErrShuttingDown)
	}
	if m.metadata != nil {
		m.metadata.Stop()
	}
	if m.clustered() {
		m.replicas.tickWatched() // rejects the requests that wait for a leader
	}
	m.Store.Stop()
}

// Stopped reports whether all data is on disk and all responses have been sent.
func (m *Machine) Stopped() bool {
	if !m.Stopping || !m.Store.Stopped() {
		return false
	}
	if m.clustered() {
		m.replicas.failUncommitted()
	}
	return !m.HasPendingResponses() && !m.reads.Fetching() && m.checks.atWorkers == 0
}
