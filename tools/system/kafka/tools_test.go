package kafka

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/pulsemq/pulsemq/tools/system/process"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// tool runs one of Kafka's against the broker.
func (b *broker) tool(class, arguments, want string) {
	b.t.Helper()
	got := run(b.t, slices.Concat(java(b.t, "kafka", "org.apache.kafka.tools."+class),
		strings.Fields(arguments), []string{"--bootstrap-server", b.kafka})...)
	if !strings.Contains(got, want) || strings.Contains(got, "Exception") {
		b.t.Errorf("%s %s: want %q in\n%s", class, arguments, want, got)
	}
}

// The classes behind kafka-topics.sh and the other scripts do what operators use them for.
func TestTools(t *testing.T) {
	installed(t)
	b := startBroker(t)
	const configs, groups = "ConfigCommand", "consumer.group.ConsumerGroupCommand"
	b.tool("TopicCommand", "--create --topic orders --partitions 1", "Created topic orders")
	b.tool("TopicCommand", "--alter --topic orders --partitions 2", "")
	b.tool(configs, "--alter --topic orders --add-config retention.ms=3600000", "Completed")
	b.tool(configs, "--describe --all --broker 1", "auto.create.topics.enable=false")
	b.tool("TopicCommand", "--describe",
		"PartitionCount: 2 ReplicationFactor: 1 Configs: retention.ms=3600000")
	spread(t, b, "orders", "one")
	b.tool("consumer.ConsoleConsumer", "--topic orders --group g --from-beginning --max-messages 1",
		"one")
	b.tool("GetOffsetShell", "--topic orders", "orders:0:1")
	b.tool("LogDirsCommand", "--describe", `"partition":"orders-1"`)
	b.tool(groups, "--group g --reset-offsets --to-earliest --all-topics --execute", "g orders 0 0")
	b.tool(groups, "--describe --all-groups", "g orders 0 0 1 1")
	b.tool(groups, "--delete --group g", "successful")
}

// A Streams application that is killed goes on, on another machine, from its changelog.
func TestStreams(t *testing.T) {
	installed(t)
	t.Run("windows", func(t *testing.T) {
		testStreams(t, "Streams", "KSTREAM-AGGREGATE-STATE-STORE-0000000002")
	})
	t.Run("versioned", func(t *testing.T) { testStreams(t, "Versioned", "counts") })
}

func testStreams(t *testing.T, class, store string) {
	b := startBroker(t)
	admin := newClient(t, b)
	createTopic(t, admin, "smoke", 2)
	for _, count := range []int{2, 4} {
		spread(t, b, "smoke", "word", "word")
		app := launch(t, java(t, "kafka", class, b.kafka, t.TempDir())...)
		processtest.Eventually(t, func() bool {
			return slices.Contains(app.printed(), fmt.Sprint("word=", count))
		})
		awaitCommitted(t, admin, "smoke", "smoke", count)
		awaitCommitted(t, admin, "smoke", "smoke-"+store+"-repartition", count)
		must(t, app.Process.Kill())
	}
}

const connectWorker = "org.apache.kafka.connect.cli.ConnectDistributed"

// startConnect starts a distributed Connect worker with a connector.
func startConnect(t *testing.T, b *broker, connector string) *program {
	rest, file := configureConnect(t, b.kafka, 1, "group.id=workers", "offset.flush.interval.ms=200",
		"plugin.path="+installed(t)+"/plugins")
	worker := launch(t, java(t, "kafka", connectWorker, file)...)
	createConnector(t, rest, connector)
	return worker
}

