package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/process"
)

const topic = "speed"

type bench struct {
	broker, dir string
	runs        int
	scale       float64
	build       bool
}

func (l language) shell(command string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Minute)
	defer cancel()
	shell := exec.CommandContext(ctx, "sh", "-c",
		`WORK="$PWD/bin/languages/$0" KAFKA="$PWD/bench/languages/kafka"; `+command, l.name)
	shell.Stderr, shell.WaitDelay = os.Stderr, time.Second
	return shell.Output()
}

// measure returns a language's rows. Its clients take turns, so they run under the same conditions.
func (b bench) measure(l language) (rows string, _ error) {
	if b.build {
		if said, err := l.shell(l.build); err != nil {
			return "", fmt.Errorf("build: %w\n%s", err, said)
		}
	}
	produced, consumed := map[client][]float64{}, map[client][]float64{}
	for range b.runs {
		for _, c := range l.clients {
			produce, consume, err := b.run(l, c)
			if err != nil {
				return "", fmt.Errorf("%s: %w", c.name, err)
			}
			produced[c], consumed[c] = append(produced[c], produce), append(consumed[c], consume)
		}
	}
	for _, c := range l.clients {
		rows += fmt.Sprintf("| %s | %s | %s | %s |\n", l.name, c.name, spread(produced[c]),
			spread(consumed[c]))
	}
	return rows, nil
}

func spread(rates []float64) string {
	slices.Sort(rates)
	last := len(rates) - 1
	median := (rates[last/2] + rates[len(rates)/2]) / 2
	return fmt.Sprintf("%.0f (%.0f to %.0f)", median/1e3, rates[0]/1e3, rates[last]/1e3)
}

// run measures records per second on a new broker.
func (b bench) run(l language, c client) (produce, consume float64, err error) {
	folder, err := os.MkdirTemp(b.dir, "pulsebench-languages-")
	if err != nil {
		return 0, 0, err
	}
	defer os.RemoveAll(folder)
	broker, err := process.Start(b.broker, filepath.Join(folder, "log"), "--data-dir",
		filepath.Join(folder, "data"), "--listen", "127.0.0.1:0", "--admin", "127.0.0.1:0",
		"--set", "kafka.port=0")
	if err != nil {
		return 0, 0, err
	}
	defer broker.Destroy()
	ctx := context.Background()
	witness, err := pulsemq.Connect(ctx, broker.Address)
	if err != nil {
		return 0, 0, err
	}
	defer witness.Close()
	if _, err := witness.Admin().CreateTopic(ctx, pulsemq.TopicSpec{Name: topic, Partitions: 1,
		Config: map[string]string{"durability": "sync"}}); err != nil {
		return 0, 0, err
	}

	address, count := broker.Kafka, max(int64(float64(l.records)*b.scale), 1)
	if c == l.clients[0] {
		address = broker.Address
	}
	said, err := l.shell(fmt.Sprintln(c.command, address, topic, count, recordBytes))
	if err == nil {
		_, err = fmt.Sscanf(string(said), "produce %g\nconsume %g", &produce, &consume)
	}
	if err != nil {
		return 0, 0, fmt.Errorf("%w; output: %q", err, said)
	}
	ends, err := witness.Admin().ListOffsets(ctx, topic, pulsemq.OffsetLatest())
	if err == nil && ends[0].Offset != count {
		err = fmt.Errorf("%d records were stored, expected %d", ends[0].Offset, count)
	}
	return float64(count) / produce, float64(count) / consume, err
}
