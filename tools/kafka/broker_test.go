package kafka

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/tools/process"
	"github.com/pulsemq/pulsemq/tools/process/processtest"
	"github.com/twmb/franz-go/pkg/kgo"
)

// broker is a process that serves clients of Kafka.
type broker struct {
	t       *testing.T
	folder  string
	data    string
	native  string // address
	kafka   string
	process *process.Process

	settings []string
	options  []kgo.Opt // of its clients
}

func startBroker(t *testing.T, settings ...string) *broker {
	folder := processtest.Programs(t)
	b := &broker{t: t, folder: folder, data: filepath.Join(t.TempDir(), "data"), settings: settings}
	b.start("0")
	t.Cleanup(b.kill)
	return b
}

// start starts the broker and returns when it serves.
func (b *broker) start(port string) {
	b.t.Helper()
	arguments := []string{"--data-dir", b.data, "--admin", "127.0.0.1:0"}
	for _, setting := range append([]string{"network.port=0", "kafka.port=" + port,
		"broker.pin-threads=false",
		"memory.limit=256MiB", "storage.min-free=16MiB", "storage.journal-size=64MiB",
		"storage.journal-file-size=8MiB", "log.format=json"}, b.settings...) {
		arguments = append(arguments, "--set", setting)
	}
	p, err := process.Start(processtest.Broker(b.t), b.data+".log", arguments...)
	if err != nil {
		b.t.Fatal(err)
	}
	b.process, b.native, b.kafka = p, p.Address, p.Kafka
}

// kill ends the process as a crash does.
func (b *broker) kill() { b.process.Destroy() }

// restart kills the broker, and starts it at the same address for Kafka's clients.
func (b *broker) restart() {
	_, port, _ := strings.Cut(b.kafka, ":")
	b.kill()
	b.start(port)
}

// pulsectl runs the native client.
func (b *broker) pulsectl(input string, arguments ...string) string {
	b.t.Helper()
	command := exec.Command(filepath.Join(b.folder, "pulsectl"),
		append([]string{"--brokers", b.native}, arguments...)...)
	command.Stdin = strings.NewReader(input)
	out, err := command.CombinedOutput()
	if err != nil {
		b.t.Fatalf("pulsectl %v: %v\n%s", arguments, err, out)
	}
	return string(out)
}

// answerWait is far more than anything takes that works.
const answerWait = 2 * time.Minute
