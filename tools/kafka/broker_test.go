package kafka

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// programs is the folder of pulsemq and pulsectl, built once unless PULSEMQ_BIN names the former.
var programs = sync.OnceValues(func() (string, error) {
	if program := os.Getenv("PULSEMQ_BIN"); program != "" {
		return filepath.Dir(program), nil
	}
	folder, err := os.MkdirTemp("", "pulsemq-kafka-")
	if err != nil {
		return "", err
	}
	command := exec.Command("go", "build", "-o", folder+string(os.PathSeparator), "./cmd/pulsemq",
		"./cmd/pulsectl")
	command.Dir = filepath.Join("..", "..")
	if out, err := command.CombinedOutput(); err != nil {
		return "", fmt.Errorf("%w\n%s", err, out)
	}
	return folder, nil
})

func TestMain(m *testing.M) {
	code := m.Run()
	if folder, err := programs(); err == nil && os.Getenv("PULSEMQ_BIN") == "" {
		os.RemoveAll(folder)
	}
	os.Exit(code)
}

// broker is a process that serves clients of Kafka.
type broker struct {
	t       *testing.T
	folder  string
	data    string
	native  string // address
	kafka   string
	command *exec.Cmd

	settings []string
	options  []kgo.Opt // of its clients
}

func startBroker(t *testing.T, settings ...string) *broker {
	if testing.Short() {
		t.Skip("it starts a broker")
	}
	folder, err := programs()
	if err != nil {
		t.Fatal(err)
	}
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
	b.command = exec.Command(filepath.Join(b.folder, "pulsemq"), arguments...)
	b.command.Env = []string{} // it would take PULSEMQ_BIN for a setting
	output, err := b.command.StderrPipe()
	if err != nil {
		b.t.Fatal(err)
	}
	if err := b.command.Start(); err != nil {
		b.t.Fatal(err)
	}
	var said []string
	lines := bufio.NewScanner(output)
	for lines.Scan() {
		var line struct{ Msg, Address, Kafka string }
		said = append(said, lines.Text())
		if json.Unmarshal(lines.Bytes(), &line) == nil && line.Msg == "ready" {
			b.native, b.kafka = line.Address, line.Kafka
			go func() {
				for lines.Scan() { // or the broker would wait for somebody to read its log
				}
			}()
			return
		}
	}
	b.t.Fatalf("the broker did not start:\n%s", strings.Join(said, "\n"))
}

// kill ends the process as a crash does.
func (b *broker) kill() {
	if b.command != nil {
		_ = b.command.Process.Kill()
		_ = b.command.Wait()
		b.command = nil
	}
}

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
