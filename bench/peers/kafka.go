package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Kafka and PulseMQ speak one protocol, so they are measured by the same programs: Kafka's and
// librdkafka's own (kafka_load.go). Those send a number of records, where a Peer sends for a time.

// kafkaSides are the brokers, ours first, with what is set beside Kafka's defaults.
var kafkaSides = []struct{ name, setting string }{
	{"PulseMQ, sync", ""},
	{"Kafka", ""},
	{"Kafka, flush at each message", "log.flush.interval.messages=1"},
}

// runKafka is the command `peers kafka`.
func runKafka(ctx context.Context, args []string, out, log io.Writer) error {
	flags := flag.NewFlagSet("peers kafka", flag.ContinueOnError)
	flags.SetOutput(log)
	var load kafkaLoad
	programs := flags.String("programs", "bin", "`folder` of pulsemq")
	folder := flags.String("dir", ".", "`folder` on the disk that is measured")
	runs := flags.Int("runs", 5, "runs of each broker; the median counts")
	flags.StringVar(&load.clients, "clients", "bin/kafka",
		"`folder` that tools/kafka/install has filled")
	flags.IntVar(&load.records, "records", 3_000_000, "records of 256 bytes in each measurement")
	flags.IntVar(&load.idle, "idle", 100, "idle consumers, with ten partitions each")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if *runs < 1 || *runs > runsMax || load.records < 1 || load.idle < 1 {
		return fmt.Errorf("-runs %d, -records %d, -idle %d: each is at least 1, and runs at most %d",
			*runs, load.records, load.idle, runsMax)
	}
	results := make([][]kafkaFigures, len(kafkaSides))
	for run := range *runs {
		for side := range kafkaSides {
			figures, err := kafkaTurn(ctx, side, load, *programs, *folder)
			if err != nil {
				return fmt.Errorf("%s: %w", kafkaSides[side].name, err)
			}
			fmt.Fprintf(log, "run %d, %s: %.1f\n", run+1, kafkaSides[side].name, figures)
			results[side] = append(results[side], figures)
		}
	}
	_, err := io.WriteString(out, kafkaTable(results))
	return err
}

// kafkaTurn measures one broker, as a new process with new data.
func kafkaTurn(ctx context.Context, side int, load kafkaLoad, programs,
	parent string) (kafkaFigures, error) {
	folder, err := os.MkdirTemp(parent, "peers-")
	if err != nil {
		return kafkaFigures{}, err
	}
	defer os.RemoveAll(folder)
	ports, err := freePorts(2)
	if err != nil {
		return kafkaFigures{}, err
	}
	command := []string{"tools/kafka/run-kafka", load.clients, folder, ports[0], ports[1],
		kafkaSides[side].setting}
	if side == 0 {
		command = []string{filepath.Join(programs, "pulsemq"), "--data-dir",
			filepath.Join(folder, "data"),
			"--listen", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--set", "kafka.port=" + ports[0]}
	}
	server, err := startServer(ctx, command[0], command[1:]...)
	if err != nil {
		return kafkaFigures{}, err
	}
	load.address, load.pid = "127.0.0.1:"+ports[0], server.command.Process.Pid
	figures, err := load.measure(ctx)
	return figures, errors.Join(err, server.stop())
}

func freePorts(count int) (ports []string, err error) {
	for range count {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		defer l.Close()
		_, port, _ := net.SplitHostPort(l.Addr().String())
		ports = append(ports, port)
	}
	return ports, nil
}

// kafkaTable shows medians with their spreads, and ours as a multiple of each other's.
func kafkaTable(results [][]kafkaFigures) string {
	var b strings.Builder
	b.WriteString("| |")
	for _, side := range kafkaSides {
		fmt.Fprintf(&b, " %s |", side.name)
	}
	b.WriteString(" aim |\n|---|---|---|---|---|\n")
	for figure, row := range kafkaRows {
		fmt.Fprintf(&b, "| %s |", row.name)
		var ours float64
		for side, runs := range results {
			var values []float64
			for _, figures := range runs {
				values = append(values, figures[figure])
			}
			slices.Sort(values)
			middle := values[len(values)/2]
			fmt.Fprintf(&b, " %.1f (%.1f to %.1f)", middle, values[0], values[len(values)-1])
			if side == 0 {
				ours = middle
			} else {
				fmt.Fprintf(&b, "; ours %.2fx", ours/middle)
			}
			b.WriteString(" |")
		}
		fmt.Fprintf(&b, " %s |\n", row.aim)
	}
	return b.String()
}
