package core

import (
	"slices"
	"strconv"
	"strings"
)

// The setting mirror.source.ages has fields that are separated by spaces, as in
//
//	1700007200000 1700000000000:5,0 1700003600000:9,2
//
// The first field is the time of the promotion, or SourceAgesPending. Each other field is a SourceAge. See ADR 25.

const (
	// SourceAgesPending marks ages that have no effect yet, because they can include offsets that are not copied.
	SourceAgesPending = "pending"
	// SourceAgesBytesMax limits the setting.
	SourceAgesBytesMax = 16 << 10

	millisBits = 43 // a larger Unix time would overflow in nanoseconds
)

// SourceAge says that a mirror's source had stored each partition's messages below an offset by some time.
// Retention counts their age from then, instead of from when they were copied.
type SourceAge struct {
	Millis  int64   // Unix time
	Offsets []int64 // by partition
}

// FormatSourceAges returns the pending setting for ages in ascending order. It leaves out ages until the text fits
// in bytesMax, which only delays deletions.
func FormatSourceAges(ages []SourceAge, bytesMax int) string {
	const promotionBytes = 8 // the promotion's time is longer than SourceAgesPending
	ages = slices.CompactFunc(slices.Clone(ages), func(a, b SourceAge) bool { return slices.Equal(a.Offsets, b.Offsets) })
	for stride := 1; stride <= len(ages); stride++ {
		text := []byte(SourceAgesPending)
		for i := stride - 1; i < len(ages); i += stride {
			text = ages[i].appendTo(text)
		}
		if len(text)+promotionBytes <= min(bytesMax, SourceAgesBytesMax) {
			return string(text)
		}
	}
	return SourceAgesPending
}

func (a SourceAge) appendTo(text []byte) []byte {
	text = strconv.AppendInt(append(text, ' '), a.Millis, 10)
	separator := byte(':')
	for _, offset := range a.Offsets {
		text, separator = strconv.AppendInt(append(text, separator), offset, 10), ','
	}
	return text
}

// PromoteSourceAges puts a pending setting into effect at a Unix time. It lowers the offsets to the partitions'
// ends, because new messages get the offsets after them. It returns "" if there are no pending ages.
func PromoteSourceAges(pending string, millis int64, ends []int64) string {
	entries, has := strings.CutPrefix(pending, SourceAgesPending+" ")
	if !has {
		return ""
	}
	text := strconv.AppendInt(nil, millis, 10)
	for entry := range strings.FieldsSeq(entries) {
		at, list, valid := cutMillis(entry, ":")
		if !valid {
			continue
		}
		age, fields := SourceAge{Millis: at}, strings.Split(list, ",")
		for i := range min(len(fields), len(ends)) {
			age.Offsets = append(age.Offsets, min(offsetOrZero(fields[i]), max(ends[i], 0)))
		}
		text = age.appendTo(text)
	}
	return string(text)
}

// StoredBy returns the offset below which the source had stored a partition's messages at the latest time that is
// old enough. firstAppended is when the log's oldest entry was appended. A log that begins after the promotion has
// no copies, although it can have their offsets if it was lost. All times are Unix nanoseconds.
func (s *MirrorState) StoredBy(partition PartitionNumber, firstAppended int64, oldEnough func(at int64) bool) (end Offset) {
	promoted, entries, valid := cutMillis(s.SourceAges, " ")
	if !valid || firstAppended/1e6 > promoted {
		return 0
	}
	for entry := range strings.SplitSeq(entries, " ") {
		at, list, valid := cutMillis(entry, ":")
		if !valid || !oldEnough(at*1e6) {
			break
		}
		for range partition {
			_, list, _ = strings.Cut(list, ",")
		}
		list, _, _ = strings.Cut(list, ",")
		end = max(end, Offset(offsetOrZero(list)))
	}
	return end
}

func cutMillis(text, separator string) (millis int64, rest string, valid bool) {
	text, rest, found := strings.Cut(text, separator)
	if !found || text == SourceAgesPending {
		return 0, "", false
	}
	n, err := strconv.ParseUint(text, 10, millisBits)
	return int64(n), rest, err == nil
}

func offsetOrZero(text string) int64 {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return n
	}
	return 0
}
