package kafka

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
)

var (
	suites = flag.Bool("suites", false, "run all that has passed of the clients' own test suites")
	retry  = flag.Bool("retry", false,
		"with -suites: run the other tests, and note those that pass")
)

// row is a line of a table in the directory suites: a test, and "passed" or why not.
var row = regexp.MustCompile("(?m)^\\| `([\\w/]+)` \\| (.*) \\|$")

// runSuite runs the tests that a table names. passed is what the output of one says then.
func runSuite(t *testing.T, table string, passed func(name string) *regexp.Regexp,
	command func(ctx context.Context, t *testing.T, name string) *exec.Cmd) {
	text, err := os.ReadFile(table)
	must(t, err)
	var writing sync.Mutex
	for _, r := range row.FindAllStringSubmatch(string(text), -1) {
		name, result := r[1], r[2]
		if strings.HasPrefix(result, "left out") || strings.HasPrefix(result, "passed") == *retry ||
			!*suites && result != "passed; in CI" {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(t.Context(), 8*responseWait)
			defer cancel()
			out, err := command(ctx, t, name).CombinedOutput()
			must(t, os.WriteFile(filepath.Join(t.ArtifactDir(), "output"), out, 0o644))
			if err != nil || !passed(name).Match(out) {
				t.Fatalf("%v\n%s", err, out[max(0, len(out)-2000):])
			}
			if *retry {
				writing.Lock()
				defer writing.Unlock()
				now, err := os.ReadFile(table)
				must(t, err)
				must(t, os.WriteFile(table,
					[]byte(strings.Replace(string(now), r[0], "| `"+name+"` | passed |", 1)),
					0o644))
			}
		})
	}
}

// asKafka are the settings in which the suites expect Kafka's behavior.
var asKafka = []string{"memory.limit=2GiB", "partitions.default-count=4"}

const adminSecret = "a-secret-of-this-test-alone"

// startGuarded starts a broker that requires logins and has the user admin.
func startGuarded(t *testing.T, settings ...string) *broker {
	file := filepath.Join(t.TempDir(), "admin")
	must(t, os.WriteFile(file, []byte("admin:"+adminSecret), 0o600))
	return startBroker(t, append(settings, "security.admin-file="+file)...)
}

// oldProtocol after a test's name runs it with the transaction protocol from before KIP-890.
const oldProtocol = "/without_KIP_890"

func TestSuiteOfFranzGo(t *testing.T) {
	installed(t) // its timeouts are too short to run beside all other packages'
	b := startBroker(t, append(asKafka, "producer.max-batch-bytes=16MiB")...)
	guarded := startGuarded(t)
	program := filepath.Join(t.TempDir(), "kgo.test")
	if out, err := exec.Command("go", "test", "-c", "-vet=off", "-o", program,
		"github.com/twmb/franz-go/pkg/kgo").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	runSuite(t, "suites/franz-go.md", func(name string) *regexp.Regexp {
		return regexp.MustCompile("--- PASS: " + strings.TrimSuffix(name, oldProtocol) + " ")
	}, func(ctx context.Context, t *testing.T, name string) *exec.Cmd {
		address := b.kafka
		name, old := strings.CutSuffix(name, oldProtocol)
		if old {
			address = startWithoutFeatures(t, asKafka...)
		}
		c := exec.CommandContext(ctx, program, "-test.v", "-test.run", "^"+name+"$")
		c.Env = append(os.Environ(), "KGO_SEEDS="+address, "KGO_TEST_RF=1",
			"KGO_TEST_RECORDS=20000",
			"KGO_LOG_LEVEL=none", "KGO_TEST_SCRAM=admin:"+adminSecret,
			"KGO_TEST_SCRAM_SEEDS="+guarded.kafka)
		return c
	})
}

