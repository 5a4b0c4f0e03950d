package segment

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/replay"
)

// Quarantine saves the journal frames of unknown partitions to separate files before recycling can
// drop them, and logs an error for each. Partitions with a recorded deletion count as known.
// HoldFailedLogs handles known partitions that could not be opened. Quarantine blocks and is called
// after the last OpenLog.
func (s *Store) Quarantine(known func(core.PartitionID) bool) error {
	core.Assert(!s.started, "data must be quarantined before the store starts")
	var ids []core.PartitionID
	for id, p := range s.replay.Partitions {
		if !p.Opened && !p.OpenFailed && len(p.Frames) > 0 && !known(id) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	source := replay.Source{Location: s.dataDir.Journal(s.shard)}
	defer source.Close()
	for _, id := range ids {
		var b []byte
		for _, f := range s.replay.Partitions[id].Frames {
			if f.Bad {
				continue
			}
			_, raw, err := source.Frame(&f, "")
			if err != nil {
				return err
			}
			b = append(b, raw...)
		}
		if err := s.ports.FS.MakeDir(datadir.QuarantineDir); err != nil {
			return err
		}
		name := datadir.QuarantinePath(id, s.journal.sequence)
		if err := format.WriteFile(s.ports.FS, name, b, true); err != nil {
			return err
		}
		if err := format.SyncDirs(s.ports.FS, datadir.QuarantineDir, "."); err != nil {
			return err
		}
		s.stats.Quarantined++
		s.log.Error("quarantined the data of a partition that is not in the metadata",
			"partition", uint64(id), "file", name, "bytes", len(b))
	}
	return nil
}
