package tiering

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

const (
	orderPartitions = 3
	// orderBytes makes the first hundred orders of a partition too large for a restore point, so that
	// they go into objects. Later orders are small, which bounds the load.
	orderBytes  = 16 << 10
	largeOrders = 100
	// billedOrders is how many orders the group "billing" consumes.
	billedOrders = 50

	adminPassword = "correct-horse-battery-staple"
	tieredFlag    = " --config remote.storage.enable=true"
)

// order returns the value that belongs at an offset of a partition.
func order(partition uint32, offset int64) string {
	name := fmt.Sprintf("order-%d-%d", partition, offset)
	if offset >= largeOrders {
		return name
	}
	return name + strings.Repeat(".", orderBytes)
}

// objectOfOrders returns a partition's first orders, which are enough for an object.
func objectOfOrders(partition uint32) (values []string) {
	for offset := range int64(largeOrders + 5) {
		values = append(values, order(partition, offset))
	}
	return values
}

// orderLoad produces to each partition of the topic "orders", one message at a time.
type orderLoad struct {
	acknowledged [orderPartitions]atomic.Int64
	stop         func()
}

func (s *fixture) startOrders(client *pulsemq.Client) *orderLoad {
	producer, err := client.NewProducer()
	processtest.Must(s.t, err)
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	load := &orderLoad{stop: func() { cancel(); running.Wait(); _ = client.Close() }}
	s.t.Cleanup(load.stop)
	for partition := range uint32(orderPartitions) {
		running.Go(func() {
			pace := time.NewTicker(5 * time.Millisecond)
			defer pace.Stop()
			for offset := int64(0); ; offset++ {
				if _, err := producer.Send(ctx, &pulsemq.Message{Topic: "orders",
					Partition: pulsemq.PartitionNumber(partition), Value: []byte(order(partition, offset))}); err != nil {
					return
				}
				load.acknowledged[partition].Add(1)
				<-pace.C
			}
		})
	}
	return load
}

// counts returns the number of acknowledged messages in each partition.
func (l *orderLoad) counts() (counts [orderPartitions]int64) {
	for i := range counts {
		counts[i] = l.acknowledged[i].Load()
	}
	return counts
}

// awaitOrders waits until each partition has acknowledged more messages.
func (s *fixture) awaitOrders(l *orderLoad, more int64) {
	s.t.Helper()
	from := l.counts()
	for i := range from {
		processtest.Eventually(s.t, func() bool { return l.acknowledged[i].Load() >= from[i]+more })
	}
}

// wantOrders checks that each partition is a prefix of what was sent, with a length within bounds.
func (s *fixture) wantOrders(least, most [orderPartitions]int64) {
	s.t.Helper()
	for partition := range uint32(orderPartitions) {
		values := strings.Fields(s.ctl.Run(fmt.Sprint("consume orders -p ", partition)))
		for offset, value := range values {
			if value != order(partition, int64(offset)) {
				s.t.Fatalf("offset %d of partition %d has %.30q", offset, partition, value)
			}
		}
		// One more message may have been stored without being acknowledged.
		if n := int64(len(values)); n < least[partition] || n > most[partition]+1 {
			s.t.Fatalf("partition %d has %d messages, but %d were flushed and %d acknowledged", partition, n,
				least[partition], most[partition])
		}
	}
}

// billedOffsets returns the offsets that the group "billing" has committed.
func (s *fixture) billedOffsets(client *pulsemq.Client) (offsets [orderPartitions]int64) {
	s.t.Helper()
	list, err := client.Admin().GroupOffsets(processtest.Context(s.t), "billing")
	var sum int64
	for _, o := range list {
		offsets[o.Partition] = max(o.Committed, 0)
		sum += offsets[o.Partition]
	}
	if err != nil || sum != billedOrders {
		s.t.Fatalf("the group's offsets %+v don't add up to %d (error: %v)", list, billedOrders, err)
	}
	return offsets
}

// work sends one message of each kind, and consumes all but the last. Each kind depends on counters
// that a restore must not issue twice.
func (s *fixture) work(client *pulsemq.Client, tag string) {
	s.t.Helper()
	processtest.Must(s.t, client.Transact(s.t.Context(), func(tx *pulsemq.Tx) error {
		return tx.Send(&pulsemq.Message{Topic: "events", Value: []byte("committed-" + tag)})
	}))
	s.ctl.Run("produce events --delay 100ms", "delayed-"+tag)
	s.ctl.Run("produce events --id "+tag, "unique-"+tag)
	s.wantOutput("consume events -g audit -n 3", "committed-"+tag, "delayed-"+tag, "unique-"+tag)

	s.ctl.Run("produce jobs", "job-"+tag)
	s.rejectJob(client, "job-"+tag)
	s.wantOutput("consume jobs.dead -g support -n 1", "job-"+tag)
	s.ctl.Run("produce prices -k "+tag, "price-"+tag)
}

// rejectJob checks the next job of the topic "jobs", and has it dead-lettered.
func (s *fixture) rejectJob(client *pulsemq.Client, want string) {
	s.t.Helper()
	ctx := processtest.Context(s.t)
	worker, err := client.NewQueueConsumer("workers", pulsemq.QueueTopics("jobs"))
	processtest.Must(s.t, err)
	job, err := worker.Poll(ctx)
	processtest.Must(s.t, err)
	if string(job.Value) != want {
		s.t.Fatalf("the next job is %q, want %q", job.Value, want)
	}
	job.Reject("on purpose")
	processtest.Must(s.t, worker.Close(ctx))
}

