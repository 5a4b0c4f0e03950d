package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"strings"
	"syscall"
	"time"

	"github.com/pulsemq/pulsemq/bench/peers/nats"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if len(os.Args) >= 4 && os.Args[1] == "serve-nats" {
		exit(nats.Serve(ctx, os.Stderr, os.Args[2], os.Args[3], os.Args[4:]))
	}
	if len(os.Args) > 1 && os.Args[1] == "kafka" {
		exit(runKafka(ctx, os.Args[2:], os.Stdout, os.Stderr))
	}
	if len(os.Args) > 1 && os.Args[1] == "kafka-rate" {
		exit(runKafkaRate(ctx, os.Args[2:], os.Stdout, os.Stderr))
	}
	if len(os.Args) > 1 && os.Args[1] == "transactions" {
		exit(runTransactions(ctx, os.Args[2:], os.Stdout, os.Stderr))
	}
	exit(run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

func exit(err error) {
	switch {
	case err == nil:
		os.Exit(0)
	case errors.Is(err, flag.ErrHelp):
		os.Exit(0)
	}
	fmt.Fprintf(os.Stderr, "peers: %v\n", err)
	os.Exit(1)
}

// run runs one invocation.
func run(ctx context.Context, args []string, out, log io.Writer) (err error) {
	flags := flag.NewFlagSet("peers", flag.ContinueOnError)
	flags.SetOutput(log)
	s := Settings{Logf: func(format string, args ...any) { fmt.Fprintf(log, format+"\n", args...) }}
	flags.StringVar(&s.Programs, "programs", "bin", "`directory` with pulsemq and pulsebench")
	flags.StringVar(&s.Dir, "dir", ".",
		"`directory` on the disk to measure; test data is removed afterward")
	flags.IntVar(&s.Runs, "runs", 5, "runs per broker; the median is reported")
	flags.DurationVar(&s.Duration, "duration", 6*time.Second, "duration of each run")
	flags.DurationVar(&s.Rest, "rest", 3*time.Second,
		"pause before each turn, to let the disk settle")
	flags.DurationVar(&s.Warmup, "warmup", 2*time.Second,
		"duration of the untimed warmup before each run")
	var c choice
	flags.StringVar(&c.streams, "streams", "1,8,128",
		"stream `counts` to try for JetStream, and partition counts for a PulseMQ cluster")
	flags.StringVar(&c.contests, "contests", "",
		"`names` of the contests to run; to pick a contest's brokers, add their keys, as in burst:none+iggy "+
			"(default: the NATS contests, or the short contests if -iggy or -kafka is set)")
	flags.StringVar(&c.peers, "peers", "",
		"`keys` of the brokers to measure (default: all): "+strings.Join(peerKeys, ","))
	flags.StringVar(&c.burst, "burst", "4000000000", "payload `size` of the burst contest")
	flags.StringVar(&c.keepFree, "keep-free", "5GiB",
		"stop if free disk space falls below this `size`")
	flags.DurationVar(&s.Sustained, "sustained", 5*time.Minute, "duration of the sustained contest")
	flags.StringVar(&s.Iggy, "iggy", "", "`directory` with iggy-server and iggy-bench")
	s.Kafka = new(kafkaJVMs)
	defer func() { err = errors.Join(err, s.Kafka.stop(), os.RemoveAll(s.spareDir())) }()
	flags.StringVar(&s.Kafka.clients, "kafka", "", "`directory` created by tools/kafka/install")
	flags.DurationVar(&s.Kafka.warmup, "jvm-warmup", 20*time.Second,
		"JVM warmup time per batch size, for the Kafka broker and client")
	set := flags.String("set", "", "`KEY=VALUE,...` for PulseMQ's brokers")
	markdown := flags.Bool("markdown", false, "print peers.md instead of plain tables")
	dir := flags.String("out", "", "`directory` for peers.md and peers.json")
	if err := flags.Parse(args); err != nil {
		return err
	}
	s.Set = strings.FieldsFunc(*set, func(r rune) bool { return r == ',' })
	chosen, err := s.choose(c)
	if err != nil {
		return err
	}
	result := newResult(s, again(flags))
	for _, contest := range chosen {
		standings, err := contest.run(ctx, s)
		if err != nil {
			return fmt.Errorf("%s: %w", contest.Name, err)
		}
		result.add(Table{Name: contest.Name, Workload: contest.Workload, Standings: standings})
		if *dir != "" { // after each contest, in case a later one fails
			if err := result.save(*dir); err != nil {
				return err
			}
		}
	}
	if *markdown {
		return result.WriteMarkdown(out)
	}
	return result.WriteTable(out)
}

// again returns the command that repeats the measurement, without local paths. It is make
// bench-peers, unless an option has no make variable.
func again(flags *flag.FlagSet) string {
	makes, own, plain := "make bench-peers", "bin/peers", true
	flags.Visit(func(f *flag.Flag) {
		value := f.Value.String()
		switch f.Name {
		case "programs", "dir", "out", "markdown":
			return
		case "iggy", "kafka":
			value = "FOLDER"
		case "runs", "contests", "peers":
		default:
			plain = false
		}
		makes += " " + strings.ToUpper(f.Name) + "=" + value
		own += " -" + f.Name + "=" + value
	})
	if plain {
		return makes
	}
	return own
}

// save writes the page and its data.
func (r *Result) save(dir string) error {
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return err
	}
	for name, write := range map[string]func(io.Writer) error{"peers.md": r.WriteMarkdown,
		"peers.json": r.WriteJSON} {
		file, err := os.Create(filepath.Join(dir, name))
		if err != nil {
			return err
		}
		if err := errors.Join(write(file), file.Close()); err != nil {
			return err
		}
	}
	return nil
}

// versions returns the versions of PulseMQ and of the peers that are linked in.
func versions() string {
	parts := []string{"PulseMQ of this repository"}
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, m := range info.Deps {
			switch m.Path {
			case "github.com/nats-io/nats-server/v2", "github.com/nats-io/nats.go",
				"github.com/synadia-io/orbit.go/jetstreamext":
				parts = append(parts, m.Path+" "+m.Version)
			}
		}
	}
	return strings.Join(parts, ", ")
}
