package metadata

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/cluster/health"
	"github.com/pulsemq/pulsemq/cluster/replica"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/port"
)

// This file opens and replays the metadata log. Service is the log's segment.Owner.

// Open recovers the metadata partition's log on the shard that owns it. It blocks on file I/O, so it
// is for startup only. Afterward, State lists the existing partitions.
func Open(shard *port.Shard, store *segment.Store, host Host) (*Service, error) {
	s := &Service{shard: shard, store: store, host: host}
	s.remote = remoteControl{service: s, shard: shard}
	s.resetState()
	clustered := shard.Options.Cluster != nil
	mayRecover := clustered && shard.Options.Cluster.MayRecover
	id := segment.LogIdentity{Partition: core.MetadataPartition}
	requests := []segment.LogRequest{{Identity: id, Options: logOptions, Owner: s}}
	store.OpenLogs(requests)
	log, err := requests[0].Log, requests[0].Err
	if err == nil {
		err = cmp.Or(s.replayed.checkCorruption(log), s.replayErr)
	} else if mayRecover && isUnopenable(requests[0].Unopened()) {
		shard.Ports.Log.Error("cannot open the metadata log", "error", err)
		s.resetState()
		log, err = store.OpenLogWithoutFiles(id, logOptions, s)
		err = cmp.Or(err, errCorrupt)
	}
	switch {
	case errors.Is(err, errCorrupt) && mayRecover:
		s.replica = replica.New(store, log)
		s.resetState() // discard what was read of the corrupt log
		s.replayed.beginRecovery()
	case err != nil:
		return nil, fmt.Errorf("cannot recover the metadata: %w", err)
	default:
		s.replica = replica.New(store, log)
		if err := s.replayed.open(); err != nil {
			return nil, err
		}
		if err := s.state.Readable(); err != nil {
			return nil, err
		}
		s.beginMigration()
	}
	s.decider = localLog{s, new(localGuard)}
	if clustered {
		s.decider = s.replayed
	}
	s.replayed, s.opened = nil, true
	s.remote.publish()
	return s, nil
}

// isUnopenable reports whether a log's files are corrupt or incomplete. Read errors don't count,
// because the next startup may find the files intact.
func isUnopenable(log *segment.UnopenedLog) bool {
	if log.Temporary() {
		return false
	}
	err := log.Err
	return errors.Is(err, format.ErrFileHeader) || errors.Is(err, format.ErrFileForeign) ||
		errors.Is(err, segment.ErrStateMissing)
}

// resetState discards everything that has been replayed so far.
func (s *Service) resetState() {
	s.state = cluster.NewMetadata(s.shard.Options.Metadata)
	s.replayed = &raftNode{service: s, shard: s.shard}
	s.replayed.monitor = health.NewMonitor(s.shard.Options.Rules.Node)
}

// errCorrupt means that part of the metadata log is lost.
var errCorrupt = errors.New("the metadata log is damaged")

// checkCorruption rejects a metadata log with a hole. Partition IDs depend on the order of commands, so
// with one missing, later topics would get the IDs and records of other topics.
func (rn *raftNode) checkCorruption(log *segment.Log) error {
	advice := "restore the data directory from a backup"
	if rn.shard.Options.Cluster != nil {
		advice = "replace the node (pulsectl cluster replace); a node can fetch the metadata from its peers only if cluster.seeds lists another node and the data is from release 0.3 or later"
	}
	for _, d := range log.CorruptRanges() {
		if rn.recoveredAt == 0 || d.Next > rn.recoveredAt {
			return fmt.Errorf("%w at offsets [%d, %d), so the broker cannot tell which data belongs to which topic: %s: %w",
				errCorrupt, d.Start, d.Next, advice, d.Cause)
		}
	}
	if rn.stateLost {
		return fmt.Errorf("%w: %s", errCorrupt, advice)
	}
	return nil
}

// logOptions keep the log short. Each segment starts with a snapshot, so old segments can
// be deleted.
var logOptions = segment.LogOptions{
	Durability:     core.DurabilitySync,
	RetentionNanos: -1,
	RetentionBytes: 64 << 20,
	SegmentBytes:   16 << 20,
	SegmentNanos:   int64(30 * 24 * time.Hour),
}

// Advanced does nothing, because Run checks the log in every turn.
func (s *Service) Advanced(*segment.Log) {}

// RolledBack is called when a write has failed and the log has been truncated to next.
func (s *Service) RolledBack(_ *segment.Log, next core.Offset, err error) {
	s.decider.rolledBack(next, err)
}

// Snapshot appends the state as of the log's end, including commands that are not applied yet.
func (s *Service) Snapshot(b []byte) []byte {
	switch {
	case s.opened:
		return s.decider.appendState(b)
	case s.replayed.startCount > 0 || s.replayed.stateLost: // the log is a cluster node's
		return s.replayed.appendState(b)
	}
	return localLog{service: s}.appendState(b)
}

// Restore begins a recovery.
func (s *Service) Restore(state []byte) error {
	if s.opened {
		return nil
	}
	s.resetState()
	if len(state) == 0 {
		return nil
	}
	if isRaftState(state) {
		return s.replayed.restoreState(state)
	}
	return s.state.Restore(state)
}

// Excerpt appends the part of a frame that Replay needs, which is the whole payload.
func (s *Service) Excerpt(b []byte, _ *format.FrameHeader, payload []byte) []byte {
	return append(b, payload...)
}

// Replay applies the commands in a log entry. If a command cannot be applied, Open later returns
// the first such error. The error is dropped if the log continues with a full state that was
// fetched from the other nodes.
func (s *Service) Replay(h *format.FrameHeader, payload []byte) {
	if s.opened || h.Kind != format.FrameData {
		return
	}
	for len(payload) > 0 {
		batch, rest, err := proto.NextBatch(payload)
		core.Assert(err == nil, "a log replay must return whole batches")
		if err := s.replayBatch(batch); s.replayErr == nil {
			s.replayErr = err
		}
		payload = rest
	}
}

func (s *Service) replayBatch(batch proto.Batch) error {
	it := &s.shard.Records
	for _ = it.Reset(batch, core.BatchBytesMax); it.Next(); {
		value := it.Record().Value
		if isRaftRecord(value) && value[1] == recordRecovered {
			s.resetState()
			s.replayed.recoveredAt, s.replayErr = core.Offset(it.Record().Offset), nil
		}
		if s.replayErr != nil {
			continue
		}
		if isRaftRecord(value) {
			if err := s.replayed.replay(value); err != nil {
				return fmt.Errorf("metadata log, offset %d: %w", it.Record().Offset, err)
			}
			continue
		}
		command, err := cluster.ParseCommand(value)
		if err != nil {
			return fmt.Errorf("metadata log, offset %d: %w", it.Record().Offset, err)
		}
		_, _ = s.state.Apply(command) // a command rejected now was also rejected originally
	}
	if err := it.Err(); err != nil {
		return fmt.Errorf("metadata log, batch at offset %d: %w", batch.BaseOffset(), err)
	}
	return nil
}
