package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

var littleMemory = scenario{
	name: "memory", what: "little memory, heavy load, consumers that do not read: OVERLOADED rather than an OOM kill, and an end to it",
	lack: lackMemoryLimit, run: runMemoryLimit,
}

const (
	// memoryBytes is memory.limit: the least there may be for one shard and one reactor.
	memoryBytes = 128 << 20
	// memorySlack is the program itself and what its garbage collector has not given back yet.
	memorySlack = 64 << 20
)

// lackMemoryLimit says why memory cannot be measured here. A control group that kills is used where
// one can be made.
func lackMemoryLimit(s *env) error { return lackLauncher(s) }

func runMemoryLimit(ctx context.Context, s *env) error {
	b := newBroker(s, fmt.Sprintf("memory.limit=%dMiB", memoryBytes>>20),
		"network.slow-reader-timeout=5s")
	group, err := newMemoryGroup(memoryBytes + memorySlack)
	if err != nil {
		s.say("no control group bounds the broker, so only its own account does: %v", err)
	} else {
		defer group.remove()
		b.limits = []string{"cgroup=" + group.dir}
	}
	if err := b.start(); err != nil {
		return err
	}
	defer func() { b.end() }() // before its group goes
	c, err := startWorkload(ctx, b.Address, []role{
		{name: "little", partitions: 4, config: map[string]string{"segment.bytes": "1MiB",
			"max.message.bytes": "512KiB"}, sizes: []int{100, 100, 2000}, windows: 500},
		{name: "big", partitions: 4, config: map[string]string{"segment.bytes": "8MiB",
			"retention.bytes": "64MiB"}, sizes: []int{900_000}, windows: 8},
	})
	if err != nil {
		return err
	}
	defer c.close()
	d, err := c.client.Admin().DescribeTopic(ctx, "big")
	if err != nil {
		return err
	}
	var all sync.WaitGroup
	defer all.Wait()
	loadCtx, stop := context.WithCancel(ctx)
	defer stop()
	random := rand.New(rand.NewPCG(s.random.Uint64(), 1))
	all.Go(func() { c.run(loadCtx, random) })
	if err := process.Poll(ctx, time.Minute, func() error {
		_, acked := c.counts()
		return process.Want(acked > 0, "there is nothing to read: no message was acknowledged")
	}); err != nil {
		return err
	}

	flood := floodOf(b.Address, d.ID, pick(s, 40, 200))
	all.Go(func() { flood.run(loadCtx) })
	until := time.Now().Add(pick(s, 2*time.Second, 60*time.Second))
	// The load continues until the broker pushes back, which takes longer on a busy machine.
	for pushedBack := false; time.Now().Before(until) || !pushedBack; {
		if pushedBack, err = flood.pushedBack(b); err != nil {
			return err
		}
		if !pushedBack && time.Since(until) > 30*time.Second {
			return errors.New("no backpressure: no request was rejected or waited for memory")
		}
		if err := b.Alive(); err != nil {
			return fmt.Errorf("under load: %w", err)
		}
		time.Sleep(100 * time.Millisecond)
	}
	_, peak, err := b.residentBytes()
	if err != nil {
		return err
	}
	if peak > memoryBytes+memorySlack {
		return fmt.Errorf("the broker took %d MiB; its limit is %d MiB", peak>>20, memoryBytes>>20)
	}
	stop()
	all.Wait()
	served, rejected := flood.outcome()
	for code, n := range rejected {
		// Retention overtakes the flood, which then continues at the new start of the log.
		if !code.Retriable() && code != proto.CodeOffsetOutOfRange {
			return fmt.Errorf("%d were refused for good with %v", n, code)
		}
	}
	// The load has ended: who comes is served, and what was acknowledged is there.
	if err := process.Poll(ctx, 15*time.Second, func() error {
		l, err := dialRawConn(b.Address)
		if err != nil {
			return err
		}
		return l.close()
	}, proto.CodeTooManyConnections); err != nil {
		return fmt.Errorf("after the load: %w", err)
	}
	if len(c.rejected) > 0 {
		return fmt.Errorf("messages were rejected permanently: %v", c.rejected)
	}
	records, err := c.verify(ctx)
	if err != nil {
		return err
	}
	now, _, err := b.residentBytes()
	if err != nil {
		return err
	}
	s.say("peak %d MiB, %d MiB afterwards; flood: %d served, refused %v; %d records read back",
		peak>>20, now>>20, served, rejected, records)
	return errors.Join(b.checkHealth(), b.Terminate())
}

