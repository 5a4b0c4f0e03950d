package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"
)

// kafkaJVMs are Kafka's broker and clients/Load.java. Unlike other peers, they keep running between
// turns, because a JVM takes seconds to start and longer to compile its code.
type kafkaJVMs struct {
	data   string
	load   javaProgram
	warm   map[int]bool // by records per batch
	topics int
}

// apacheKafka is Kafka with its Java producer. A flushMessages of 0 is Kafka's default, which leaves
// flushing to the kernel.
func apacheKafka(flushMessages int) func(context.Context, *turn) (measureFunc, error) {
	return func(ctx context.Context, t *turn) (measureFunc, error) {
		k := &t.series.kafka
		if k.load == nil {
			if err := k.start(ctx, t.series.fixture); err != nil {
				return nil, err
			}
		}
		return func(ctx context.Context, s shape) (outcome, error) {
			if warmup := s; !k.warm[s.batch] && t.series.jvmWarmup > 0 {
				k.warm[s.batch], warmup.duration, warmup.records = true, t.series.jvmWarmup, 0
				o, err := k.run(ctx, t, warmup, 0)
				if err != nil {
					return outcome{}, err
				}
				o.recordWarmup(t.row, "new JVM without fsync")
			}
			return k.run(ctx, t, s, flushMessages)
		}, nil
	}
}

func (k *kafkaJVMs) start(ctx context.Context, f *fixture) error {
	k.data, k.warm = f.path("kafka"), make(map[int]bool)
	broker, err := f.startKafka(ctx, k.data, "metadata.max.idle.interval.ms=0", // no writes during other turns
		"log.retention.check.interval.ms=1000", "log.segment.delete.delay.ms=200",
		"log.initial.task.delay.ms=0", "auto.create.topics.enable=false")
	if err == nil {
		k.load, err = f.startJava("-Xms1G", "-Xmx1G", "-cp", f.clients+"/kafka/*",
			"bench/peers/clients/Load.java", broker.Kafka)
	}
	return err
}

// run creates, fills, counts and deletes a topic.
func (k *kafkaJVMs) run(ctx context.Context, t *turn, s shape, flushMessages int) (outcome, error) {
	if err := t.settle(ctx, s); err != nil {
		return outcome{}, err
	}
	k.topics++
	var response struct {
		outcome
		Stored int64
	}
	err := k.load(ctx, fmt.Sprintf("topic=peers-%d partitions=%d flush=%d retention=%d producers=%d batch=%d "+
		"bytes=%d nanos=%d records=%d", k.topics, t.partitions, flushMessages, s.retentionBytes,
		s.connections, s.batch, recordBytes, s.duration, s.records), &response)
	if err == nil && response.Stored != response.Acked {
		err = fmt.Errorf("%d messages were acknowledged, but the broker has %d", response.Acked, response.Stored)
	}
	// Wait until the topic's files are gone, so that removing them does not slow the next turn.
	ctx, cancel := context.WithTimeoutCause(ctx, time.Minute, errors.New("a deleted topic's files were not removed"))
	defer cancel()
	for ; err == nil; err = sleep(ctx, 20*time.Millisecond) {
		if left, _ := filepath.Glob(filepath.Join(k.data, "log", "peers-*")); len(left) == 0 {
			break
		}
	}
	return response.outcome, err
}