func TestSuiteOfLibrdkafka(t *testing.T) {
	if !*suites {
		t.Skip("make kafka-suites runs this")
	}
	source, dir := installed(t)+"/librdkafka", t.TempDir()
	must(t, os.Mkdir(dir+"/bin", 0o700))
	for script, class := range map[string]string{"topics": "TopicCommand",
		"configs": "ConfigCommand", "acls": "AclCommand"} {
		must(t, os.WriteFile(dir+"/bin/kafka-"+script+".sh",
			fmt.Appendf(nil, "#!/bin/sh\nexec '%s' \"$@\"\n",
				strings.Join(java(t, "kafka", "org.apache.kafka.tools."+class), "' '")), 0o700))
	}
	// 0098 compiles and runs a Java producer of its own.
	must(t, os.Symlink(installed(t)+"/kafka", dir+"/libs"))
	must(t, os.WriteFile(dir+"/bin/kafka-run-class.sh", []byte(
		"#!/bin/sh\nexec java -XX:TieredStopAtLevel=1 -cp \"$CLASSPATH:$KAFKA_PATH/libs/*\" \"$@\"\n"), 0o700))
	runSuite(t, "suites/librdkafka.md", func(name string) *regexp.Regexp {
		if _, subtest, ok := strings.Cut(name, "/"); ok {
			return regexp.MustCompile(subtest + `.*: PASS`)
		}
		// One that took no time has left out all its parts.
		return regexp.MustCompile(name + ` *\| +PASSED \| +[0.]*[1-9]`)
	}, func(ctx context.Context, t *testing.T, name string) *exec.Cmd {
		address, scenario := brokerForLibrdkafka(t, name)
		conf := filepath.Join(t.TempDir(), "test.conf")
		settings := "test.timeout.multiplier=3\nbootstrap.servers=" + address + "\n"
		if needsLogin.MatchString(name) {
			settings += "security.protocol=sasl_plaintext\nsasl.mechanism=SCRAM-SHA-256\n" +
				"sasl.username=admin\nsasl.password=" + adminSecret + "\n"
		}
		must(t, os.WriteFile(conf, []byte(settings), 0o600))
		// -L: only tests that use a broker
		c := exec.CommandContext(ctx, "./test-runner", "-L", "-p1")
		c.Dir = source + "/tests"
		c.Env = append(os.Environ(), "TESTS="+name[:4], "TEST_KAFKA_VERSION=4.2.0", "CI=true",
			"RDKAFKA_TEST_CONF="+conf, "KAFKA_PATH="+dir, "TEST_SCENARIO="+scenario,
			"BROKERS="+address, "LD_LIBRARY_PATH="+source+"/src:"+source+"/src-cpp")
		if _, subtest, ok := strings.Cut(name, "/"); subtest == "read_committed" {
			c.Env = append(c.Env, "SUBTESTS=isolation.level="+subtest)
		} else if ok {
			c.Env = append(c.Env, "SUBTESTS=do_test_"+subtest+":")
		}
		return c
	})
}

// needsLogin matches librdkafka's tests that run as an administrator of a broker with authentication.
var needsLogin = regexp.MustCompile("Acls$|ScramCredentials$|authorized_ops$")

// brokerForLibrdkafka starts what a test expects. Each has its own: their patterns match each
// other's topics.
func brokerForLibrdkafka(t *testing.T, name string) (address, scenario string) {
	if needsLogin.MatchString(name) {
		return startGuarded(t, append(asKafka, "topics.auto-create=true")...).kafka, "default"
	}
	switch name {
	case "0109_auto_create_topics", "0115_producer_auth", "0119_consumer_auth":
		return startWithLoginProxy(t, append(asKafka, "topics.auto-create=true")...), "default"
	case "0077_compaction":
		return startBroker(t, append(asKafka, "storage.compaction-interval=100ms")...).kafka, "default"
	case "0107_topic_recreate", "0111_delay_create_topics":
		return startCluster(t)[0].kafka, "noautocreate"
	case "0098_consumer_txn", "0103_transactions":
		return startClusterWith(t, append(asKafka, "topics.auto-create=true"), nil)[0].kafka, "default"
	case "0045_subscribe_update_topic_remove", "0045_subscribe_update_non_exist_and_partchange":
		return startBroker(t, asKafka...).kafka, "noautocreate"
	}
	return startBroker(t, append(asKafka, "topics.auto-create=true",
		"kafka.initial-rebalance-delay=3s")...).kafka, "default"
}
