package proto

// ValidateHeader checks the header of a produced batch. b contains at least the first
// BatchHeaderBytes of the batch, and batchBytes is its total size. It can therefore reject a batch
// before the records arrive. The error is a *BatchError.
func ValidateHeader(b []byte, batchBytes int) error {
	if err := validateHeader(b, batchBytes, attributeHasAttributes); err != nil {
		return err
	}
	h := Batch(b)
	switch {
	case h.attributes()&attributeAppendTime != 0:
		return batchErrorf(CodeInvalidTimestamp, batchAttributesAt,
			"only the broker may set the timestamp type bit")
	case h.attributes()&attributeHasAttributes != 0 &&
		(h.Codec() != CodecNone || h.ProducerID() > AttributesProducerIDMax):
		return batchErrorf(CodeCorruptBatch, batchAttributesAt,
			"a batch with message attributes must be uncompressed, and its producer ID must be one that a broker issued")
	case h.LastOffsetDelta() != h.Count()-1:
		return batchErrorf(CodeCorruptBatch, batchLastOffsetDeltaAt,
			"the last offset delta is %d and the record count is %d; the count must be at least 1, and the delta must be the count minus 1",
			h.LastOffsetDelta(), h.Count())
	}
	return nil
}

// ValidateStoredHeader checks the header of a batch that a broker stored or sent. Unlike
// ValidateHeader, it allows append timestamps, offset gaps and empty batches.
func ValidateStoredHeader(b []byte, batchBytes int) error {
	return validateHeader(b, batchBytes, 0)
}

// validateHeader checks a header, accepting the attribute bits in allowed as well as the usual
// ones.
func validateHeader(b []byte, batchBytes int, allowed uint16) error {
	if len(b) < BatchHeaderBytes || batchBytes < BatchHeaderBytes {
		return batchErrorf(CodeCorruptBatch, 0, "the batch is %d bytes long; the minimum is %d",
			min(len(b), batchBytes), BatchHeaderBytes)
	}
	h := Batch(b)
	// Check the magic first, because other versions have a different layout.
	if magic := int8(b[batchMagicAt]); magic != batchMagic {
		return batchErrorf(CodeCorruptBatch, batchMagicAt,
			"magic %d is not supported; it must be 2", magic)
	}
	if n, _ := BatchBytes(b); n != int64(batchBytes) {
		return batchErrorf(CodeCorruptBatch, batchLengthAt,
			"the length field implies %d bytes, but the batch has %d", n, batchBytes)
	}
	attributes := h.attributes() &^ allowed
	if attributes&(attributeTransactional|attributeControl|attributeUnknownMask) != 0 {
		return batchErrorf(CodeCorruptBatch, batchAttributesAt,
			"attributes %#04x: only the codec and timestamp type bits are supported", attributes)
	}
	if codec := h.Codec(); !codec.Valid() {
		return batchErrorf(CodeUnsupportedCompression, batchAttributesAt,
			"codec %d is not supported; use 0 (none), 1 (gzip), 2 (snappy), 3 (lz4) or 4 (zstd)",
			codec)
	}
	count, last := h.Count(), h.LastOffsetDelta()
	if count < 0 || last < 0 || count-1 > last {
		return batchErrorf(CodeCorruptBatch, batchCountAt,
			"the batch cannot have %d records with a last offset delta of %d", count, last)
	}
	if h.Codec() == CodecNone && int(count) > (batchBytes-BatchHeaderBytes)/recordBytesMin {
		return batchErrorf(CodeCorruptBatch, batchCountAt, "%d records do not fit in %d bytes",
			count, batchBytes-BatchHeaderBytes)
	}
	if base, top := h.BaseTimestamp(), h.MaxTimestamp(); base < 0 || top < 0 {
		return batchErrorf(CodeInvalidTimestamp, batchBaseTimestampAt,
			"base timestamp %d and max timestamp %d must not be negative", base, top)
	}
	id, epoch, sequence := h.ProducerID(), h.ProducerEpoch(), h.BaseSequence()
	// Without a producer ID, epoch and sequence are ignored. Several clients leave them at 0.
	if id != ProducerIDNone && (id < 0 || epoch < 0 || sequence < 0) {
		return batchErrorf(CodeCorruptBatch, batchProducerIDAt,
			"the producer ID (%d), epoch (%d) and sequence (%d) must not be negative, unless the ID is -1 (no producer ID)",
			id, epoch,
			sequence)
	}
	return nil
}

