package main

import (
	"log/slog"
	"net"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// A port that is taken stops the start only when somebody has asked for it.
func TestKafkaPortInUse(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	for _, optional := range []bool{true, false} {
		var log strings.Builder
		config := core.DefaultConfig(core.Machine{CPUs: 2, MemoryBytes: core.GiB})
		config.Kafka.Port, config.Kafka.Optional = taken.Addr().(*net.TCPAddr).Port, optional
		b := &broker{config: &config, log: slog.New(slog.NewTextHandler(&log, nil))}
		reported, err := b.bindKafka()
		if (err == nil) != optional || strings.Contains(log.String(), "kafka.port") != optional ||
			len(reported)+len(b.kafka) > 0 {
			t.Errorf("optional %v: %v, %v, %s", optional, reported, err, &log)
		}
	}
}
