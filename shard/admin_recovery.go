package shard

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/cluster/replica"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/port"
)

// This file implements the metadata log's owner: recovery and state snapshots.

// OpenMetadata recovers the metadata partition's log on the shard that owns it. It blocks on file
// I/O, so it is for startup only. Afterward, Metadata lists the existing partitions.
func (m *Machine) OpenMetadata() error {
	a := &admin{machine: m, metadata: cluster.NewMetadata(m.Options.Metadata)}
	a.member = &member{admin: a}
	log, err := m.Store.OpenLog(segment.LogIdentity{Partition: core.MetadataPartition},
		metadataLogOptions, a)
	if err == nil {
		err = cmp.Or(a.member.checkDamage(log), a.replayErr)
	}
	if errors.Is(err, errMetadataCorrupt) && m.Options.Cluster != nil && m.Options.Cluster.MayRecover {
		a.replica, m.admin = replica.New(m.Store, log), a
		a.beginRecovery()
		return nil
	}
	if err != nil {
		return fmt.Errorf("cannot recover the metadata: %w", err)
	}
	a.replica, m.admin = replica.New(m.Store, log), a
	if err := a.member.open(); err != nil {
		return err
	}
	if err := a.metadata.Readable(); err != nil {
		return err
	}
	if m.Options.Cluster == nil {
		a.member = nil
	}
	a.serving = true
	return nil
}

// errMetadataCorrupt means that part of the metadata log is lost.
var errMetadataCorrupt = errors.New("the metadata log is damaged")

// checkDamage rejects a metadata log with a hole. Partition IDs depend on the order of commands, so
// with one missing, later topics would get the IDs and records of other topics.
func (m *member) checkDamage(log *segment.Log) error {
	advice := "restore the data directory from a backup"
	if m.admin.machine.Options.Cluster != nil {
		advice = "replace the node (pulsectl cluster replace); a node can fetch the metadata from its peers only if cluster.seeds is set and the cluster is at feature level 5"
	}
	for _, d := range log.Damaged() {
		if m.recoveredAt == 0 || d.Next > m.recoveredAt {
			return fmt.Errorf("%w at offsets [%d, %d), so the broker cannot tell which data belongs to which topic: %s: %w",
				errMetadataCorrupt, d.Start, d.Next, advice, d.Cause)
		}
	}
	if m.lacksState {
		return fmt.Errorf("%w: %s", errMetadataCorrupt, advice)
	}
	return nil
}

// metadataLogOptions keep the log short. Each segment starts with a snapshot, so old segments can
// be deleted.
var metadataLogOptions = segment.LogOptions{
	Durability:     core.DurabilitySync,
	RetentionNanos: -1,
	RetentionBytes: 64 << 20,
	SegmentBytes:   16 << 20,
	SegmentNanos:   int64(30 * 24 * time.Hour),
}

// Boot registers this node and its data directory, then publishes the first view. Ready reports
// when that is done. Call it once, after all partitions are open and the store has started.
func (m *Machine) Boot() error {
	a := m.admin
	if a == nil {
		return nil
	}
	if refused := a.bootLevel(); refused != nil {
		return fmt.Errorf("cannot finalize the feature level of a new data directory: %w", refused)
	}
	if a.member != nil {
		a.member.boot()
		return nil
	}
	command, err := a.metadata.PlanRegister(m.Options.Rules.Node, m.Options.Incarnation)
	if err != nil {
		return fmt.Errorf("cannot register this node: %w", err)
	}
	if command == nil {
		a.publish()
		return nil
	}
	if refused := a.submit(&change{admin: a, command: command}); refused != nil {
		return fmt.Errorf("cannot register this node: %w", refused)
	}
	return nil
}

// Advanced does nothing, because run checks the log in every turn.
func (a *admin) Advanced(*segment.Log) {}

// RolledBack fails the commands that were not durable. The state needs no
// rebuilding: it never held them.
func (a *admin) RolledBack(_ *segment.Log, next core.Offset, err error) {
	if a.member != nil { // promised data is lost; the next startup recovers what is left
		a.machine.fatal = fmt.Errorf("cannot write the metadata: %w", err)
		return
	}
	for n := a.queued.Len(); n > 0; n-- {
		c := a.queued.Pop()
		if c.next <= next {
			a.queued.Push(c)
			continue
		}
		c.fail(port.StorageError(err))
	}
}

// Snapshot appends the state as of the log's end, including commands that are not applied yet.
func (a *admin) Snapshot(b []byte) []byte {
	if a.member != nil && (a.serving || a.member.start > 0 || a.member.lacksState) {
		return a.member.appendState(b)
	}
	at := a.metadata.Clone()
	for i := range a.queued.Len() {
		_, _ = at.Apply((*a.queued.At(i)).command)
	}
	return at.AppendSnapshot(b)
}

// Restore begins a recovery.
func (a *admin) Restore(state []byte) error {
	if a.serving {
		return nil
	}
	a.metadata = cluster.NewMetadata(a.machine.Options.Metadata)
	a.member = &member{admin: a}
	if len(state) == 0 {
		return nil
	}
	if isMemberState(state) {
		return a.member.restoreState(state)
	}
	return a.metadata.Restore(state)
}

// Excerpt appends the part of a frame that Replay needs, which is the whole payload.
func (a *admin) Excerpt(b []byte, _ *format.FrameHeader, payload []byte) []byte {
	return append(b, payload...)
}

// Replay applies the commands of a frame. OpenMetadata reports the first one that cannot be applied,
// unless a state that was fetched from the other nodes follows it.
func (a *admin) Replay(h *format.FrameHeader, payload []byte) {
	if a.serving || h.Kind != format.FrameData {
		return
	}
	for len(payload) > 0 {
		batch, rest, err := proto.NextBatch(payload)
		core.Assert(err == nil, "a log replay must return whole batches")
		if err := a.replayBatch(batch); a.replayErr == nil {
			a.replayErr = err
		}
		payload = rest
	}
}

func (a *admin) replayBatch(batch proto.Batch) error {
	it := &a.machine.Records
	for _ = it.Reset(batch, core.BatchBytesMax); it.Next(); {
		value := it.Record().Value
		if isMemberRecord(value) && value[1] == recordRecovered {
			a.metadata, a.member = cluster.NewMetadata(a.machine.Options.Metadata), &member{admin: a}
			a.member.recoveredAt, a.replayErr = core.Offset(it.Record().Offset), nil
		}
		if a.replayErr != nil {
			continue
		}
		if isMemberRecord(value) {
			if err := a.member.replay(value); err != nil {
				return fmt.Errorf("metadata log, offset %d: %w", it.Record().Offset, err)
			}
			continue
		}
		command, err := cluster.ParseCommand(value)
		if err != nil {
			return fmt.Errorf("metadata log, offset %d: %w", it.Record().Offset, err)
		}
		_, _ = a.metadata.Apply(command) // a command rejected now was also rejected originally
	}
	if err := it.Err(); err != nil {
		return fmt.Errorf("metadata log, batch at offset %d: %w", batch.BaseOffset(), err)
	}
	return nil
}
