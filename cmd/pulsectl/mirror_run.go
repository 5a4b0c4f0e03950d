package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime/metrics"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/mirror"
)

// mirrorProgressRounds is the number of intervals between two progress lines.
const mirrorProgressRounds = 10

func newMirrorRun(s *session) *cobra.Command {
	var f mirrorFlags
	var metrics string
	cmd := &cobra.Command{
		Use:   "run --from kafka://HOST:PORT",
		Short: "Copy topics and groups' offsets continuously",
		Long: `Copies the source's topics to this cluster until it is interrupted. Every message keeps its
offset, so consumer groups' offsets are copied too. The source is Kafka, or the Kafka port
of another PulseMQ cluster.

The command creates the topics, and picks up new topics, partitions and settings. Only a
mirror can write to these topics until you run pulsectl mirror promote. A topic that
already exists here is left alone, unless it has never had a message or has been demoted.
You can restart the command at any time, and run several at once. It waits for a source
that is down. It buffers up to 64 MiB, plus 32 MiB for each of the source's brokers.

Settings: It copies cleanup.policy, retention.*, max.message.bytes, message.timestamp.type,
delete.retention.ms, the compaction lags, and a higher message.timestamp.after.max.ms. From
PulseMQ, it also copies queue.*, dead.letter.topic, message.ttl.ms, dedup.window.ms and the
queue groups' settings. It undoes your changes to these, so use --config instead.

The topics remember --keep-history and --config. A promotion forgets --config, except for a
cleanup.policy=delete with --keep-history. Undoing them deletes the kept history, so back it
up first. Then restart the mirror without them, and run
  pulsectl topic alter TOPIC --config mirror.keep.history=false --unset mirror.own.settings

Groups: The selected groups get no messages here until the promotion, even if they are new.
To let a group read the copy, give every mirror --exclude-group. A consumer that assigns its
own partitions can't be held, so start it after the promotion. A group's reset is copied, and
so is pulsectl group leave while a mirror is running. Its deletion is not.

Users: If you authenticate to a PulseMQ source, you must give --users or --users=false.
With --users, the command follows the source's users, passwords, roles, permissions and quotas
until the first topic is promoted. It deletes those that the source doesn't have. It never
changes the user that it runs as, or an administrator that it hasn't copied. Name this
cluster's own users with --keep-user.

Metrics: --metrics needs no authentication. Their names begin with pulsectl_mirror_. Alert if
topic_problem or failing_partitions stays above 0, if lag_offsets or missed_offsets_total keeps
growing, or if source_timestamp_seconds or group_offsets_timestamp_seconds is minutes old.`,
		Example: `  pulsectl mirror run --from kafka://kafka-1:9092
  pulsectl mirror run --from kafka://kafka-1:9092 --topic 'orders*' --metrics 127.0.0.1:9464
  pulsectl mirror run --from kafkas://kafka-1:9093 --from-user mirror --from-secret-file password.txt`,
		Args: noArgument,
		RunE: func(cmd *cobra.Command, _ []string) error {
			f.options.HoldGroups = cmd.Flags().Changed("hold-groups")
			return s.withMirror(cmd.Context(), &f, true, func(m *mirror.Mirror) error {
				return s.runMirror(cmd.Context(), m, metrics, f.options.Interval)
			})
		},
	}
	f.register(cmd)
	f.registerGroups(cmd)
	acceptDefaults(cmd, "scheduled", "hold-groups")
	f.registerUsers(cmd)
	f.registerNewTopics(cmd)
	flags := cmd.Flags()
	hold := flags.Lookup("hold-groups")
	hold.Hidden, hold.Usage = false, "stop the groups that are already reading the mirrored topics here, instead of refusing to start"
	flags.BoolVar(&f.options.KeepHistory, "keep-history", false,
		"keep the messages that the source deletes, and never shorten the topics' retention")
	flags.BoolVar(&f.options.DiscardScheduled, "discard-scheduled", false,
		"delete this cluster's own delayed messages and cron schedules in the topics, even if they were never copied to the source")
	flags.StringVar(&metrics, "metrics", "", "serve Prometheus metrics at http://`HOST:PORT`/metrics")
	return cmd
}

func (s *session) runMirror(ctx context.Context, m *mirror.Mirror, metrics string, interval time.Duration) error {
	if metrics != "" {
		l, err := net.Listen("tcp", metrics)
		if err != nil {
			return fmt.Errorf("--metrics: %w", err)
		}
		mux := http.NewServeMux()
		mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
			_ = m.WriteMetrics(w) // fails only if the client has gone
			writeRuntimeMetrics(w)
		})
		server := &http.Server{Handler: mux, ReadTimeout: s.timeout, WriteTimeout: s.timeout}
		defer server.Close()
		go server.Serve(l)
		s.mirrorLog().Info("serving metrics", "url", "http://"+l.Addr().String()+"/metrics")
	}
	var reporter sync.WaitGroup
	defer reporter.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	reporter.Go(func() {
		for tick := time.Tick(mirrorProgressRounds * interval); ; {
			select {
			case <-tick:
				s.logMirrorProgress(m, "progress")
			case <-ctx.Done():
				return
			}
		}
	})
	if err := m.Run(ctx); err != nil {
		return err
	}
	s.logMirrorProgress(m, "exiting")
	return nil
}

// writeRuntimeMetrics writes the gauges that reveal a leak in a long-running mirror.
func writeRuntimeMetrics(w io.Writer) {
	samples := []metrics.Sample{{Name: "/sched/goroutines:goroutines"}, {Name: "/gc/heap/live:bytes"}}
	metrics.Read(samples)
	for i, name := range []string{"go_goroutines", "go_gc_heap_live_bytes"} {
		fmt.Fprintf(w, "# TYPE %s gauge\n%[1]s %d\n", name, samples[i].Value.Uint64())
	}
}

func (s *session) logMirrorProgress(m *mirror.Mirror, message string) {
	topics, totals := m.Status()
	var mirroring, problems int
	var lag int64
	for _, t := range topics {
		if lag += t.Lag; t.State == mirror.StateMirroring {
			mirroring++
		}
		if t.Problem != "" {
			problems++
		}
	}
	s.mirrorLog().Info(message, "topics", mirroring, "problems", problems, "lag", lag,
		"messages", totals.Messages, "bytes", totals.Bytes)
}
