package main

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/pulsemq/pulsemq/clients/conformance/line"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

// kit is what scenarios share.
type kit struct {
	dir, program string
	shared       *broker
	secure       func() (line.Fields, error) // starts that broker when it is first needed

	mu sync.Mutex
	// Proxies keep their ports to the end: a client that is slow to close must not meet the
	// proxy of another scenario there.
	cleanups []func()
}

func newKit() (*kit, error) {
	dir, err := os.MkdirTemp("", "pulsemq-conformance")
	if err != nil {
		return nil, err
	}
	k := &kit{dir: dir}
	k.secure = sync.OnceValues(k.startSecure)
	if k.program, err = process.Broker(); err == nil {
		k.shared, err = k.startBroker("memory.limit=2GiB")
	}
	if err != nil {
		k.close()
		return nil, err
	}
	return k, nil
}

func (k *kit) atClose(cleanup func()) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.cleanups = append(k.cleanups, cleanup)
}

func (k *kit) close() {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, cleanup := range k.cleanups {
		cleanup()
	}
	os.RemoveAll(k.dir)
}

// broker is a broker on a directory of its own. Each start gives it another port.
type broker struct {
	kit      *kit
	dir      string
	settings []string
	running  atomic.Pointer[process.Process]
}

func (k *kit) startBroker(settings ...string) (*broker, error) {
	dir, err := os.MkdirTemp(k.dir, "")
	if err != nil {
		return nil, err
	}
	b := &broker{kit: k, dir: dir, settings: settings}
	return b, b.start()
}

func (b *broker) start() error {
	arguments := []string{"--data-dir", filepath.Join(b.dir, "data"),
		"--listen", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--set", "kafka.port=off"}
	arguments = append(arguments, process.Small...)
	for _, setting := range b.settings {
		arguments = append(arguments, "--set", setting)
	}
	p, err := process.Start(b.kit.program, filepath.Join(b.dir, "log"), arguments...)
	if err == nil {
		b.running.Store(p)
		b.kit.atClose(p.Destroy)
	}
	return err
}

// address is empty while the broker does not run: its port may be somebody else's by then.
func (b *broker) address() string {
	if p := b.running.Load(); p != nil {
		return p.Address
	}
	return ""
}

func (b *broker) kill() error { return b.running.Swap(nil).Kill() }

// save copies the data directory while the broker is frozen.
func (b *broker) save() error {
	p := b.running.Load()
	if err := p.Halt(); err != nil {
		return err
	}
	err := exec.Command("cp", "-a", filepath.Join(b.dir, "data"), filepath.Join(b.dir, "saved")).Run()
	return cmp.Or(err, p.Resume())
}

// restore restarts the broker on the saved data directory, so its logs lose their later messages.
func (b *broker) restore() error {
	data := filepath.Join(b.dir, "data")
	return cmp.Or(b.kill(), os.RemoveAll(data), os.Rename(filepath.Join(b.dir, "saved"), data), b.start())
}
