package mirror

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// A mirror deletes messages when its source does. After the promotion, retention would count from when they were
// copied. So a mirror that copies a backlog asks the source how old the messages are, and stores that with the
// topic. A promotion puts those ages into effect, and doesn't need the source for it.

const (
	keyAges = proto.TopicConfigMirrorSourceAges
	// ageSteps is the number of steps in which the copied messages expire.
	ageSteps = 32
	// agesBytesMax is how much of the destination's metadata the ages of all topics may use.
	agesBytesMax = 2 << 20
)

// ageStep returns the time between two of a topic's ages, or 0 if it needs none.
func ageStep(d *pulsemq.TopicDescription) time.Duration {
	retention, own := setting(d, "retention.ms").Value, ownSettings(d)
	if slices.Contains(own, "retention.ms") || slices.Contains(own, keyPolicy) { // the source may never delete the messages
		return 0
	}
	if !strings.HasPrefix(setting(d, keyAges).Value, core.SourceAgesPending) || retention == "unlimited" ||
		setting(d, keyPolicy).Value == core.CleanupCompact.String() || setting(d, keyKeepHistory).Value == "true" {
		return 0
	}
	return time.Duration(limitOf("retention.ms", retention)) / ageSteps
}

// followAges runs alongside the rounds, because lookups by time can be slow.
func (m *Mirror) followAges(ctx context.Context) {
	for ; ctx.Err() == nil; core.Sleep(ctx, m.options.Interval) {
		m.storeAges(ctx)
	}
}

// storeAges updates the ages that are missing or outdated. If that fails, the messages only stay longer.
func (m *Mirror) storeAges(ctx context.Context) {
	topics := m.sortedTopics()
	bytesMax := agesBytesMax / max(len(topics), 1)
	m.mu.Lock()
	topics = slices.DeleteFunc(topics, func(t *topic) bool {
		due := t.copiedLate || !t.stored.hasAges && t.agesAfter.IsZero()
		return !due || len(t.partitions) == 0 || t.stored.ageStep == 0 || time.Now().Before(t.agesAfter)
	})
	for _, t := range topics {
		t.copiedLate = false
	}
	m.mu.Unlock()
	eachInParallel(parallelMax, topics, func(t *topic) {
		err := m.storeAgesOf(ctx, t, bytesMax)
		if err != nil && ctx.Err() == nil {
			m.warn("cannot store the ages of a topic's messages, so retention.ms may count from when they were copied", err, "topic", t.name)
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		pause := checkRounds * m.options.Interval
		if err == nil {
			pause = max(pause, t.stored.ageStep)
		}
		t.agesAfter, t.copiedLate = time.Now().Add(pause), t.copiedLate || err != nil && !lasting(err)
	})
}

func (m *Mirror) storeAgesOf(ctx context.Context, t *topic, bytesMax int) error {
	request, cancel := m.request(ctx)
	settings, err := m.source.settings(request, t.name)
	if cancel(); err != nil {
		return err
	}
	base, known := retentionBase(settings)
	if !known {
		return m.dropAges(ctx, t, "the source is neither Apache Kafka nor PulseMQ, and may keep messages that have old timestamps")
	}
	ages, err := m.readAges(ctx, t, base)
	if err == nil {
		_, err = m.confirmMirror(ctx, t)
	}
	if err != nil {
		return err
	}
	text := core.FormatSourceAges(ages, bytesMax)
	if text == core.SourceAgesPending {
		m.options.Log.Warn("a topic has too many partitions to store its messages' ages, so retention.ms will count from when they were copied",
			"topic", t.name)
	}
	t.storingAges.Lock()
	defer t.storingAges.Unlock()
	if t.agesDropped {
		return nil
	}
	return m.store(ctx, t.name, map[string]string{keyAges: text})
}

// retentionBase returns what a lookup by time must add to match the retention of a source topic with these settings.
// Kafka's retention goes by the messages' timestamps, and PulseMQ's by when it stored them. Other brokers may do either.
func retentionBase(settings map[string]string) (base int64, known bool) {
	if _, isPulseMQ := settings[keyDeadLetter]; isPulseMQ {
		return proto.KafkaAppendTimeBase, true
	}
	_, isKafka := settings["file.delete.delay.ms"] // only Kafka's own storage engine lists it
	return 0, isKafka
}

// dropAgesBefore must succeed before batches are copied. Kafka expires messages without a timestamp by when it stored
// them, but a lookup by time would give them the age of an earlier message.
func (m *Mirror) dropAgesBefore(ctx context.Context, t *topic, batches []proto.Batch) error {
	undated := func(b proto.Batch) bool { return b.Count() > 0 && b.MaxTimestamp() <= 0 } // storableBatch turns -1 into 0
	if m.source.isPulseMQ.Load() || !slices.ContainsFunc(batches, undated) {
		return nil
	}
	return m.dropAges(ctx, t, "some messages have no timestamp")
}

// dropAges permanently removes a topic's ages, because they could delete messages before the source would.
func (m *Mirror) dropAges(ctx context.Context, t *topic, why string) error {
	t.storingAges.Lock()
	defer t.storingAges.Unlock()
	m.mu.Lock()
	pending := t.stored.agesPending
	m.mu.Unlock()
	if t.agesDropped || !pending {
		return nil
	}
	if err := m.store(ctx, t.name, map[string]string{keyAges: ""}); err != nil {
		return fmt.Errorf("cannot remove %s at the destination: %w", keyAges, err)
	}
	t.agesDropped = true
	m.options.Log.Warn("a topic's retention.ms will count from when its messages were copied", "topic", t.name, "why", why)
	return nil
}

// readAges asks the source for a topic's offsets at ageSteps times. It adds base to each time.
func (m *Mirror) readAges(ctx context.Context, t *topic, base int64) (ages []core.SourceAge, err error) {
	var keys []partitionKey
	m.mu.Lock()
	for _, p := range t.partitions {
		keys = append(keys, p.key)
	}
	step := t.stored.ageStep
	m.mu.Unlock()
	lookUp := func(b bound) (found map[partitionKey]int64) {
		if err == nil {
			ctx, cancel := m.request(ctx)
			defer cancel()
			found, err = m.source.offsets(ctx, b, keys...)
		}
		return found
	}
	ends, firstDated := lookUp(highWatermark), lookUp(bound{timestamp: base, optional: true})
	// Going back in time, the offsets only fall. Kafka can fail to find an offset for one time although it finds
	// one for a later time, and that must not make newer messages look old.
	now := time.Now()
	for i := range ageSteps {
		age := core.SourceAge{Millis: now.Add(-time.Duration(i) * step).UnixMilli()}
		newer := lookUp(bound{timestamp: base + age.Millis, optional: true})
		if err != nil {
			return nil, err
		}
		for _, key := range keys {
			if firstDated[key] < 0 || newer[key] == firstDated[key] { // no message is known to be older
				ends[key] = 0
			} else if newer[key] >= 0 {
				ends[key] = min(ends[key], newer[key])
			}
			age.Offsets = append(age.Offsets, ends[key])
		}
		ages = append(ages, age)
	}
	slices.Reverse(ages)
	return ages, nil
}

// promotedAges returns the ages for a topic that is being promoted, or "".
func promotedAges(d *pulsemq.TopicDescription) string {
	if ageStep(d) == 0 {
		return ""
	}
	ends := make([]int64, len(d.Partitions))
	for i, p := range d.Partitions {
		if p.Err == nil {
			ends[i] = p.HighWatermark
		}
	}
	return core.PromoteSourceAges(setting(d, keyAges).Value, time.Now().UnixMilli(), ends)
}
