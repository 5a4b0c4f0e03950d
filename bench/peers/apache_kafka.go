package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"time"
)

// kafkaJVMs are Kafka's broker and java/Load.java. Unlike other contestants, they keep running
// between turns, because a JVM takes seconds to start and longer to compile its code.
type kafkaJVMs struct {
	clients string        // directory populated by tools/kafka/install
	warmup  time.Duration // once per batch size

	dir      string
	broker   *server
	load     *exec.Cmd
	loadLog  bytes.Buffer
	requests io.Writer
	answers  *json.Decoder
	warm     map[int]bool // by records per batch
	topics   int
}

func (k *kafkaJVMs) start(ctx context.Context, parent string) (err error) {
	if k.dir, err = os.MkdirTemp(parent, "pulsemq-peers-"); err != nil {
		return err
	}
	ports, err := freePorts(2)
	if err != nil {
		return err
	}
	k.broker, err = startServer(ctx, "tools/kafka/run-kafka", k.clients, k.dir, ports[0],
		ports[1], "metadata.max.idle.interval.ms=0", // no writes during other contestants' turns
		"log.retention.check.interval.ms=1000", "log.segment.delete.delay.ms=200",
		"log.initial.task.delay.ms=0", "auto.create.topics.enable=false")
	if err != nil {
		return err
	}
	load := exec.Command("java", "-Xms1G", "-Xmx1G",
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", k.clients+"/kafka/*",
		"bench/peers/java/Load.java", "127.0.0.1:"+ports[0])
	load.Stderr = &k.loadLog
	if k.requests, err = load.StdinPipe(); err != nil {
		return err
	}
	answers, err := load.StdoutPipe()
	if err != nil {
		return err
	}
	if err := load.Start(); err != nil {
		return err
	}
	k.load, k.answers, k.warm = load, json.NewDecoder(answers), make(map[int]bool)
	return nil
}

// run creates, fills, counts and deletes a topic.
func (k *kafkaJVMs) run(ctx context.Context, w Workload, flushMessages int) (Outcome, error) {
	process := k.load.Process
	defer context.AfterFunc(ctx, func() { _ = process.Kill() })()
	k.topics++
	_, err := fmt.Fprintf(k.requests, "topic=peers-%d partitions=%d flush=%d retention=%d "+
		"producers=%d batch=%d bytes=%d nanos=%d records=%d\n", k.topics, w.Partitions,
		flushMessages, w.RetentionBytes, w.Connections, w.BatchRecords, w.RecordBytes, w.Duration,
		w.Records)
	var answer struct {
		Outcome
		Stored int64
	}
	if err = errors.Join(err, k.answers.Decode(&answer)); err != nil {
		err = errors.Join(err, k.stop())
		return Outcome{}, fmt.Errorf("the Java producer: %w: %s", err, &k.loadLog)
	}
	return answer.Outcome, errors.Join(answer.counts(answer.Stored), k.awaitDeletion(ctx))
}

// awaitDeletion waits for a topic's files to be removed, so that this does not slow the next turn.
func (k *kafkaJVMs) awaitDeletion(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, stopWait)
	defer cancel()
	for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
		if left, err := filepath.Glob(filepath.Join(k.dir, "log", "peers-*")); len(left) == 0 {
			return err
		}
	}
	return fmt.Errorf("wait for a deleted topic's files to be removed: %w", context.Cause(ctx))
}

// stop stops the processes that start launched.
func (k *kafkaJVMs) stop() error {
	if k.load != nil {
		_, _ = k.load.Process.Kill(), k.load.Wait()
	}
	err := k.broker.kill()
	k.load, k.broker = nil, nil
	return errors.Join(err, os.RemoveAll(k.dir))
}

// apacheKafka is Kafka with its Java producer.
type apacheKafka struct {
	selfChecked
	jvms          *kafkaJVMs
	flushMessages int // 0 is Kafka's default, which leaves flushing to the kernel
}

func (k *apacheKafka) Start(ctx context.Context, dir string) error {
	if k.jvms.load == nil {
		if err := k.jvms.start(ctx, filepath.Dir(dir)); err != nil {
			return errors.Join(err, k.jvms.stop())
		}
	}
	return nil
}

// Prepare warms up the JVMs for a workload.
func (k *apacheKafka) Prepare(ctx context.Context, w Workload) error {
	if k.jvms.warm[w.BatchRecords] || k.jvms.warmup == 0 {
		return nil
	}
	k.jvms.warm[w.BatchRecords] = true
	w.Duration, w.Records = k.jvms.warmup, 0
	_, err := k.jvms.run(ctx, w, 0)
	return err
}

func (k *apacheKafka) Publish(ctx context.Context, w Workload) (Outcome, error) {
	return k.jvms.run(ctx, w, k.flushMessages)
}

// Stop leaves the JVMs running for the next turn.
func (k *apacheKafka) Stop() error { return nil }
