package operate

import (
	"context"
	"fmt"
	"math"
	"strings"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// retryGuard keeps retried dead letters from deleting other messages. The broker checks that for archived jobs,
// but it treats a replay like any other write.
type retryGuard struct {
	admin   *pulsemq.Admin
	timeout time.Duration
	topics  map[string]*topicRoom
}

// topicRoom says what a retry may append to a topic.
type topicRoom struct {
	compacted bool
	limit     int64   // retention.bytes; 0 if there is none, or if the broker rejects writes beyond it
	backlog   []int64 // by partition, the estimated bytes from the oldest unfinished job on
}

// admit counts a message against its topic's room, or returns why it must not be sent.
func (g *retryGuard) admit(ctx context.Context, m *pulsemq.Message, partition uint32) (objection string, _ error) {
	room, err := g.room(ctx, m.Topic)
	switch {
	case err != nil:
		return "", err
	case room.compacted:
		return fmt.Sprintf("could replace a newer value of its key in the compacted topic %s; to send it anyway, use pulsectl dlq replay", m.Topic), nil
	case room.limit == 0:
		return "", nil
	}
	backlog, bytes := &room.backlog[partition%uint32(len(room.backlog))], int64(batchBytes(m))
	if *backlog+bytes > room.limit/4*3 {
		return fmt.Sprintf("would bring topic %s close to retention.bytes, which deletes unfinished jobs; try again when its workers have caught up, or raise that limit", m.Topic), nil
	}
	*backlog += bytes
	return "", nil
}

// room measures a topic when it is first needed.
func (g *retryGuard) room(ctx context.Context, topic string) (*topicRoom, error) {
	if room := g.topics[topic]; room != nil {
		return room, nil
	}
	ctx, cancel := context.WithTimeout(ctx, g.timeout)
	defer cancel()
	d, err := g.admin.DescribeTopic(ctx, topic)
	if err != nil {
		return nil, err
	}
	room := &topicRoom{compacted: isCompacted(&d)}
	if settingOf(&d, proto.TopicConfigRetentionUnfinished) != "reject-producers" {
		room.limit = retentionBytes(&d)
	}
	if room.limit > 0 {
		if room.backlog, err = backlogBytes(ctx, g.admin, &d); err != nil {
			return nil, err
		}
	}
	g.topics[topic] = room
	return room, nil
}

// backlogBytes estimates each partition's backlog from its share of the offsets. It knows only the queue groups
// that the caller may see.
func backlogBytes(ctx context.Context, a *pulsemq.Admin, d *pulsemq.TopicDescription) ([]int64, error) {
	readers, err := listReaders(ctx, a)
	backlog := make([]int64, len(d.Partitions))
	for _, r := range readers {
		if r.topic != d.Name || r.queue == nil || int(r.partition) >= len(backlog) {
			continue
		}
		p, oldest := &d.Partitions[r.partition], r.queue.HighOffset
		if p.Err != nil {
			return nil, p.Err
		}
		for _, job := range r.queue.Blockers {
			if job.State != pulsemq.QueueDead {
				oldest = min(oldest, job.Offset)
			}
		}
		if r.queue.Dead > 0 { // these are retried at their old offsets
			oldest = min(oldest, max(r.queue.LowOffset, p.LogStartOffset))
		}
		unfinished := max(p.HighWatermark-oldest, int64(r.queue.Ready)) // a low priority can be behind HighOffset
		share := float64(unfinished) / float64(max(1, p.HighWatermark-p.LogStartOffset))
		backlog[r.partition] = max(backlog[r.partition], int64(min(1, share)*float64(p.SizeBytes)))
	}
	return backlog, err
}

func isCompacted(d *pulsemq.TopicDescription) bool {
	return strings.Contains(settingOf(d, proto.TopicConfigCleanupPolicy), "compact")
}

// retentionBytes returns 0 if a topic has no size limit.
func retentionBytes(d *pulsemq.TopicDescription) int64 {
	size, err := core.ParseSize(settingOf(d, proto.TopicConfigRetentionBytes))
	if err != nil || size < 0 || size == math.MaxInt64 {
		return 0
	}
	return int64(size)
}

// RequeueCaveat returns why the broker might not requeue all of a topic's archived jobs, or "".
func RequeueCaveat(d *pulsemq.TopicDescription) string {
	switch {
	case isCompacted(d):
		return fmt.Sprintf("topic %s is compacted, so an archived job stays dead if its key has a newer value", d.Name)
	case retentionBytes(d) > 0:
		return fmt.Sprintf("topic %s has retention.bytes, so archived jobs that don't fit stay dead until you try again", d.Name)
	}
	return ""
}
