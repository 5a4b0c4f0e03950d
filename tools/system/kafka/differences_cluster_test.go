package kafka

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// failingNode is the node that goes down.
const failingNode = 3

// comparedCluster is three nodes of PulseMQ or Kafka. Node N is in rack rN.
type comparedCluster struct {
	addresses []string          // for anonymous clients, by node
	sasl      string            // node 1's address for users
	passwords map[string]string // of the users admin and app

	// These functions control failingNode.
	start, kill, terminate func()
	down                   bool
}

func (c *comparedCluster) crash() {
	c.kill()
	c.down = true
}

// ensureRunning restarts failingNode if it is down, and waits until every node lists all three.
func (c *comparedCluster) ensureRunning(t *testing.T) {
	if c.down {
		c.start()
		c.down = false
	}
	for _, address := range c.addresses {
		processtest.Eventually(t, func() error {
			probe, err := net.Dial("tcp", address)
			if err != nil {
				return err
			}
			return probe.Close()
		}, syscall.ECONNREFUSED)
		awaitBrokers(t, &broker{kafka: address}, len(c.addresses))
	}
}

func startComparedPulseMQ(t *testing.T) *comparedCluster {
	admin := filepath.Join(t.TempDir(), "admin")
	must(t, os.WriteFile(admin, []byte("admin:"+adminSecret), 0o600))
	cluster, nodes := newCluster(t, "broker.shards=2", "memory.limit=1GiB", "storage.retention-interval=500ms",
		"storage.compaction-interval=500ms", "security.login=optional", "security.admin-file="+admin)
	failing := nodes[failingNode-1]
	c := &comparedCluster{sasl: nodes[0].kafka, start: func() { failing.Start() }, kill: failing.Crash, terminate: failing.Stop}
	for i, b := range nodes {
		b.Set(fmt.Sprint("broker.rack=r", i+1))
		c.addresses = append(c.addresses, b.kafka)
	}
	startNodes(t, cluster, nodes)
	c.passwords = map[string]string{"admin": adminSecret, "app": nodes[0].createUser("app")}
	return c
}

func startComparedKafka(t *testing.T) *comparedCluster {
	c := &comparedCluster{passwords: map[string]string{"admin": adminSecret, "app": adminSecret}}
	var controllers, voters []string
	for i := range 3 {
		controllers = append(controllers, freePort(t))
		voters = append(voters, fmt.Sprintf("%d@127.0.0.1:%s", i+1, controllers[i]))
	}
	for i, controller := range controllers {
		port, sasl := freePort(t), "127.0.0.1:"+freePort(t)
		command := []string{"env", "KAFKA_HEAP=384M", "KAFKA_JVM_FLAGS=-XX:TieredStopAtLevel=1 -XX:+UseSerialGC",
			"./run-kafka", installed(t), t.TempDir(), port, controller,
			fmt.Sprint("node.id=", i+1), fmt.Sprint("broker.rack=r", i+1), "controller.quorum.voters=" + strings.Join(voters, ","),
			fmt.Sprintf("listeners=PLAINTEXT://127.0.0.1:%s,CONTROLLER://127.0.0.1:%s,SASL_PLAINTEXT://%s", port, controller, sasl),
			"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT",
			"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
			"super.users=User:ANONYMOUS;User:admin", "sasl.enabled.mechanisms=PLAIN",
			fmt.Sprintf("listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_admin=%q user_app=%[1]q;", adminSecret),
			"replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector", "auto.create.topics.enable=false",
			"offsets.topic.replication.factor=3", "offsets.topic.num.partitions=3",
			"transaction.state.log.replication.factor=3", "transaction.state.log.num.partitions=3",
			"share.coordinator.state.topic.replication.factor=3", "share.coordinator.state.topic.num.partitions=3",
			// The remaining settings only save time and memory.
			"log.initial.task.delay.ms=0", "log.retention.check.interval.ms=500", "log.cleaner.backoff.ms=500",
			"log.cleaner.dedupe.buffer.size=4194304", "transaction.abort.timed.out.transaction.cleanup.interval.ms=1000",
			"group.consumer.min.heartbeat.interval.ms=1000", "group.consumer.heartbeat.interval.ms=1000",
			"group.share.min.heartbeat.interval.ms=1000", "group.share.heartbeat.interval.ms=1000"}
		node := launch(t, command...)
		signal := func(s syscall.Signal) {
			must(t, node.Process.Signal(s))
			_ = node.Wait() // it reports the signal
		}
		switch c.addresses = append(c.addresses, "127.0.0.1:"+port); i + 1 {
		case 1:
			c.sasl = sasl
		case failingNode:
			c.start = func() { node = launch(t, command...) }
			c.kill, c.terminate = func() { signal(syscall.SIGKILL) }, func() { signal(syscall.SIGTERM) }
		}
	}
	return c
}
