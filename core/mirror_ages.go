package core

import (
	"slices"
	"strconv"
	"strings"
)

// SourceAgesPending is the value of mirror.source.ages that asks the promotion to store the ages.
const SourceAgesPending = "pending"

// SourceAge says that a mirror's source had stored each partition's messages below an offset by some time.
// Retention counts their age from then, instead of from when they were copied.
type SourceAge struct {
	Millis  int64   // Unix time
	Offsets []int64 // by partition
}

// FormatSourceAges returns the value of mirror.source.ages for ages in ascending order, such as
// "1700000000000:5,0 1700003600000:9,2". It leaves out ages until the text fits, which only delays deletions.
func FormatSourceAges(ages []SourceAge) string {
	ages = slices.CompactFunc(slices.Clone(ages), func(a, b SourceAge) bool { return slices.Equal(a.Offsets, b.Offsets) })
	for stride := 1; stride <= len(ages); stride++ {
		var entries []string
		for i := stride - 1; i < len(ages); i += stride {
			var offsets []string
			for _, offset := range ages[i].Offsets {
				offsets = append(offsets, strconv.FormatInt(offset, 10))
			}
			entries = append(entries, strconv.FormatInt(ages[i].Millis, 10)+":"+strings.Join(offsets, ","))
		}
		if text := strings.Join(entries, " "); len(text) <= mirrorTextBytesMax {
			return text
		}
	}
	return ""
}

// StoredBy returns the offset below which the source had stored a partition's messages at the latest time that
// is old enough. It ignores invalid entries.
func (s *MirrorState) StoredBy(partition PartitionNumber, oldEnough func(unixNanos int64) bool) (end Offset) {
	for entry := range strings.FieldsSeq(s.SourceAges) {
		at, list, _ := strings.Cut(entry, ":")
		if millis, err := strconv.ParseUint(at, 10, 43); err != nil || !oldEnough(int64(millis)*1e6) {
			continue
		}
		for range partition {
			_, list, _ = strings.Cut(list, ",")
		}
		list, _, _ = strings.Cut(list, ",")
		if offset, err := strconv.ParseInt(list, 10, 64); err == nil {
			end = max(end, Offset(offset))
		}
	}
	return end
}
