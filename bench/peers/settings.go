package main

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// Settings are what a caller decides.
type Settings struct {
	Programs string     // folder of pulsemq and pulsebench
	Iggy     string     // folder of iggy-server and iggy-bench
	Kafka    *kafkaJVMs // shared by all of Kafka's turns
	Set      []string   // KEY=VALUE for our brokers
	Dir      string     // on the disk that is measured
	KeepFree core.Size  // of that disk

	Runs      int
	Duration  time.Duration
	Sustained time.Duration // instead of Duration in the contest of that name
	Burst     core.Size     // of values in the contest of that name
	Warmup    time.Duration // 0: none
	// before each turn: the drive may still be told of what the one before has left
	Rest    time.Duration
	Streams []int // of JetStream; the best of them counts
	Logf    func(format string, args ...any)
}

// spareDir is where a data folder of ours lies between turns.
func (s Settings) spareDir() string {
	return filepath.Join(s.Dir, fmt.Sprint("pulsemq-peers-spare-", os.Getpid()))
}
