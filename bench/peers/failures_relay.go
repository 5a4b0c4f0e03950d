package main

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
	"syscall"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// modeRelay is the mode of an SDK's program that leaves all timing to its caller. The program ignores COUNT.
// For each line of its input, it sends a message with that line as the key, and prints "acked KEY" once the
// message is stored. It prints "stream KEY" for each message that the consumer group TOPIC-readers gets,
// and "queue KEY" for each job of the queue group TOPIC-workers. It exits if anything fails.
const modeRelay = "relay"

// relayConsumers are the words with which a relay reports deliveries.
var relayConsumers = []string{"stream", "queue"}

func (l language) relayName(consumer string) string { return l.title + " " + consumer }

// relayFlows starts each SDK's program on a topic of its own.
func relayFlows(ctx context.Context, f *fixture, c *hostedCluster, languages []language) (flows []flow, _ error) {
	client, err := pulsemq.Connect(ctx, c.native)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	for _, l := range languages {
		if _, err := client.Admin().CreateQueue(ctx, pulsemq.QueueSpec{Name: l.name, Group: l.name + "-workers",
			Partitions: clusterPartitions, Replicas: clusterNodes, Config: map[string]string{"durability": "sync"}}); err != nil {
			return nil, err
		}
		fl, err := l.startRelay(ctx, f, c.native)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", l.name, err)
		}
		flows = append(flows, fl)
	}
	return flows, nil
}

// startRelay starts the SDK's program, which the fixture stops.
func (l language) startRelay(ctx context.Context, f *fixture, brokers string) (flow, error) {
	program := l.command(ctx, fmt.Sprintln(l.clients[0].command, brokers, l.name, 0, recordBytes, modeRelay))
	program.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // so that the shell and its child can be killed together
	input, inputErr := program.StdinPipe()
	output, outputErr := program.StdoutPipe()
	if err := cmp.Or(inputErr, outputErr, program.Start()); err != nil {
		return flow{}, err
	}
	stop := sync.OnceFunc(func() { _, _ = syscall.Kill(-program.Process.Pid, syscall.SIGKILL), program.Wait() })
	f.stops = append(f.stops, func() error { stop(); return nil })
	r := &relay{input: input, output: output, stop: stop}
	fl := flow{send: r.send, receive: r.receive}
	for _, consumer := range relayConsumers {
		fl.consumers = append(fl.consumers, l.relayName(consumer))
	}
	return fl, nil
}

// A relay is a running program in modeRelay.
type relay struct {
	input  io.Writer
	output io.Reader
	stop   func()
	acks   sync.Map // by message number, a channel that is closed when the message is acknowledged
}

func (r *relay) send(ctx context.Context, number uint64) error {
	acked := make(chan struct{})
	r.acks.Store(number, acked)
	if _, err := fmt.Fprintln(r.input, number); err != nil {
		return err
	}
	select {
	case <-acked:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (r *relay) receive(ctx context.Context, arrived func(consumer int, number uint64)) error {
	context.AfterFunc(ctx, r.stop) // this also ends the writes of a program that has stopped reading
	lines := bufio.NewScanner(r.output)
	for lines.Scan() {
		var event string
		var number uint64
		_, err := fmt.Sscan(lines.Text(), &event, &number)
		consumer := slices.Index(relayConsumers, event)
		if err != nil || consumer < 0 && event != "acked" {
			return fmt.Errorf("the program printed %q", lines.Text())
		}
		if consumer >= 0 {
			arrived(consumer, number)
		} else if acked, waiting := r.acks.LoadAndDelete(number); waiting {
			close(acked.(chan struct{}))
		}
	}
	return lines.Err()
}
