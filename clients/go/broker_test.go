package pulsemq_test

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/pulsemq/pulsemq/clients/go/internal/fakebroker"
	"github.com/pulsemq/pulsemq/tools/system/process"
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
		if err := skip.Set(strings.TrimPrefix(skip.String()+"|^Example($|Group|Queue|Client_Transact)",
			"|")); err != nil {
			panic(err)
		}
	}
	code := m.Run()
	exampleStop()
	os.Exit(code)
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
	program, err := process.Broker()
	if err != nil {
		panic(err)
	}
	b, err := process.Start(program, filepath.Join(dir, "log"), append([]string{"--data-dir", filepath.Join(dir, "data"),
		"--listen", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--set", "kafka.port=off"}, process.Small...)...)
	if err != nil {
		panic(err)
	}
	brokers = "mq://" + b.Address
	exampleStop = func() {
		b.Destroy()
		os.RemoveAll(dir)
	}
})
