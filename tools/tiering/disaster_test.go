package tiering

import (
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
	"github.com/pulsemq/pulsemq/tools/process"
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

func (s *site) connect() *pulsemq.Client {
	s.t.Helper()
	client, err := pulsemq.Connect(s.t.Context(), s.brokers, pulsemq.ClientUser("ops", adminPassword))
	s.must(err)
	s.t.Cleanup(func() { _ = client.Close() })
	return client
}

func (s *site) startOrders(client *pulsemq.Client) *orderLoad {
	producer, err := client.NewProducer()
	s.must(err)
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
func (s *site) awaitOrders(l *orderLoad, more int64) {
	s.t.Helper()
	from := l.counts()
	s.await(func() error {
		for i, count := range l.counts() {
			if count < from[i]+more {
				return fmt.Errorf("partition %d has acknowledged only %d messages", i, count)
			}
		}
		return nil
	})
}

// wantOrders checks that each partition is a prefix of what was sent, with a length within bounds.
func (s *site) wantOrders(least, most [orderPartitions]int64) {
	s.t.Helper()
	for partition := range uint32(orderPartitions) {
		values := strings.Fields(s.ctl(fmt.Sprint("consume orders -p ", partition)))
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

// billedOffsets returns the offsets that the group "billing" has committed. A response can omit a
// partition whose leader is changing, so it waits until they account for all billed orders.
func (s *site) billedOffsets(client *pulsemq.Client) (offsets [orderPartitions]int64) {
	s.t.Helper()
	s.await(func() error {
		list, err := client.Admin().GroupOffsets(s.t.Context(), "billing")
		offsets = [orderPartitions]int64{}
		var sum int64
		for _, o := range list {
			offsets[o.Partition] = max(o.Committed, 0)
			sum += offsets[o.Partition]
		}
		if err != nil || sum != billedOrders {
			return fmt.Errorf("the group's offsets %+v don't add up to %d (error: %v)", list, billedOrders, err)
		}
		return nil
	})
	return offsets
}

// work sends one message of each kind, and consumes all but the last. Each kind depends on counters
// that a restore must not issue twice.
func (s *site) work(client *pulsemq.Client, tag string) {
	s.t.Helper()
	s.must(client.Transact(s.t.Context(), func(tx *pulsemq.Tx) error {
		return tx.Send(&pulsemq.Message{Topic: "events", Value: []byte("committed-" + tag)})
	}))
	s.ctl("produce events --delay 100ms", "delayed-"+tag)
	s.ctl("produce events --id "+tag, "unique-"+tag)
	s.wantOutput("consume events -g audit -n 3", "committed-"+tag, "delayed-"+tag, "unique-"+tag)

	s.ctl("produce jobs", "job-"+tag)
	s.rejectJob(client, "job-"+tag)
	s.wantOutput("consume jobs.dead -g support -n 1", "job-"+tag)
	s.ctl("produce prices -k "+tag, "price-"+tag)
}

// rejectJob checks the next job of the topic "jobs", and has it dead-lettered.
func (s *site) rejectJob(client *pulsemq.Client, want string) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), commandWait)
	defer cancel()
	worker, err := client.NewQueueConsumer("workers", pulsemq.QueueTopics("jobs"))
	s.must(err)
	job, err := worker.Poll(ctx)
	s.must(err)
	if string(job.Value) != want {
		s.t.Fatalf("the next job is %q, want %q", job.Value, want)
	}
	job.Reject("on purpose")
	s.must(worker.Close(ctx))
}

// restoreCluster destroys a cluster, restores it on a new node, and lets two more nodes join.
func (s *site) restoreCluster(lost *process.Cluster, id string, whileLost func()) *process.Cluster {
	s.t.Helper()
	for _, n := range lost.Nodes {
		n.Destroy()
	}
	whileLost()
	for _, n := range lost.Nodes {
		s.must(os.RemoveAll(n.Data))
	}
	if ids := s.clusters(); !slices.Contains(ids, id) {
		s.t.Fatalf("the bucket has the clusters %v, but not %s", ids, id)
	}
	c := s.newCluster()
	c.Client = lost.Client
	s.restore(id, c.Nodes[0].Data)
	s.must(c.Start())
	return c
}

func TestDestroyedClusterIsRestoredFromTheBucket(t *testing.T) {
	t.Parallel()
	s, secrets := newSite(t), t.TempDir()
	admin, password, shop := filepath.Join(secrets, "admin"), filepath.Join(secrets, "ops"), filepath.Join(secrets, "shop")
	s.must(errors.Join(os.WriteFile(admin, []byte("ops:"+adminPassword), 0o600),
		os.WriteFile(password, []byte(adminPassword), 0o600)))
	c := s.newCluster("--set", "security.admin-file="+admin) // later clusters get the user from the bucket
	c.Client = []pulsemq.ClientOption{pulsemq.ClientUser("ops", adminPassword)}
	s.login = []string{"--user", "ops", "--secret-file", password}
	s.must(c.Start())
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
		s.ctl(command)
	}
	client := s.connect()
	id, load := client.ClusterID(), s.startOrders(client)
	s.ctl("produce cache", "not-tiered")
	s.ctl("produce archive", objectOfOrders(0)...)
	s.ctl("produce events --delay 1h", "pending")
	s.work(client, "a")
	s.awaitOrders(load, largeOrders)
	s.ctl(fmt.Sprint("consume orders -g billing -n ", billedOrders))
	positions, flushed := s.billedOffsets(client), load.counts()
	s.ctl("remote flush --wait")
	s.awaitOrders(load, 10)

	c = s.restoreCluster(c, id, load.stop)
	client = s.connect()
	secondID := client.ClusterID()
	if secondID == id {
		t.Fatal("the restored cluster has no new ID")
	}
	s.wantOrders(flushed, load.counts())
	if got := s.billedOffsets(client); got != positions {
		t.Fatalf("the group is at %v, but was at %v", got, positions)
	}
	s.wantOutput("consume cache")
	s.wantShopsGrants(shop)
	s.work(client, "b")
	s.ctl("produce archive", objectOfOrders(1)...)

	// The new nodes have replicas of everything, so the restored node is no longer needed.
	s.awaitThreeReplicas(client)
	s.must(c.Nodes[0].Kill())
	s.wantOrders(flushed, load.counts())
	s.ctl("remote flush --wait")

	// The second restore inherits objects from two clusters.
	s.restoreCluster(c, secondID, func() { _ = client.Close() })
	client = s.connect()
	s.wantOrders(flushed, load.counts())
	s.ctl("produce events --id a", "duplicate")
	s.work(client, "c")
	s.wantOutput("consume prices", "price-a", "price-b", "price-c")
	s.wantOutput("consume jobs.dead", "job-a", "job-b", "job-c")
	s.wantOutput("consume archive", slices.Concat(objectOfOrders(0), objectOfOrders(1))...)
	s.wantShopsGrants(shop)
	s.awaitOutput("scheduled list events", "pending")
	s.awaitOutput("remote status archive", id+"/partitions/", secondID+"/partitions/")
	s.ctl("remote verify archive")
}

// wantShopsGrants checks that the user "shop" may produce to one topic, and that strangers may not.
func (s *site) wantShopsGrants(secret string) {
	s.t.Helper()
	shop, stranger := *s, *s
	shop.login, stranger.login = []string{"--user", "shop", "--secret-file", secret}, nil
	shop.ctl("produce cache", "allowed")
	if _, err := shop.tryCtl("produce orders", "forbidden"); !strings.Contains(fmt.Sprint(err), "permission on topic") {
		s.t.Fatalf("producing without a grant returns %v", err)
	}
	if _, err := stranger.tryCtl("produce cache", "forbidden"); !strings.Contains(fmt.Sprint(err), "Authentication is required") {
		s.t.Fatalf("producing without a user returns %v", err)
	}
}

func (s *site) awaitThreeReplicas(client *pulsemq.Client) {
	s.t.Helper()
	s.await(func() error {
		partitions, err := client.Admin().DescribeReplicas(s.t.Context())
		for _, p := range partitions {
			if len(p.Replicas) < 3 {
				return fmt.Errorf("a partition has too few replicas: %+v", p)
			}
		}
		return err
	})
	s.ctl("cluster health --exit-when-healthy")
}
