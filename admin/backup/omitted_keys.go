package backup

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
)

// omittedKeys holds the keys of a partition that have both an archived job and a missed tombstone, with the offset
// of the last such tombstone. A requeue would treat the tombstone as a newer value and skip the job. A restore
// therefore omits the tombstone and the key's earlier records, which the source no longer has either (ADR 25).
// Marking the tombstone as replayed would not be enough, because a requeue also skips a key whose last record a
// group has yet to reach.
type omittedKeys map[keyHash]int64

func (j *Job) omittedKeys(t *Topic, number uint32) (omittedKeys, error) {
	file := t.Partitions[number].Tombstones
	if file == nil || t.Archived.Jobs[number] == 0 || !compacts(t.Settings) {
		return nil, nil
	}
	archived, omitted := map[keyHash]bool{}, omittedKeys{}
	err := readRecords(t.Archived.file(j.Dir, t.ID), &t.Archived.File, func(r *proto.Record) error {
		job, err := deadletter.ParseProvenance(r.Headers)
		if job.Partition == number && r.Key != nil {
			archived[hashKey(r.Key)] = true
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	err = readRecords(t.tombstoneFile(j.Dir, number), file, func(r *proto.Record) error {
		if key := hashKey(r.Key); archived[key] {
			omitted[key] = r.Offset
		}
		return nil
	})
	return omitted, err
}

func (o omittedKeys) omits(r *proto.Record) bool {
	last, found := o[hashKey(r.Key)]
	return found && r.Key != nil && r.Offset <= last
}

// filter returns a batch without its omitted records, or nil if no record is left. It calls kept with the
// original offsets of the remaining records, in order.
func (o omittedKeys) filter(b proto.Batch, kept func(base, count int64)) (proto.Batch, error) {
	if len(o) == 0 {
		kept(b.BaseOffset(), int64(b.Count()))
		return b, nil
	}
	var builder proto.BatchBuilder
	var records proto.RecordIterator
	if builder.Reset(b.Codec()); b.HasAttributes() {
		builder.UseAttributes()
	}
	for records.Reset(b, core.DecompressedBytesMax); records.Next(); {
		if r := records.Record(); !o.omits(r) {
			kept(r.Offset, 1)
			if err := builder.Append(r); err != nil {
				return nil, err
			}
		}
	}
	switch err := records.Err(); {
	case err != nil, builder.Count() == 0:
		return nil, err
	case builder.Count() == int(b.Count()):
		return b, nil
	}
	return builder.Build()
}
