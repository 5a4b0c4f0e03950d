package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/pulsemq/pulsemq/bench/load"
	"github.com/pulsemq/pulsemq/bench/payload"
	"github.com/pulsemq/pulsemq/bench/workload"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	brokersDefault     = "127.0.0.1:9090"
	topicDefault       = "pulsebench"
	durationDefault    = 10 * time.Second
	recordSizeDefault  = "256"
	batchDefault       = 1000
	connectionsDefault = 8
	inFlightDefault    = 8

	// connectionsMax limits memory use, because each connection has its own histogram and ledger.
	connectionsMax = 1024

	// recordBytesMax is far above a broker's batch limit, and keeps the batch size from
	// overflowing.
	recordBytesMax = 64 << 20
	batchMax       = 1 << 20
	fetchBytesMax  = 1 << 30

	// prefetchMax is the Go SDK's limit.
	prefetchMax = 100_000
)

// runFlags holds the flags of produce, consume and e2e.
type runFlags struct {
	workload.Workload

	dataDir  string
	jsonFile string
	hdrFile  string

	acks        string
	recordSize  string
	compression string
	fetchSize   string

	changed func(flag string) bool
}

// newRunFlags declares the flags of produce, consume or e2e.
func newRunFlags(cmd *cobra.Command) *runFlags {
	w := &runFlags{Workload: workload.Workload{Producers: 1, Consumers: 1}}
	w.addShared(cmd)
	if cmd.Use != "consume" {
		w.addSending(cmd)
	}
	if cmd.Use != "produce" {
		w.addReading(cmd)
	}
	return w
}

// borrowProduceFlags gives a command the flags of produce, except for those that it sets itself. The
// function that it returns converts the flags that were set to arguments of produce.
func borrowProduceFlags(cmd *cobra.Command, except ...string) (*runFlags, func() []string) {
	produce := &cobra.Command{Use: "produce"}
	w := newRunFlags(produce)
	produce.Flags().VisitAll(func(f *pflag.Flag) {
		if !slices.Contains(except, f.Name) {
			cmd.Flags().AddFlag(f)
		}
	})
	complete(cmd)
	return w, func() []string {
		args := []string{"produce"}
		cmd.Flags().Visit(func(f *pflag.Flag) {
			if produce.Flags().Lookup(f.Name) == f && f.Name != "brokers" && f.Name != "admin" {
				args = append(args, "--"+f.Name+"="+f.Value.String())
			}
		})
		return args
	}
}

// addShared declares the flags that every command has.
func (w *runFlags) addShared(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&w.Brokers, "brokers", brokersDefault,
		"bootstrap brokers: `HOST:PORT,HOST:PORT` or mq://HOST:PORT,...")
	flags.StringVar(&w.TopicName, "topic", topicDefault,
		"topic `name`; created if missing")
	flags.Uint32Var(&w.Partitions, "partitions", 0,
		"partition count; must match an existing topic (default: the topic's or broker's setting)")
	flags.Uint16Var(&w.Replicas, "replicas", 0,
		"replication factor; must match an existing topic (default: the topic's or broker's setting)")
	flags.StringVar(&w.Durability, "durability", "",
		"durability: sync, batch or none; must match an existing topic (default: the topic's or broker's setting)")
	flags.StringVar(&w.recordSize, "record-size", recordSizeDefault,
		fmt.Sprintf("`size` of each record's value, such as 256 or 1KB; at least %d",
			payload.MarkBytes))
	flags.IntVar(&w.BatchRecords, "batch-records", batchDefault,
		"records per batch; with --sdk, the maximum per batch (default: set by the SDK)")
	flags.StringVar(&w.compression, "compression", "none", "none, gzip, snappy, lz4 or zstd")
	flags.IntVar(&w.Connections, "connections", connectionsDefault, "number of raw connections")
	flags.IntVar(&w.InFlight, "in-flight", inFlightDefault,
		"requests in flight per connection; with --sdk, batches in flight per partition (default: set by the SDK)")
	flags.DurationVar(&w.Duration, "duration", durationDefault,
		"duration of the run; with --records, the default is no time limit")
	flags.Int64Var(&w.Records, "records", 0,
		"stop after this `number` of records, rounded up to whole batches; --duration can end the run earlier")
	flags.StringVar(&w.jsonFile, "json", "",
		"write the result as JSON to `file`; with -, JSON goes to stdout and the table to stderr")
	flags.StringVar(&w.hdrFile, "hdr", "",
		"write the latency distribution to `file` in HdrHistogram text format")
	flags.StringVar(&w.dataDir, "data-dir", "",
		"the broker's data `directory`, if local; adds its file system to the report")
	flags.StringVar(&w.Admin, "admin", "",
		"the broker's admin port, `HOST:PORT`; adds its settings and resource use to the report")
	flags.BoolVar(&w.SDK, "sdk", false, "use the Go SDK instead of prebuilt batches")
}

