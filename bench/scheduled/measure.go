package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

func waiting(ctx context.Context, out io.Writer, b *broker, count int) error {
	began := time.Now()
	err := load{count, began.Add(time.Hour), 24 * time.Hour}.send(ctx, b.client)
	took := time.Since(began)
	if err != nil {
		return err
	}
	stored, err := b.client.Admin().DescribeTopic(ctx, proto.ScheduleTopic(topic))
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "%d messages scheduled in %.1f s: %s, %d MB on disk\n",
		count, took.Seconds(), memory(b.process.PID()), stored.Partitions[0].SizeBytes/1e6)

	b.kill()
	began = time.Now()
	if err := b.start(ctx); err != nil {
		return err
	}
	// The start counts until a message is delivered, for which every run has to be looked at.
	probe := load{count: 1, from: time.Now()}
	if err := probe.send(ctx, b.client); err != nil {
		return err
	}
	if _, err := probe.receive(ctx, b.client, func(int) {}); err != nil {
		return err
	}
	took = time.Since(began)
	left, err := b.client.Admin().DescribeScheduled(ctx, topic, 0, nil)
	if err != nil || left.Waiting != int64(count) {
		return fmt.Errorf("%d of %d messages are pending after the restart (%v)", left.Waiting,
			count, err)
	}
	fmt.Fprintf(out, "delivery resumed %.2f s after kill -9 with all messages pending, %s\n",
		took.Seconds(), memory(b.process.PID()))
	return nil
}

// memory is what Linux says of a process.
func memory(pid int) string {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return "memory unknown"
	}
	mb := func(name string) (kib int64) {
		_, rest, _ := strings.Cut(string(status), name)
		fmt.Sscan(rest, &kib)
		return kib << 10 / 1e6
	}
	return fmt.Sprintf("%d MB resident, %d MB at the peak", mb("VmRSS:"), mb("VmHWM:"))
}

func accuracy(ctx context.Context, out io.Writer, b *broker, l load) error {
	if err := l.send(ctx, b.client); err != nil {
		return err
	}
	if over := time.Since(l.from); over > 0 {
		fmt.Fprintf(out, "sending took %v longer than allowed, which inflates the delays: raise -lead\n", over)
	}
	late, err := l.receive(ctx, b.client, func(int) {})
	if err != nil {
		return err
	}
	slices.Sort(late)
	ms := func(share float64) float64 {
		return late[int(share*float64(len(late)-1))].Seconds() * 1e3
	}
	fmt.Fprintf(out,
		"%d messages due in %v, delay at the consumer: p50 %.1f ms, p99 %.1f ms, max %.1f ms\n",
		l.count, l.over, ms(.5), ms(.99), ms(1))
	return nil
}
