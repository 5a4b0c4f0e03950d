package main

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

const topicSizesTime = 5 * time.Second

// topicSize is the space that a topic uses on its leaders' disks. A size is nil if it is unknown.
type topicSize struct {
	Bytes        *uint64 `json:"size_bytes,omitempty"`    // includes ArchiveBytes
	ArchiveBytes *uint64 `json:"archive_bytes,omitempty"` // needs the see permission on all topics
}

// topicSizes measures topics and their archives of dead jobs. Topics must stay listable while a node is down,
// so it gives up after a few seconds, and returns no error.
func topicSizes(ctx context.Context, a *pulsemq.Admin, topics []pulsemq.Topic) []topicSize {
	ctx, cancel := context.WithTimeout(ctx, topicSizesTime)
	defer cancel()
	var denied atomic.Bool // then no archive is visible, and more attempts would only fill the audit log
	sizes, _ := operate.InParallel(topics, func(t pulsemq.Topic) (size topicSize, _ error) {
		if slices.ContainsFunc(t.Partitions, func(p pulsemq.TopicPartition) bool { return p.Leader == 0 }) {
			return size, nil
		}
		bytes, err := diskBytes(ctx, a, t.Name)
		if err != nil {
			return size, nil
		}
		if size.Bytes = &bytes; denied.Load() {
			return size, nil
		}
		switch archived, err := diskBytes(ctx, a, core.ArchiveTopic(core.TopicID(t.ID))); {
		case err == nil, errors.Is(err, pulsemq.ErrUnknownTopic):
			size = topicSize{new(bytes + archived), &archived}
		case errors.Is(err, pulsemq.ErrNotAllowed):
			denied.Store(true)
		}
		return size, nil
	})
	return sizes
}

func diskBytes(ctx context.Context, a *pulsemq.Admin, topic string) (bytes uint64, _ error) {
	d, err := a.DescribeTopic(ctx, topic)
	for _, p := range d.Partitions {
		if bytes += p.SizeBytes; p.Err != nil {
			return 0, p.Err
		}
	}
	return bytes, err
}