// flood is many bare connections that ask for everything and read little.
type flood struct {
	address string
	topic   pulsemq.TopicID
	count   int
	starts  [4]atomic.Int64 // the earliest offset of each partition, as far as known

	mu       sync.Mutex
	served   int
	rejected map[proto.Code]int
}

func floodOf(address string, topic pulsemq.TopicID, count int) *flood {
	return &flood{address: address, topic: topic, count: count, rejected: map[proto.Code]int{}}
}

func (f *flood) outcome() (served int, rejected map[proto.Code]int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.served, maps.Clone(f.rejected)
}

// pushedBack reports whether the broker has rejected a request or made one wait for memory.
func (f *flood) pushedBack(b *broker) (bool, error) {
	waits, err := b.Metric("pulsemq_starved_answers_total")
	_, rejected := f.outcome()
	return waits > 0 ||
		rejected[proto.CodeOverloaded]+rejected[proto.CodeTooManyConnections] > 0, err
}

func (f *flood) run(ctx context.Context) {
	var all sync.WaitGroup
	for i := range f.count {
		all.Go(func() {
			for ctx.Err() == nil {
				f.visit(ctx, i)
			}
		})
	}
	all.Wait()
}

// visit is one connection that asks for far more than fits. One in two reads nothing of it; the
// others read it all.
func (f *flood) visit(ctx context.Context, i int) {
	l, err := dialRawConn(f.address)
	if err != nil {
		if code, ok := proto.CodeOf(err); ok {
			f.note(code)
		}
		pauseFor(ctx, 50*time.Millisecond)
		return
	}
	defer l.close()
	f.mu.Lock()
	f.served++
	f.mu.Unlock()
	for id := range uint64(20) {
		ask := &proto.FetchRequest{TopicID: f.topic, Partition: uint32(id % 4), LeaderEpoch: -1,
			LastEpoch: -1, Offset: f.starts[id%4].Load(), MaxBytes: 16 << 20, MaxRecords: 1000}
		if l.send(id+10, ask) != nil {
			return
		}
	}
	if i%2 == 0 {
		pauseFor(ctx, time.Second)
		return
	}
	for range 20 {
		h, payload, err := l.next()
		if err != nil || ctx.Err() != nil {
			return
		}
		if rejection, ok := errors.AsType[*proto.Error](rejectionOf(h, payload)); ok {
			f.note(rejection.Code)
			if rejection.Offsets != nil {
				f.starts[(h.RequestID-10)%4].Store(rejection.Offsets.Earliest)
			}
		}
	}
}

func (f *flood) note(code proto.Code) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.rejected[code]++
}

func pauseFor(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// memoryGroup is a control group that kills what takes more memory than it allows.
type memoryGroup struct{ dir string }

// newMemoryGroup makes one under version 1, where the memory controller is mounted by itself, or
// version 2.
func newMemoryGroup(bytes int64) (*memoryGroup, error) {
	for _, try := range []struct {
		root,
		limit string
	}{{"/sys/fs/cgroup/memory", "memory.limit_in_bytes"}, {"/sys/fs/cgroup", "memory.max"}} {
		dir := filepath.Join(try.root, fmt.Sprintf("pulsemq-chaos-%d", os.Getpid()))
		if err := os.Mkdir(dir, 0o755); err != nil {
			continue
		}
		g := &memoryGroup{dir}
		if err := os.WriteFile(filepath.Join(dir, try.limit),
			[]byte(strconv.FormatInt(bytes, 10)), 0); err != nil {
			g.remove()
			continue
		}
		return g, nil
	}
	return nil, errors.New("no control group for memory can be made here")
}

func (g *memoryGroup) remove() { os.Remove(g.dir) }
