package main

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// Settings holds the command-line options.
type Settings struct {
	Programs string     // directory with pulsemq and pulsebench
	Iggy     string     // directory with iggy-server and iggy-bench
	Kafka    *kafkaJVMs // shared by all of Kafka's turns
	Set      []string   // KEY=VALUE settings for PulseMQ
	Dir      string     // on the disk that is measured
	KeepFree core.Size  // minimum free space on that disk

	Runs      int
	Duration  time.Duration
	Sustained time.Duration // duration of the sustained contest
	Burst     core.Size     // payload size of the burst contest
	Warmup    time.Duration // 0: none
	// Rest is the pause before each turn, while the drive finishes the previous turn's work.
	Rest    time.Duration
	Streams []int // JetStream stream counts to try; the best result counts
	Logf    func(format string, args ...any)
}

// spareDir returns where PulseMQ's data directory is kept between turns.
func (s Settings) spareDir() string {
	return filepath.Join(s.Dir, fmt.Sprint("pulsemq-peers-spare-", os.Getpid()))
}