// ValidateCRC verifies the checksum by reading the whole batch.
func (b Batch) ValidateCRC() error {
	return b.matchCRC(CRC(b[batchAttributesAt:]))
}

// ValidateCRCParts verifies the checksum, given the checksum of the records. The broker computes
// that while copying them.
func (b Batch) ValidateCRCParts(recordsCRC uint32) error {
	return b.matchCRC(CRCCombine(CRC(b.coveredHeader()), recordsCRC, len(b)-BatchHeaderBytes))
}

func (b Batch) matchCRC(crc uint32) error {
	if stored := b.StoredCRC(); crc != stored {
		return batchErrorf(CodeCorruptBatch, batchCRCAt,
			"checksum mismatch: stored %#08x, computed %#08x", stored, crc)
	}
	return nil
}

// ValidateRecords checks the uncompressed records of a produced batch against its header. Lengths
// must end at the last byte, offset deltas must count from 0, and the max timestamp must be the
// highest record timestamp. It does not allocate. For compressed records, it checks only the zstd
// window size (see ValidateDecompressed). The error is a *BatchError.
func (b Batch) ValidateRecords() error {
	switch b.Codec() {
	case CodecNone:
		return b.validateRecords(b.Records(), BatchHeaderBytes)
	case CodecZstd:
		if window := zstdWindowBytes(b.Records()); window > zstdWindowBytesMax {
			return batchErrorf(CodeUnsupportedCompression, BatchHeaderBytes,
				"the zstd window is %d bytes, but the limit is %d; use a window log of 27 or less",
				window, zstdWindowBytesMax)
		}
	}
	return nil
}

// ValidateDecompressed applies the checks of ValidateRecords to the batch's decompressed records.
func (b Batch) ValidateDecompressed(records []byte) error {
	return b.validateRecords(records, 0)
}

// validateRecords checks the records, and that the header has their highest timestamp.
func (b Batch) validateRecords(records []byte, at int) error {
	latest, err := b.scanRecords(records, at, 0)
	if err == nil && b.TimestampType() == TimestampCreate && latest != b.MaxTimestamp() {
		return batchErrorf(CodeInvalidTimestamp, batchMaxTimestampAt,
			"the max timestamp is %d, but the highest record timestamp is %d", b.MaxTimestamp(),
			latest)
	}
	return err
}

// scanRecords checks the records and returns their highest timestamp, or 0 if none has a timestamp.
// at is added to the byte offsets in errors. timestampMin is 0 or NoTimestamp.
func (b Batch) scanRecords(records []byte, at int, timestampMin int64) (int64, error) {
	c := recordCursor{b: records}
	base, latest := b.BaseTimestamp(), int64(0)
	count := int(b.Count())
	var r rawRecord
	for i := range count {
		problem := c.next(&r)
		if problem == problemNone && int(r.offsetDelta) != i {
			problem = problemOffsetDelta
		}
		if problem != problemNone {
			return 0, &BatchError{Code: CodeCorruptBatch, Record: i, Offset: at + c.off,
				Problem: problem.String()}
		}
		timestamp := base + r.timestampDelta
		if timestamp < timestampMin { // also when the sum overflows
			return 0, &BatchError{Code: CodeInvalidTimestamp, Record: i, Offset: at + c.off,
				Problem: "the timestamp must not be negative"}
		}
		latest = max(latest, timestamp)
	}
	if c.off != len(records) {
		return 0, batchErrorf(CodeCorruptBatch, at+c.off, "%d unexpected bytes after the last record",
			len(records)-c.off)
	}
	return latest, nil
}
