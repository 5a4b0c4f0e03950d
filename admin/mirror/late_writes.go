package mirror

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pulsemq/pulsemq/admin/words"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// Nothing stops a producer from writing to the source after a promotion. The promotion therefore stores
// the partitions' ends, and the mirror compares them with the source's.

// promotedOffsetsMax limits the stored offsets. In a larger topic, partition N is added to the offset
// number N modulo this limit. Any write still raises one of the sums.
const promotedOffsetsMax = 200

// lateRangesMax limits the partitions that a problem lists, so that its text fits in storedBytesMax.
const lateRangesMax = 8

// unknownEnd stands for the end of a partition that was unavailable during the promotion.
const unknownEnd = "?"

// promotedOffsets returns the partitions' ends for keyPromoted.
func promotedOffsets(d *pulsemq.TopicDescription) string {
	var sums [promotedOffsetsMax]int64
	texts := make([]string, min(len(d.Partitions), promotedOffsetsMax))
	for number, p := range d.Partitions {
		i := number % promotedOffsetsMax
		if sums[i] += p.LogEndOffset; p.Err != nil || texts[i] == unknownEnd {
			texts[i] = unknownEnd
		} else {
			texts[i] = strconv.FormatInt(sums[i], 10)
		}
	}
	return strings.Join(texts, ",")
}

// findLateWrites compares the promoted topics with the source. A source that can't be read is no
// problem, because it is usually being shut down.
func (m *Mirror) findLateWrites(ctx context.Context) {
	var keys []partitionKey
	promoted := slices.DeleteFunc(m.sortedTopics(), func(t *topic) bool { return t.state != StatePromoted })
	m.mu.Lock()
	for _, t := range promoted {
		for i, l := range t.leaders {
			if t.stored.promoted != "" && l.broker >= 0 {
				keys = append(keys, partitionKey{t.name, int32(i)})
			}
		}
	}
	m.mu.Unlock()
	ctx, cancel := m.request(ctx)
	defer cancel()
	marks, _ := m.source.offsets(ctx, highWatermark, keys...)
	for _, t := range promoted {
		m.mu.Lock()
		complete, found := t.compareEnds(marks)
		m.mu.Unlock()
		if found != nil && m.isFollowed(ctx, t) {
			complete, found = true, nil
		}
		m.mu.Lock()
		isNew := found != nil && t.lateWrites == nil
		if complete || found != nil {
			t.lateWrites, t.lateWritesChecked = found, true
		}
		m.mu.Unlock()
		if isNew && m.mode == modeRun {
			m.options.Log.Error("the source has messages that a promoted topic lacks", "topic", t.name, "error", found)
		}
	}
}

// isFollowed reports whether the source has become a mirror of a promoted topic, so that it grows with the topic.
func (m *Mirror) isFollowed(ctx context.Context, t *topic) bool {
	m.mu.Lock()
	followed := t.followed
	m.mu.Unlock()
	if followed {
		return true
	}
	source, _ := m.source.settings(ctx, t.name) // after an error, the late writes are reported
	m.mu.Lock()
	defer m.mu.Unlock()
	t.followed = isMirrorOf(source, t.id)
	return t.followed
}

// compareEnds returns an error if the source has grown since the promotion, and reports whether all
// of its watermarks are known. The caller holds Mirror.mu.
func (t *topic) compareEnds(marks map[partitionKey]int64) (complete bool, _ error) {
	if t.stored.promoted == "" {
		return true, nil
	}
	var ends [promotedOffsetsMax]int64
	var unknown [promotedOffsetsMax]bool
	if id := t.stored.sourceID; id == "" || id == t.sourceID.String() { // all of a recreated topic is late
		for i, text := range strings.SplitN(t.stored.promoted, ",", promotedOffsetsMax) {
			ends[i], _ = strconv.ParseInt(text, 10, 64)
			unknown[i] = text == unknownEnd
		}
	}
	var now [promotedOffsetsMax]int64
	complete = true
	for i := range t.leaders {
		mark, known := marks[partitionKey{t.name, int32(i)}]
		now[i%promotedOffsetsMax] += mark
		complete = complete && known
	}
	var ranges []string
	total, uncertain := int64(0), false
	for i, end := range ends {
		switch {
		case now[i] <= end:
		case unknown[i]:
			uncertain = true
		default:
			total += now[i] - end
			ranges = append(ranges, fmt.Sprintf("partition %d (offsets %d to %d)", i, end, now[i]-1))
		}
	}
	if total == 0 && uncertain {
		return complete, fmt.Errorf("the source may have messages that were not copied, because a partition here was unavailable during the promotion; compare the topics, and run pulsectl topic alter %s --unset %s",
			core.Quote(t.name), keyPromoted)
	} else if total == 0 {
		return complete, nil
	}
	where := words.Counted(total, "offset")
	if uncertain || !complete {
		where = "at least " + where
	}
	if more := len(ranges) - lateRangesMax; more > 0 {
		ranges = append(ranges[:lateRangesMax], fmt.Sprintf("and %d more", more))
	}
	if len(t.leaders) <= promotedOffsetsMax { // otherwise the ends are sums
		where += " in " + strings.Join(ranges, ", ")
	}
	return complete, fmt.Errorf("the source has messages that were not copied before the promotion: %s; stop its producers, send those messages again (except delayed messages and cron runs that were copied: cancel those at the source), and run pulsectl topic alter %s --unset %s",
		where, core.Quote(t.name), keyPromoted)
}
