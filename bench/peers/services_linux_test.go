package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/bench/peers/minimal"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func TestServicesAreMeasuredAndPublished(t *testing.T) {
	s := newSeries(t, 1)
	s.programs, s.name, s.out = processtest.Programs(t), "services", t.TempDir()
	s.report.Environment.Memory, s.report.Environment.Cores = 8<<30, 2
	suite := serviceSuite{hopLoad{rate: 200, duration: s.duration}, 2}
	wantIn(t, fmt.Sprint(suite.compare(t.Context(), s.fixture)), "-count 2: must be from 3 to 128")
	suite.count = 4
	check(t, suite.compare(t.Context(), s.fixture))
	root := copyDocuments(t)
	check(t, errors.Join(s.save(), publish(root, s.out)))
	wantIn(t, read(t, root, performance), "4 producers and 4 consumers", "| "+nameMinimal+" |")
	for _, path := range servicePaths {
		if got := s.values("p50", path.name); len(got) != 1 || got[0] <= 0 {
			t.Errorf("%s: got %v, want one positive latency", path.name, got)
		}
	}
}

func TestMinimalBrokerAcksOnceTwoNodesHaveTheMessage(t *testing.T) {
	ctx, message := processtest.Context(t), bytes.Repeat([]byte{'m'}, minimal.MessageBytes)
	check(t, newSeries(t, 1).nested(func(f *fixture) error {
		nodes, err := f.startMinimal(ctx)
		if err != nil {
			return err
		}
		producer, err := minimal.DialProducer(ctx, nodes[0].Address)
		if err = errors.Join(err, nodes[1].Halt(), nodes[2].Halt()); err != nil {
			return err
		}
		acked := make(chan error, 1)
		go func() { acked <- producer.Send(ctx, message) }()
		select {
		case err := <-acked:
			return fmt.Errorf("the send returned %v while both followers were frozen, want it to wait", err)
		case <-time.After(100 * time.Millisecond):
		}
		err = errors.Join(nodes[2].Resume(), <-acked)
		for node, want := range []bool{true, false, true} {
			if got := strings.HasPrefix(read(t, filepath.Join(f.dir, fmt.Sprint("journal-", node))), string(message)); got != want {
				t.Errorf("node %d has the message: got %v, want %v", node, got, want)
			}
		}
		return err
	}))
}

func TestLoadFailsIfItsConsumersAreNeverReady(t *testing.T) {
	c := hopClients{ready: func(context.Context) error { return errors.New("still rebalancing") },
		receive: func(ctx context.Context, _ func([]byte)) error { <-ctx.Done(); return nil }}
	_, _, err := hopLoad{rate: 100}.run(t.Context(), c)
	wantIn(t, fmt.Sprint(err), "still rebalancing")
}
