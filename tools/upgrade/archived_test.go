package upgrade

import (
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/process/processtest"
)

// The source is a cluster, because pulsectl spreads its requests over the nodes.
func TestEarlierToolsCopyArchivedJobsOrFail(t *testing.T) {
	earlier := sources(t)
	c, ctx := processtest.StartCluster(t, 3, "kafka.port=0", "storage.retention-interval=100ms"), processtest.Context(t)
	c.Ctl.Run("queue create emails --partitions 1")
	c.Ctl.Run("topic create jobs --partitions 1")
	c.Ctl.Run("produce jobs", "invalid")
	client := c.Connect()
	worker := must(client.NewQueueConsumer("workers", pulsemq.QueueTopics("jobs")))
	must(worker.Poll(ctx)).Reject("on purpose")
	must(0, worker.Close(ctx))
	c.Ctl.Run("topic alter jobs --config retention.ms=1s")
	processtest.Eventually(t, func() bool { // only the archive has the job then
		return must(client.Admin().DescribeTopic(ctx, "jobs")).Partitions[0].LogStartOffset == 1
	})

	for _, s := range earlier {
		if s.level < core.LevelJobs { // its retention deleted dead jobs
			continue
		}
		t.Run(s.version, func(t *testing.T) {
			backup, promotion, wait := "0 includes 1 archived dead job", "0 jobs", ""
			if s.level < core.LevelOperations {
				backup, promotion, wait = "1 a backup would omit them", "1 nothing was promoted.*UNSUPPORTED_VERSION", " --wait 5s"
			}
			old := processtest.CLI{T: t, Program: s.build(t).dir + "/pulsectl", Flags: c.Ctl.Flags}
			old.Expect("backup "+t.TempDir(), backup)
			old.Run("backup " + t.TempDir() + " emails")
			for _, command := range []string{"queue list", "queue describe workers", "dlq list", "topic describe jobs"} {
				old.Run(command)
			}

			destination, from := processtest.Start(t), "--from=kafka://"+c.Nodes[0].Kafka
			old.Flags = destination.Ctl.Flags
			mirror := old.Command("mirror", "run", "--topic=jobs", from)
			must(0, mirror.Start())
			defer func() { _, _ = mirror.Process.Kill(), mirror.Wait() }()
			admin := destination.Connect().Admin()
			processtest.Eventually(t, func() bool { return len(must(admin.GroupOffsets(t.Context(), "workers"))) == 1 })
			old.Expect("mirror promote --execute --quiet-period 0s --topic=jobs "+from+wait, promotion)
		})
	}
}
