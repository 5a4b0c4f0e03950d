package pulsemq_test

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/pulsemq/pulsemq/clients/go/internal/fakebroker"
	"github.com/pulsemq/pulsemq/tools/process"
	"github.com/pulsemq/pulsemq/tools/process/processtest"
)

// brokers is where the examples connect to.
var brokers = "mq://localhost:9090"

func TestMain(m *testing.M) {
	if address := os.Getenv(memberVariable); address != "" {
		os.Exit(memberMain(address))
	}
	if address := os.Getenv(queueVariable); address != "" {
		os.Exit(queueMemberMain(address))
	}
	flag.Parse()
	if testing.Short() {
		// The broker in memory has no groups or transactions, and an example cannot skip itself.
		skip := flag.Lookup("test.skip").Value
		if err := skip.Set(strings.TrimPrefix(skip.String()+"|^Example(Group|Queue|Client_Transact)",
			"|")); err != nil {
			panic(err)
		}
	}
	code := m.Run()
	exampleStop()
	os.Exit(code)
}

// broker is a broker that runs as a process of its own.
type broker struct {
	process *process.Process
	data    string
	address string
	admin   string
}

// startBroker starts a broker on a data directory and returns when it serves. Its log is stored
// next to that directory.
func startBroker(data, listen string, flags ...string) (*broker, error) {
	program, err := process.Broker()
	if err != nil {
		return nil, err
	}
	p, err := process.Start(program, data+".log", append([]string{"--data-dir", data, "--listen",
		listen, "--admin", "127.0.0.1:0"}, flags...)...)
	if err != nil {
		return nil, err
	}
	return &broker{process: p, data: data, address: p.Address, admin: p.Admin}, nil
}

// kill ends the broker as a crash does.
func (b *broker) kill() { b.process.Destroy() }

// stop ends the broker as an operator does.
func (b *broker) stop() {
	b.process.Signal(syscall.SIGTERM)
	<-b.process.Exited()
}

// dataDir returns a new data directory. Under -short it skips the test.
func dataDir(t testing.TB) string {
	t.Helper()
	processtest.Broker(t)
	return t.TempDir()
}

// realBroker starts a broker for a test. Its port is reserved, so that it can restart there.
func realBroker(t *testing.T, flags ...string) *broker {
	t.Helper()
	b, err := startBroker(dataDir(t), freeAddress(t), flags...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.stop() })
	return b
}

// exampleStop ends what exampleStart has started.
var exampleStop = func() {}

// exampleStart starts the broker that all examples share: a real one, or one in memory under -short.
var exampleStart = sync.OnceFunc(func() {
	if testing.Short() {
		c := fakebroker.New(1)
		brokers, exampleStop = c.Addresses(), c.Close
		return
	}
	dir, err := os.MkdirTemp("", "pulsemq-go-examples")
	if err != nil {
		panic(err)
	}
	b, err := startBroker(filepath.Join(dir, "data"), "127.0.0.1:0")
	if err != nil {
		panic(err)
	}
	brokers = "mq://" + b.address
	exampleStop = func() {
		b.stop()
		os.RemoveAll(dir)
	}
})