// configureConnect writes a worker's settings, and returns the URL of its REST API and the file.
func configureConnect(t *testing.T, addresses string, replicas int, settings ...string) (rest, file string) {
	rest, file = "http://127.0.0.1:"+freePort(t), filepath.Join(t.TempDir(), "worker.properties")
	settings = append(settings, "bootstrap.servers="+addresses, "listeners="+rest,
		"plugin.discovery=service_load",
		"key.converter=org.apache.kafka.connect.storage.StringConverter",
		"value.converter=org.apache.kafka.connect.storage.StringConverter")
	for _, topic := range []string{"config", "offset", "status"} {
		settings = append(settings, topic+".storage.topic="+topic,
			fmt.Sprint(topic, ".storage.replication.factor=", replicas))
	}
	must(t, os.WriteFile(file, []byte(strings.Join(settings, "\n")), 0o600))
	return rest, file
}

func createConnector(t *testing.T, rest, connector string) {
	processtest.Eventually(t, func() error {
		r, err := process.Request(t.Context(), rest, "GET /health", nil)
		return cmp.Or(err, processtest.Want(r.Code == http.StatusOK, "Kafka Connect is starting: %v", r))
	}, syscall.ECONNREFUSED)
	processtest.API{T: t, Base: rest}.Expect("POST /connectors "+connector, "201")
}

// A distributed Connect worker makes its topics, forms its group and runs a connector.
func TestConnect(t *testing.T) {
	installed(t)
	b := startBroker(t)
	admin := newClient(t, b)
	createTopic(t, admin, "smoke", 1)
	worker := startConnect(t, b,
		`{"name": "print", "config": {"connector.class": "PrintSink", "topics": "smoke"}}`)
	spread(t, b, "smoke", "through-connect")
	awaitCommitted(t, admin, "connect-print", "smoke", 1)
	if !slices.Contains(worker.printed(), "through-connect") {
		t.Errorf("the connector printed %s", worker.printed())
	}
}

// The calls are those of Kafbat UI, AKHQ and Kafdrop, and the two errors those that they expect.
func TestRequestsFromKafkaConsoles(t *testing.T) {
	installed(t)
	b := startBroker(t)
	admin := newClient(t, b)
	createTopic(t, admin, "orders", 1)
	consume(t, newMember(t, b, "first"), spread(t, b, "orders", "a")...)
	awaitCommitted(t, admin, "billing", "orders", 1)
	const want = "controller=1 operations=7 features=[transaction.version:2] " +
		"quorum=UnsupportedVersionException acls=SecurityDisabledException topics=[orders] " +
		"in-sync=1 sizes=[orders-0] end=1 groups=1 members=1 committed=1 " +
		"deletion=true clone=1 from-kafka=1"
	if got := run(t, java(t, "kafka", "Console", b.kafka)...); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// kcat lists, produces with each codec, looks up a time, and goes on in its group after a crash.
func TestKcat(t *testing.T) {
	installed(t)
	if _, err := exec.LookPath("kcat"); err != nil {
		t.Skip("kcat is not installed")
	}
	b, file := startBroker(t, "topics.auto-create=true"), filepath.Join(t.TempDir(), "lines")
	kcat := func(arguments, want string, more ...string) {
		t.Helper()
		got := run(t, append(strings.Fields("kcat -q -b "+b.kafka+" "+arguments), more...)...)
		if !strings.HasSuffix(got, want) {
			t.Fatalf("kcat %s: got %q, want %q", arguments, got, want)
		}
	}
	for _, codec := range []string{"none", "gzip", "snappy", "lz4", "zstd"} {
		must(t, os.WriteFile(file, []byte(codec+":"+strings.Repeat("x", 1000)+"\n"), 0o600))
		kcat("-P -t orders -K : -H from=kcat -z "+codec+" -l", "", file)
	}
	kcat("-L", "partition 0, leader 1, replicas: 1, isrs: 1")
	kcat("-Q -t orders:0:1", "orders [0] offset 0")
	kcat("-C -t orders -o -1 -e -f %o,%S,%h", "4,1000,from=kcat")
	const member = "-G billing -X auto.offset.reset=earliest -f %k, "
	kcat(member+"-e orders", "none,gzip,snappy,lz4,zstd,")
	b.restart()
	kcat("-P -t orders -k later", "", file)
	kcat(member+"-c 1 orders", "later,")
}
