package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	client "github.com/pulsemq/pulsemq/clients/go"
)

// This file has the clients of `peers transactions`.

// javaClient is a running java/Transactions.java.
type javaClient struct {
	version  string
	process  *exec.Cmd
	log      bytes.Buffer
	commands io.Writer
	results  *bufio.Reader
}

// startJavaClient starts the program with the Kafka client in a directory of jars.
func startJavaClient(ctx context.Context, jars string, backoff time.Duration) (*javaClient, error) {
	found, _ := filepath.Glob(filepath.Join(jars, "kafka-clients-*.jar"))
	if len(found) == 0 {
		return nil, fmt.Errorf("%s has no Kafka client; run tools/kafka/install DIR java", jars)
	}
	c := &javaClient{version: strings.TrimSuffix(
		strings.TrimPrefix(filepath.Base(found[0]), "kafka-clients-"), ".jar")}
	// The optimizing compiler would need minutes to finish, and take CPU time from the brokers.
	c.process = exec.CommandContext(ctx, "java", "-XX:TieredStopAtLevel=1", "-Xms256M", "-Xmx256M",
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", jars+"/*",
		"bench/peers/java/Transactions.java", "java-"+c.version, fmt.Sprint(backoff.Milliseconds()))
	c.process.Stderr = &c.log
	commands, commandsErr := c.process.StdinPipe()
	results, resultsErr := c.process.StdoutPipe()
	if err := errors.Join(commandsErr, resultsErr); err != nil {
		return nil, err
	}
	c.commands, c.results = commands, bufio.NewReader(results)
	return c, c.process.Start()
}

// ask runs a command against a broker, and returns its result.
func (c *javaClient) ask(s *server, command string, argument int64) (result int64, err error) {
	if _, err = fmt.Fprintln(c.commands, s.address, command, argument); err == nil {
		_, err = fmt.Fscanln(c.results, &result)
	}
	if err != nil {
		c.stop()
		return 0, fmt.Errorf("the Java %s client, %s on %s: %w: %s", c.version, command,
			s.command.Path, err, &c.log)
	}
	return result, nil
}

func (c *javaClient) stop() { _, _ = c.process.Process.Kill(), c.process.Wait() }

// runNative times plain sends through the Go SDK. It then takes those messages as jobs, and times a
// transaction for each that acknowledges the job and sends one message.
func runNative(ctx context.Context, address string, count int, record recordMedian) error {
	const input, output = "go-input", "go-output"
	ctx, cancel := context.WithTimeout(ctx, time.Minute+time.Duration(count)*100*time.Millisecond)
	defer cancel()
	c, err := client.Connect(ctx, address)
	if err != nil {
		return err
	}
	defer c.Close()
	for _, topic := range []string{input, output} {
		_, err := c.Admin().CreateTopic(ctx, client.TopicSpec{Name: topic, Partitions: 1})
		if err != nil && !errors.Is(err, client.ErrTopicExists) {
			return err
		}
	}
	producer, err := c.NewProducer()
	if err != nil {
		return err
	}
	value := make([]byte, 256)
	median, err := medianTime(count, func() error {
		_, err := producer.Send(ctx, &client.Message{Topic: input, Value: value})
		return err
	})
	if err := errors.Join(err, producer.Close(ctx)); err != nil {
		return err
	}
	record("Go SDK", plainSend, median)

	jobs, err := c.NewQueueConsumer("workers", client.QueueTopics(input))
	if err != nil {
		return err
	}
	median, err = medianTime(count, func() error {
		job, err := jobs.Poll(ctx)
		if err != nil {
			return err
		}
		return c.Transact(ctx, func(tx *client.Tx) error {
			return errors.Join(tx.Ack(job), tx.Send(&client.Message{Topic: output, Value: value}))
		})
	})
	if err := errors.Join(err, jobs.Close(ctx)); err != nil {
		return err
	}
	record("Go SDK", "transaction with a job", median)
	return nil
}

// nativeWarmup is the number of untimed operations. A new worker leases its first jobs one at a time,
// each with an fsync, and only then starts to prefetch.
const nativeWarmup = 200

// medianTime warms an operation up, and then times count calls, back to back.
func medianTime(count int, operation func() error) (time.Duration, error) {
	took := make([]time.Duration, nativeWarmup+count)
	for i := range took {
		start := time.Now()
		if err := operation(); err != nil {
			return 0, err
		}
		took[i] = time.Since(start)
	}
	took = took[nativeWarmup:]
	slices.Sort(took)
	return took[count/2], nil
}
