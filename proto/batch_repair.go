package proto

import "encoding/binary"

// Some Kafka clients leave the max timestamp of a batch at -1, and others round it differently
// from the timestamps of its records. Kafka corrects the field, and so does the broker's Kafka
// port, because lookups by time depend on it.

// ValidateRepairableHeader is ValidateHeader for a batch whose timestamps will be repaired. It accepts
// any max timestamp, and a base timestamp of NoTimestamp, which needs AppendRebased.
func ValidateRepairableHeader(b []byte, batchBytes int) error {
	if len(b) < BatchHeaderBytes || Batch(b).MaxTimestamp() >= 0 && Batch(b).BaseTimestamp() >= 0 {
		return ValidateHeader(b, batchBytes)
	}
	header := [BatchHeaderBytes]byte(b)
	binary.BigEndian.PutUint64(header[batchMaxTimestampAt:], 0)
	if Batch(b).BaseTimestamp() == NoTimestamp {
		binary.BigEndian.PutUint64(header[batchBaseTimestampAt:], 0)
	}
	return ValidateHeader(header[:], batchBytes)
}

// RepairRecords is ValidateRecords, except that it corrects the max timestamp of an uncompressed
// batch instead of rejecting it, and accepts NoTimestamp. The checksum must have been valid before.
func (b Batch) RepairRecords() error {
	if b.Codec() != CodecNone {
		return b.ValidateRecords()
	}
	latest, err := b.scanRecords(b.Records(), BatchHeaderBytes, NoTimestamp)
	if err == nil {
		b.SetMaxTimestamp(latest)
	}
	return err
}

// ScanDecompressed is ValidateDecompressed, except that it returns the highest timestamp of the
// records instead of comparing it with the header, and accepts NoTimestamp.
func (b Batch) ScanDecompressed(records []byte) (maxTimestamp int64, err error) {
	return b.scanRecords(records, 0, NoTimestamp)
}

// SetMaxTimestamp sets the max timestamp and updates the checksum without reading the records. The
// checksum must have been valid before.
func (b Batch) SetMaxTimestamp(ms int64) {
	if ms == b.MaxTimestamp() {
		return
	}
	records := b.RecordsCRC()
	binary.BigEndian.PutUint64(b[batchMaxTimestampAt:], uint64(ms))
	b.setCRC(records)
}
