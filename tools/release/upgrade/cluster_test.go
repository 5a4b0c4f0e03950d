package upgrade

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/admin/report"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

var clusterSeed = flag.Uint64("cluster-seed", 0, "also upgrade clusters, with the faults that this seed picks")

// A cluster is upgraded, rolled back and upgraded again under load. Whenever a node changes its release,
// another one is down or cut off, so a majority often needs both releases.
func TestClusterUpgradeUnderFaults(t *testing.T) {
	if *clusterSeed == 0 {
		t.Skip("it takes minutes: make upgrade-cluster")
	}
	old, current := previousRelease(t), currentRelease(t)
	c := startCluster(t, old)
	for _, to := range []release{current, old, current} {
		c.roll(to)
		c.load.checkMessages()
	}
	c.Ctl.Run("upgrade finalize --execute")
	for _, n := range c.Nodes {
		c.restart(n, current)
		c.next("none")
	}
	c.load.finish()
	c.checkBucket()
}

// cluster is three nodes under load.
type cluster struct {
	*testing.T
	*processtest.Cluster
	network network
	load    *load
	random  *rand.Rand
	faults  int // so far
}

func startCluster(t *testing.T, r release) *cluster {
	c := &cluster{T: t, random: rand.New(rand.NewPCG(*clusterSeed, uint64(r.level)))}
	c.Cluster = processtest.NewCluster(t, 3, "storage.retention-interval=1s", "remote.url="+t.TempDir(), "remote.restore.point.ms=10s")
	for _, n := range c.Nodes {
		proxy := c.network.attach(n)
		t.Cleanup(func() { proxy.Close() })
		r.install(n.Node)
	}
	t.Cleanup(func() { c.network.isolated.Store(0) })
	c.Start()
	ctl := processtest.CLI{T: t, Program: r.dir + "/pulsectl", Flags: c.Ctl.Flags}
	const tiering = " --config remote.storage.enable=true --config local.retention.bytes=0"
	const queue = " --config queue.max.deliveries=unlimited --config queue.ack.timeout.ms=5000"
	for _, topic := range []string{eventsTopic, deadTopic, invoicesTopic, receiptsTopic, ordersTopic + queue,
		jobsTopic + queue + " --config dead.letter.topic=" + deadTopic} {
		ctl.Run(fmt.Sprintf("topic create %s --partitions %d --config segment.ms=5s%s", topic, partitions, tiering))
	}
	c.load = startLoad(t, c.Connect())
	c.load.awaitProgress()
	return c
}

// roll takes all nodes to a release, in the order that the manual prescribes.
func (c *cluster) roll(to release) {
	var build report.Build
	must(0, json.Unmarshal([]byte(processtest.CLI{T: c.T, Program: to.dir + "/pulsemq"}.Run("version -o json")), &build))
	for range c.Nodes {
		c.restart(c.Nodes[must(strconv.Atoi(c.next(build.Version)))-1], to)
	}
	if left := c.next(build.Version); left != "" {
		c.Fatalf("all nodes run %s, but node %s is named as the next", build.Version, left)
	}
}

// next waits until the cluster is healthy, and returns a node that doesn't run a version.
func (c *cluster) next(version string) string {
	return strings.TrimSpace(c.Ctl.Run("upgrade next --wait --to " + version))
}

// restart starts a node with a release while another node has a fault.
func (c *cluster) restart(n *processtest.Node, to release) {
	c.Ctl.Run("remote flush") // uploads are in progress when the fault begins
	other := c.Nodes[(n.ID+c.random.IntN(2))%len(c.Nodes)]
	cut, lags, crashes := c.faults%2 == 0, c.random.IntN(2) == 0, c.random.IntN(2) == 0
	c.faults++
	c.Logf("node %d goes to level %d (crash: %v) without node %d (cut off: %v, lags: %v)",
		n.ID, to.level, crashes, other.ID, cut, lags)
	heal := func() { other.Start() }
	if cut {
		c.network.isolated.Store(int32(other.ID))
		heal = func() { c.network.isolated.Store(0) }
	} else {
		other.Crash()
	}
	if lags {
		c.load.awaitProgress()
	}
	if crashes {
		n.Crash()
	} else {
		n.Stop()
	}
	to.install(n.Node)
	n.Start()
	c.load.awaitProgress()
	connected := fmt.Sprintf(`"node":%d,"dialed":`, other.ID)
	if strings.Contains(n.Logged(), connected) {
		c.Fatalf("node %d has reached node %d during its fault", n.ID, other.ID)
	}
	heal()
	n.AwaitLog(connected)
}

// checkBucket checks that messages were offloaded, and that the bucket has them all.
func (c *cluster) checkBucket() {
	c.Ctl.Run("remote flush --wait")
	for _, topic := range []string{eventsTopic, jobsTopic, deadTopic, ordersTopic, invoicesTopic, receiptsTopic} {
		c.Ctl.Run("remote verify " + topic)
	}
	for _, p := range must(c.load.client.Admin().DescribeRemote(processtest.Context(c.T), eventsTopic))[0].Partitions {
		processtest.Must(c.T, cmp.Or(p.Err, processtest.Want(p.LocalStartOffset > 0, "nothing is offloaded: %+v", p)))
	}
}
