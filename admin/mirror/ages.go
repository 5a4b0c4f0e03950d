package mirror

import (
	"context"
	"errors"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// A mirror deletes messages when its source does. After the promotion, retention would count from when they were
// copied. So the promotion asks the source how old they are, and stores that with the topic.

const (
	keyAges = proto.TopicConfigMirrorSourceAges
	// ageSteps is the number of steps in which the copied messages expire.
	ageSteps = 32
)

// storeAges stores the ages of the messages in the topics that have just been promoted. If that fails, the
// messages only stay longer.
func (m *Mirror) storeAges(ctx context.Context, c *checkpoint) {
	_ = inParallel(parallelMax, m.sortedTopics(), func(t *topic) error {
		if m.isMirroring(t) && !m.keepsHistory(t) {
			if err := m.storeAgesOf(ctx, t.name, c); err != nil {
				m.options.Log.Warn("cannot store the ages of a topic's messages, so retention.ms counts from when they were copied",
					"topic", t.name, "error", err)
			}
		}
		return nil
	})
}

func (m *Mirror) storeAgesOf(ctx context.Context, topic string, c *checkpoint) error {
	ctx, cancel := m.request(ctx)
	defer cancel()
	d, err := m.admin.DescribeTopic(ctx, topic)
	retention := setting(&d, "retention.ms").Value
	if err != nil || setting(&d, keyAges).Value != core.SourceAgesPending || retention == "unlimited" ||
		setting(&d, keyPolicy).Value == core.CleanupCompact.String() {
		return err
	}
	var keys []partitionKey
	for i, p := range d.Partitions {
		if key := (partitionKey{topic, int32(i)}); p.LogStartOffset < c.watermarks[key] {
			keys = append(keys, key)
		}
	}
	// Kafka's retention goes by the messages' timestamps, and PulseMQ's by when it stored them.
	var base int64
	if m.source.isPulseMQ.Load() {
		base = proto.KafkaAppendTimeBase
	}
	dated, err := m.source.offsets(ctx, bound{timestamp: base, optional: true}, keys...)
	ages := make([]core.SourceAge, ageSteps)
	now, step := time.Now(), time.Duration(limitOf("retention.ms", retention))/ageSteps
	for i := 0; i < ageSteps && err == nil; i++ {
		at := max(0, now.Add(-time.Duration(ageSteps-1-i)*step).UnixMilli())
		ages[i] = core.SourceAge{Millis: at, Offsets: make([]int64, len(d.Partitions))}
		var newer map[partitionKey]int64
		newer, err = m.source.offsets(ctx, bound{timestamp: base + at, optional: true}, keys...)
		for _, key := range keys {
			switch {
			case dated[key] < 0: // its messages have no timestamps
			case newer[key] < 0:
				ages[i].Offsets[key.number] = c.watermarks[key]
			default:
				ages[i].Offsets[key.number] = min(newer[key], c.watermarks[key])
			}
		}
	}
	if err != nil {
		return err
	}
	return m.store(ctx, topic, map[string]string{keyAges: core.FormatSourceAges(ages)})
}

// createWithAges creates a topic whose promotion stores the ages, unless the destination is below feature level 10.
func (m *Mirror) createWithAges(ctx context.Context, spec pulsemq.TopicSpec) error {
	spec.Config[keyAges] = core.SourceAgesPending
	_, err := m.admin.CreateTopic(ctx, spec)
	if errors.Is(err, pulsemq.ErrInvalidConfig) {
		delete(spec.Config, keyAges)
		_, err = m.admin.CreateTopic(ctx, spec)
	}
	return err
}
