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

// row is a line of a table in the folder suites: a test, and "passed" or why not.
var row = regexp.MustCompile("(?m)^\\| `(\\w+)` \\| (.*) \\|$")

// runSuite runs the tests that a table names. passed is what the output of one says then.
func runSuite(t *testing.T, table string, passed func(name string) *regexp.Regexp,
	command func(ctx context.Context, name string) *exec.Cmd) {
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
			ctx, cancel := context.WithTimeout(t.Context(), 8*answerWait)
			defer cancel()
			out, err := command(ctx, name).CombinedOutput()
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

// asKafka are the settings in which the suites expect Kafka's behaviour.
var asKafka = []string{"memory.limit=2GiB", "partitions.default-count=4"}

func TestSuiteOfFranzGo(t *testing.T) {
	const login = "admin:a-secret-of-this-test-alone"
	admin := filepath.Join(t.TempDir(), "admin")
	must(t, os.WriteFile(admin, []byte(login), 0o600))
	b := startBroker(t, append(asKafka, "producer.max-batch-bytes=8MiB")...)
	guarded := startBroker(t, "security.admin-file="+admin)
	program := filepath.Join(t.TempDir(), "kgo.test")
	if out, err := exec.Command("go", "test", "-c", "-vet=off", "-o", program,
		"github.com/twmb/franz-go/pkg/kgo").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	runSuite(t, "suites/franz-go.md", func(name string) *regexp.Regexp {
		return regexp.MustCompile("--- PASS: " + name + " ")
	}, func(ctx context.Context, name string) *exec.Cmd {
		c := exec.CommandContext(ctx, program, "-test.v", "-test.run", "^"+name+"$")
		c.Env = append(os.Environ(), "KGO_SEEDS="+b.kafka, "KGO_TEST_RF=1",
			"KGO_TEST_RECORDS=20000",
			"KGO_LOG_LEVEL=none", "KGO_TEST_SCRAM="+login, "KGO_TEST_SCRAM_SEEDS="+guarded.kafka)
		return c
	})
}

func TestSuiteOfLibrdkafka(t *testing.T) {
	if !*suites {
		t.Skip("make kafka-suites runs this")
	}
	source, folder := installed(t)+"/librdkafka", t.TempDir()
	b := startBroker(t, append(asKafka, "topics.auto-create=true",
		"kafka.initial-rebalance-delay=3s")...)
	must(t, os.WriteFile(folder+"/test.conf", []byte("bootstrap.servers="+b.kafka+"\n"), 0o600))
	must(t, os.Mkdir(folder+"/bin", 0o700))
	for script, class := range map[string]string{"topics": "TopicCommand",
		"configs": "ConfigCommand"} {
		must(t, os.WriteFile(folder+"/bin/kafka-"+script+".sh",
			fmt.Appendf(nil, "#!/bin/sh\nexec '%s' \"$@\"\n",
				strings.Join(java(t, "kafka", "org.apache.kafka.tools."+class), "' '")), 0o700))
	}
	runSuite(t, "suites/librdkafka.md", func(name string) *regexp.Regexp {
		return regexp.MustCompile(name + ` *\| +PASSED`)
	}, func(ctx context.Context, name string) *exec.Cmd {
		c := exec.CommandContext(ctx, "./test-runner", "-Q", "-L") // quick, and not the local tests
		c.Dir = source + "/tests"
		c.Env = append(os.Environ(), "TESTS="+name[:4], "TEST_KAFKA_VERSION=4.2.0", "CI=true",
			"RDKAFKA_TEST_CONF="+folder+"/test.conf", "KAFKA_PATH="+folder, "BROKERS="+b.kafka,
			"LD_LIBRARY_PATH="+source+"/src:"+source+"/src-cpp")
		return c
	})
}
