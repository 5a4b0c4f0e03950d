package main

import (
	"context"
	"path/filepath"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/process"
)

// broker is the one that is measured, through its starts.
type broker struct {
	program, folder string
	arguments       []string
	process         *process.Process
	client          *pulsemq.Client
}

func (b *broker) start(ctx context.Context) (err error) {
	b.process, err = process.Start(b.program, filepath.Join(b.folder, "broker.log"),
		append([]string{"--data-dir", filepath.Join(b.folder, "data"), "--listen", "127.0.0.1:0",
			"--admin", "127.0.0.1:0", "--set", "kafka.port=off"}, b.arguments...)...)
	if err == nil {
		b.client, err = pulsemq.Connect(ctx, b.process.Address)
	}
	return err
}

func (b *broker) kill() {
	if b.client != nil {
		b.client.Close()
	}
	if b.process != nil {
		b.process.Destroy()
	}
}