// restoreCluster destroys a cluster, restores it on a new node, and lets two more nodes join.
func (s *fixture) restoreCluster(lost *processtest.Cluster, id string, login []string, whileLost func()) *processtest.Cluster {
	s.t.Helper()
	for _, n := range lost.Nodes {
		n.Destroy()
	}
	whileLost()
	for _, n := range lost.Nodes {
		processtest.Must(s.t, os.RemoveAll(n.Data))
	}
	if ids := s.clusters(); !slices.Contains(ids, id) {
		s.t.Fatalf("the bucket has the clusters %v, but not %s", ids, id)
	}
	c := s.newCluster()
	c.Client, s.ctl = lost.Client, c.Ctl.With(login...)
	s.restore(id, c.Nodes[0])
	c.Start()
	return c
}

func TestDestroyedClusterIsRestoredFromTheBucket(t *testing.T) {
	t.Parallel()
	s, secrets := newFixture(t), t.TempDir()
	admin, password, shop := filepath.Join(secrets, "admin"), filepath.Join(secrets, "ops"), filepath.Join(secrets, "shop")
	processtest.Must(s.t, errors.Join(os.WriteFile(admin, []byte("ops:"+adminPassword), 0o600),
		os.WriteFile(password, []byte(adminPassword), 0o600)))
	c := s.newCluster("security.admin-file=" + admin) // later clusters get the user from the bucket
	c.Client = []pulsemq.ClientOption{pulsemq.ClientUser("ops", adminPassword)}
	login := []string{"--user", "ops", "--secret-file", password}
	s.ctl = c.Ctl.With(login...)
	c.Start()
	for _, command := range []string{
		fmt.Sprint("topic create orders --partitions ", orderPartitions, tieredFlag),
		"topic create events --partitions 1 --config dedup.window.ms=1h" + tieredFlag,
		"topic create prices --partitions 1 --config cleanup.policy=compact" + tieredFlag,
		"topic create jobs.dead --partitions 1" + tieredFlag,
		"topic create jobs --partitions 1 --config dead.letter.topic=jobs.dead" + tieredFlag,
		"topic create archive --partitions 1" + tieredFlag,
		"topic create cache --partitions 1",
		"user create shop --save " + shop,
		"grant produce cache --to shop",
	} {
		s.ctl.Run(command)
	}
	client := c.Connect()
	id, load := client.ClusterID(), s.startOrders(client)
	s.ctl.Run("produce cache", "not-tiered")
	s.ctl.Run("produce archive", objectOfOrders(0)...)
	s.ctl.Run("produce events --delay 1h", "pending")
	s.work(client, "a")
	s.awaitOrders(load, largeOrders)
	s.ctl.Run(fmt.Sprint("consume orders -g billing -n ", billedOrders))
	positions, flushed := s.billedOffsets(client), load.counts()
	s.ctl.Run("remote flush --wait")
	s.awaitOrders(load, 10)

	c = s.restoreCluster(c, id, login, load.stop)
	client = c.Connect()
	secondID := client.ClusterID()
	if secondID == id {
		t.Fatal("the restored cluster has no new ID")
	}
	s.wantOrders(flushed, load.counts())
	if got := s.billedOffsets(client); got != positions {
		t.Fatalf("the group is at %v, but was at %v", got, positions)
	}
	s.wantOutput("consume cache")
	s.wantShopsGrants(c, shop)
	s.work(client, "b")
	s.ctl.Run("produce archive", objectOfOrders(1)...)

	// The new nodes have replicas of everything, so the restored node is no longer needed.
	s.awaitThreeReplicas(client)
	c.Nodes[0].Crash()
	s.wantOrders(flushed, load.counts())
	s.ctl.Run("remote flush --wait")

	// The second restore inherits objects from two clusters.
	c = s.restoreCluster(c, secondID, login, func() { _ = client.Close() })
	client = c.Connect()
	s.wantOrders(flushed, load.counts())
	s.ctl.Run("produce events --id a", "duplicate")
	s.work(client, "c")
	s.wantOutput("consume prices", "price-a", "price-b", "price-c")
	s.wantOutput("consume jobs.dead", "job-a", "job-b", "job-c")
	s.wantOutput("consume archive", slices.Concat(objectOfOrders(0), objectOfOrders(1))...)
	s.wantShopsGrants(c, shop)
	s.ctl.Expect("scheduled list events", "0 pending")
	for _, cluster := range []string{id, secondID} {
		s.ctl.Expect("remote status archive", "0 "+cluster+"/partitions/")
	}
	s.ctl.Run("remote verify archive")
}

// wantShopsGrants checks that the user "shop" may produce to one topic, and that strangers may not.
func (s *fixture) wantShopsGrants(c *processtest.Cluster, secret string) {
	s.t.Helper()
	shop := c.Ctl.With("--user", "shop", "--secret-file", secret)
	shop.Run("produce cache", "allowed")
	shop.Expect("produce orders", "1 permission on topic", "forbidden")
	c.Ctl.Expect("produce cache", "1 Authentication is required", "forbidden")
}

func (s *fixture) awaitThreeReplicas(client *pulsemq.Client) {
	s.t.Helper()
	processtest.Eventually(s.t, func() error {
		partitions, err := client.Admin().DescribeReplicas(s.t.Context())
		few := slices.ContainsFunc(partitions, func(p pulsemq.PartitionReplicas) bool { return len(p.Replicas) < 3 })
		return cmp.Or(err, processtest.Want(!few, "some partitions have too few replicas: %+v", partitions))
	})
	s.ctl.Run("cluster health --exit-when-healthy")
}