// addSending declares the flags of commands that measure producing.
func (w *runFlags) addSending(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&w.acks, "acks", "durable",
		"durable (wait for acknowledgments) or none (don't wait, and report no latency)")
	flags.Float64Var(&w.Rate, "rate", 0,
		"total records per second; 0 is unlimited")
	flags.IntVar(&w.Producers, "producers", 1,
		"number of producers, each with its own client (needs --sdk)")
}

// addReading declares the flags of commands that measure consuming.
func (w *runFlags) addReading(cmd *cobra.Command) {
	flags := cmd.Flags()
	if flags.Lookup("rate") == nil { // a command that does not send
		flags.StringVar(&w.acks, "acks", "durable",
			"acknowledgment mode when filling an empty topic: durable or none")
		flags.Float64Var(&w.Rate, "rate", 0,
			"total records per second to fetch; 0 is unlimited")
	}
	flags.IntVar(&w.Consumers, "consumers", 1,
		"number of consumers, each with its own client (needs --sdk)")
	flags.StringVar(&w.Group, "group", "",
		"`name` of the consumer group to join (needs --sdk)")
	flags.StringVar(&w.Queue, "queue", "",
		"`name` of the queue group to join (needs --sdk)")
	flags.IntVar(&w.Prefetch, "prefetch", 0,
		"with --queue, the maximum messages leased to each worker (default: set by the SDK)")
	flags.BoolVar(&w.Reuse, "reuse", false,
		"reuse record memory on the next Poll (needs --sdk)")
	flags.StringVar(&w.fetchSize, "fetch-size", "4MiB", "maximum `size` of one fetch")
}

// complete registers shell completions for flag values.
func complete(cmd *cobra.Command) {
	for flag, values := range map[string][]string{
		"durability":  {"sync", "batch", "none"},
		"acks":        {"durable", "none"},
		"compression": {"none", "gzip", "snappy", "lz4", "zstd"},
	} {
		if cmd.Flags().Lookup(flag) != nil {
			_ = cmd.RegisterFlagCompletionFunc(flag,
				cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp))
		}
	}
}

