package upgrade

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/process"
	"github.com/pulsemq/pulsemq/tools/process/processtest"
)

// history is the number of records in the topic "events", which is enough for several objects.
const history = 6 << 20 / processtest.RecordBytes

// openAndRestoreBucket has an earlier release fill a data directory and a bucket. This build must find
// everything in the directory, and in a broker that it restores from the bucket alone.
func openAndRestoreBucket(t *testing.T, old, current release) {
	bucket, untouched := t.TempDir(), t.TempDir()
	s := &fixture{t, processtest.NewNode(t, "remote.url="+bucket, "storage.retention-interval=100ms")}
	s.with(old).Start()
	id := s.fillBucket(old)
	s.Crash()
	processtest.Must(t, os.CopyFS(untouched, os.DirFS(bucket)))

	s.with(current).Start()
	s.wantBucketsData(current)
	s.ctl(current, "remote flush --wait")
	s.Stop()
	s.with(old).Start() // a rollback reads what this build has uploaded
	s.wantEvents(history + 100)
	s.ctl(old, "remote verify events")
	s.Stop()

	restored := &fixture{t, processtest.NewNode(t, "remote.url="+untouched)}
	processtest.CLI{T: t, Program: restored.Program, Flags: slices.Concat([]string{"remote", "restore"}, restored.Arguments)}.
		Run(id + " --execute --data-dir " + restored.Data)
	restored.Start()
	restored.ctl(current, "upgrade finalize --execute")
	restored.wantBucketsData(current)
	restored.ctl(current, "remote flush --wait")
	restored.ctl(current, "remote verify events")
}

// fillBucket writes one of everything to tiered topics, and returns the cluster's ID.
func (s *fixture) fillBucket(r release) string {
	for _, topic := range []string{"events --config local.retention.bytes=0", "outcomes --config local.retention.bytes=0",
		"jobs.dead", "jobs --config dead.letter.topic=jobs.dead --config dedup.window.ms=1h"} {
		s.ctl(r, "topic create "+topic+" --partitions 1 --config remote.storage.enable=true")
	}
	client, ctx := s.Connect(), processtest.Context(s.T)
	must(0, processtest.ProduceNumbered(ctx, client, "events", 0, history))
	s.ctl(r, "consume events -g readers -n 10")
	for _, outcome := range []error{errRejected, nil, errRejected, nil, errRejected} {
		if err := s.transact(fmt.Sprint(outcome == nil), outcome); err != outcome {
			s.Fatalf("a transaction returned %v, want %v", err, outcome)
		}
	}

	// The acked job comes after the one that waits for a retry, so the queue's state has a gap.
	s.ctl(r, "produce jobs", "retrying", "acked", "rejected")
	worker := must(client.NewQueueConsumer("workers", pulsemq.QueueTopics("jobs")))
	must(0, must(worker.Poll(ctx)).Nack(time.Hour, "on purpose").Wait(ctx))
	must(0, must(worker.Poll(ctx)).Ack().Wait(ctx))
	must(0, must(worker.Poll(ctx)).Reject("on purpose").Wait(ctx))
	must(0, worker.Close(ctx))
	s.ctl(r, "consume jobs.dead --follow -n 1")
	s.ctl(r, "produce jobs --id once", "ready")
	s.ctl(r, "produce jobs --delay 1h", "scheduled")

	s.ctl(r, "remote flush --wait")
	for _, topic := range []string{"events", "outcomes"} {
		processtest.Eventually(s.T, func() error {
			p := must(client.Admin().DescribeRemote(ctx, topic))[0].Partitions[0]
			return cmp.Or(p.Err, process.Want(p.LocalStartOffset > 0, "nothing of %s is offloaded: %+v", topic, p))
		})
	}
	s.ctl(r, "remote flush --wait")
	return client.ClusterID()
}

func (s *fixture) wantEvents(next int64) {
	s.Helper()
	_, err := processtest.ReadNumbered(processtest.Context(s.T), s.Connect(), "events", 0, next)
	processtest.Must(s.T, err)
}

// wantBucketsData checks everything that fillBucket wrote, and appends to it.
func (s *fixture) wantBucketsData(r release) {
	s.wantEvents(history)
	s.AwaitMetric(1<<20, "pulsemq_remote_transferred_bytes_total", `operation="get"`)
	s.Ctl.Expect("group lag readers", `0 ^readers +events +0 +10 `)
	for _, how := range []string{"", "-g late --queue -n 4"} {
		if got := strings.ReplaceAll(s.ctl(r, "consume outcomes "+how), " ", ""); got != strings.Repeat("true\n", 4) {
			s.Fatalf("consume outcomes %s prints %q, want only the committed messages", how, got)
		}
	}
	s.Ctl.Expect("consume jobs.dead", `0 \Arejected\n\z`)
	s.Ctl.Expect("scheduled list jobs", `0 "scheduled"`)
	s.ctl(r, "produce jobs --id once", "duplicate")
	s.ctl(r, "produce jobs", "new")
	s.Ctl.Expect("consume jobs -g workers --queue -n 2", `0 \Aready\nnew\n\z`)
	s.Ctl.Expect("queue describe workers -o json", `0 "available":0,"leased":0,"delayed":1,"dying":0,"dead":0,`)

	must(0, s.transact("true", nil))
	must(0, processtest.ProduceNumbered(processtest.Context(s.T), s.Connect(), "events", history, history+100))
	s.wantEvents(history + 100)
}
