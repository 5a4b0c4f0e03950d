package shard

import (
	"cmp"
	"fmt"

	"github.com/pulsemq/pulsemq/cluster/replica"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/port"
)

// A shard from its recovery to its stop.

// New makes a machine without partitions. The store may not be started yet.
func New(ports port.Ports, options port.Options) *Machine {
	m := &Machine{partitions: make(map[core.PartitionID]*partition)}
	m.Shard.Init(ports, options)
	m.subscriptions.Shard, m.groups.Shard, m.queues.Shard = &m.Shard, &m.Shard, &m.Shard
	m.counts.init()
	if options.Cluster != nil {
		m.replicas = newReplicas(m)
	}
	return m
}

// Open recovers partitions together, and calls failed for each that cannot serve:
// it answers PARTITION_UNAVAILABLE, and the others are not concerned. It blocks.
func (m *Machine) Open(places []Place, failed func(error)) {
	partitions, logs := make([]*partition, len(places)), make([]segment.LogRequest, len(places))
	for i, at := range places {
		if m.replicas != nil {
			r := m.replicas.add(at)
			r.appointment = at.appointment()
			partitions[i], logs[i] = r.applied, segment.LogRequest{Identity: at.identity(),
				Options: r.logOptions(), Owner: r}
			continue
		}
		p := m.newPartition(at.Topic.Partitions[at.Number].ID, at.Topic, at.Number)
		partitions[i], logs[i] = p, segment.LogRequest{Identity: p.identity(),
			Options: logOptions(at.Topic.Config), Owner: p}
	}
	m.Store.OpenLogs(logs)
	for i, p := range partitions {
		if err := cmp.Or(logs[i].Err, p.replayErr); err != nil {
			p.Unavailable = err
			failed(fmt.Errorf("cannot open partition %d of topic %s (id %d): %w", p.Number,
				p.Topic.Name,
				p.ID, err))
			continue
		}
		if log := logs[i].Log; m.replicas != nil {
			m.replicas.byID[p.ID].begin(log)
		} else {
			p.begin(log, replica.New(m.Store, log))
		}
	}
}

// Serve ends the start-up phase: every partition of this shard is open. What the
// journal holds of those that could not be opened is set aside first, and frames of
// partitions that known does not know are put into quarantine. It blocks.
func (m *Machine) Serve(known func(core.PartitionID) bool) error {
	if err := m.Store.Hold(known); err != nil {
		return err
	}
	if err := m.Store.Quarantine(known); err != nil {
		return fmt.Errorf("cannot quarantine data of unknown partitions: %w", err)
	}
	m.Store.Start()
	if m.replicas != nil {
		m.replicas.start()
	}
	return nil
}

// ServeNothing is Serve for a startup without usable metadata. It leaves every partition as it is.
func (m *Machine) ServeNothing() error {
	m.Store.RefuseUnopened()
	return m.Serve(func(core.PartitionID) bool { return false })
}

// Stop refuses new work and ends what waits; then the store writes and syncs
// what it has. The loop goes on with turns until Stopped.
func (m *Machine) Stop() {
	if m.Stopping {
		return
	}
	m.Stopping = true
	for _, p := range sortedByID(m.partitions) {
		p.stop()
	}
	if m.admin != nil {
		m.admin.stop()
	}
	if m.replicas != nil {
		m.replicas.tickWatched() // refuses what waits for a leader
	}
	m.Store.Stop()
}

// Stopped reports whether everything is on disk and every answer is out.
func (m *Machine) Stopped() bool {
	if !m.Stopping || !m.Store.Stopped() {
		return false
	}
	return !m.AnswersWait()
}