// validate reports all invalid flags at once and fills in the remaining fields.
func (w *runFlags) validate(cmd *cobra.Command) error {
	w.changed = cmd.Flags().Changed
	var errs []error
	fault := func(format string, args ...any) {
		errs = append(errs, fmt.Errorf(format, args...))
	}

	if size, err := core.ParseSize(w.recordSize); err != nil {
		fault("--record-size: %w", err)
	} else if size < payload.MarkBytes || size > recordBytesMax {
		fault("--record-size %s: must be %d bytes to %v, because each record carries a verification mark of %d bytes",
			w.recordSize, payload.MarkBytes, core.Size(recordBytesMax), payload.MarkBytes)
	} else {
		w.RecordBytes = int(size)
	}
	between := func(flag string, n, low, high int) {
		if n < low || n > high {
			fault("--%s %d: must be %d to %d", flag, n, low, high)
		}
	}
	between("batch-records", w.BatchRecords, 1, batchMax)
	between("connections", w.Connections, 1, connectionsMax)
	between("in-flight", w.InFlight, 1, load.InFlightMax)
	if int64(w.BatchRecords)*int64(w.RecordBytes) > 1<<30 {
		fault("--batch-records %d times --record-size %s is too large: a batch must be smaller than 1 GiB",
			w.BatchRecords, w.recordSize)
	}
	var err error
	if w.Codec, err = proto.ParseCodec(w.compression); err != nil {
		fault("--compression %q: must be none, gzip, snappy, lz4 or zstd", w.compression)
	}
	switch w.Durability {
	case "", "sync", "batch", "none":
	default:
		fault("--durability %q: must be sync, batch or none", w.Durability)
	}
	switch w.acks {
	case "durable", "": // a command without the flag
		w.Acks = proto.AcksDurable
	case "none":
		w.Acks = proto.AcksNone
	default:
		fault("--acks %q: must be durable or none", w.acks)
	}
	if w.fetchSize != "" { // a command with the flag
		size, err := core.ParseSize(w.fetchSize)
		if err != nil || size < 1 || size > fetchBytesMax {
			fault("--fetch-size %s: must be a size of at most %v", w.fetchSize,
				core.Size(fetchBytesMax))
		}
		w.FetchBytes = int(size)
	}
	if w.Rate < 0 || w.Rate > 1e12 {
		fault("--rate %v: must be 0 (unlimited) to 1e12 records per second", w.Rate)
	}
	if w.Records < 0 {
		fault("--records %d: must not be negative", w.Records)
	}
	if w.Duration <= 0 {
		fault("--duration %v: must be positive", w.Duration)
	}
	if w.TopicName == "" {
		fault("--topic is empty: name a topic")
	}
	if strings.TrimPrefix(w.Brokers, "mq://") == "" {
		fault("--brokers is empty: give HOST:PORT")
	}
	errs = append(errs, w.validateClient()...)
	if len(errs) > 0 {
		return usageError{errors.Join(errs...)}
	}
	if w.changed("duration") {
		w.ReadDuration = w.Duration
	} else if w.changed("records") {
		w.Duration = 0
	}
	if w.changed("batch-records") {
		w.ClientBatchRecords = w.BatchRecords
	}
	if w.changed("in-flight") {
		w.ClientInFlight = w.InFlight
	}
	w.Begin(w.dataDir)
	return nil
}

// validateClient rejects flags that don't apply to the selected client.
func (w *runFlags) validateClient() (errs []error) {
	reject := func(flag, why string) {
		if w.changed(flag) {
			errs = append(errs, fmt.Errorf("--%s %s", flag, why))
		}
	}
	if !w.SDK {
		reject("producers", "requires --sdk; without it, use --connections")
		reject("consumers", "requires --sdk; without it, use --connections")
		reject("reuse", "requires --sdk")
		reject("queue", "requires --sdk")
		reject("group", "requires --sdk")
		return errs
	}
	reject("fetch-size", "cannot be used with --sdk")
	reject("connections", "cannot be used with --sdk; use --producers and --consumers")
	if w.Queue == "" {
		reject("prefetch", "requires --queue")
	} else {
		if w.Prefetch < 0 || w.Prefetch > prefetchMax {
			errs = append(errs, fmt.Errorf("--prefetch %d: must be 0 to %d", w.Prefetch,
				prefetchMax))
		}
		reject("group", "selects a consumer group, but --queue selects a queue group: use only one of them")
		reject("reuse",
			"cannot be used with --queue")
	}
	if w.Acks == proto.AcksNone {
		errs = append(errs,
			errors.New("--acks none cannot be used with --sdk, which always waits for acknowledgments"))
	}
	for _, n := range []struct {
		flag  string
		value int
	}{{"producers", w.Producers}, {"consumers", w.Consumers}} {
		if w.changed(n.flag) && (n.value < 1 || n.value > connectionsMax) {
			errs = append(errs, fmt.Errorf("--%s %d: must be 1 to %d", n.flag, n.value,
				connectionsMax))
		}
	}
	return errs
}
