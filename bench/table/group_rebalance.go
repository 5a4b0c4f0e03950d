package table

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/link"
	"github.com/pulsemq/pulsemq/bench/report"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// The number of joins and leaves, the interval between a partition's records, and the baseline
// period. A short --duration shortens both times.
const (
	rebalanceRounds = 5
	rebalanceEvery  = 200 * time.Millisecond
	rebalanceQuiet  = 2 * time.Second
)

// readers tracks the owner of each partition and the delay of its records.
type readers struct {
	mu      sync.Mutex
	of      []int       // member by partition, or -1
	moved   []bool      // in this window
	count   map[int]int // partitions, by member
	changed chan struct{}

	worst []atomic.Int64 // nanoseconds, by partition, in this window
}

func (r *readers) assign(member int, partitions []pulsemq.GroupPartition) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range partitions {
		if before := r.of[p.Partition]; before >= 0 {
			r.count[before]--
		}
		r.of[p.Partition], r.moved[p.Partition] = member, true
		r.count[member]++
	}
	close(r.changed)
	r.changed = make(chan struct{})
}

func (r *readers) release(member int, partitions []pulsemq.GroupPartition) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range partitions {
		if r.of[p.Partition] == member {
			r.of[p.Partition], r.moved[p.Partition] = -1, true
			r.count[member]--
		}
	}
}

// settled waits until the given number of members read all partitions and share them evenly.
func (r *readers) settled(ctx context.Context, members int) error {
	for {
		r.mu.Lock()
		least, most, reading, free := len(r.of), 0, 0, 0
		for _, n := range r.count {
			if n > 0 {
				reading, least, most = reading+1, min(least, n), max(most, n)
			}
		}
		for _, member := range r.of {
			if member < 0 {
				free++
			}
		}
		changed := r.changed
		r.mu.Unlock()
		if free == 0 && reading == min(members, len(r.of)) && most-least <= 1 {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("the group is not stable: %d partitions are unassigned; %d of %d members are reading, and each has between %d and %d partitions",
				free, reading, members, least, most)
		}
	}
}

// window starts a new measurement window.
func (r *readers) window() {
	r.mu.Lock()
	defer r.mu.Unlock()
	clear(r.moved)
	for i := range r.worst {
		r.worst[i].Store(0)
	}
}

// pauses returns each partition's longest delay, separately for those that stayed and those that
// moved.
func (r *readers) pauses() (stayed, moved []time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range r.worst {
		d := time.Duration(r.worst[i].Load())
		if r.moved[i] {
			moved = append(moved, d)
		} else {
			stayed = append(stayed, d)
		}
	}
	slices.Sort(stayed)
	slices.Sort(moved)
	return stayed, moved
}

// groupReader is a running group member.
type groupReader struct {
	client *pulsemq.Client
	group  *pulsemq.GroupConsumer
	stop   context.CancelFunc
	loop   sync.WaitGroup
	err    error
}

func (r *readers) join(ctx context.Context, address string, member int) (*groupReader, error) {
	client, err := link.Connect(ctx, address)
	if err != nil {
		return nil, err
	}
	g := &groupReader{client: client}
	release := func(partitions []pulsemq.GroupPartition) { r.release(member, partitions) }
	g.group, err = client.NewGroupConsumer("g", pulsemq.GroupTopics(groupsTopic), pulsemq.GroupAutoCommit(time.Second),
		pulsemq.GroupOnAssigned(func(partitions []pulsemq.GroupPartition) { r.assign(member, partitions) }),
		pulsemq.GroupOnRevoked(release), pulsemq.GroupOnLost(release))
	if err != nil {
		client.Close()
		return nil, err
	}
	var reading context.Context
	reading, g.stop = context.WithCancel(context.Background())
	g.loop.Go(func() {
		for record, err := range g.group.Records(reading) {
			switch {
			case reading.Err() != nil:
				return
			case err != nil:
				g.err = err
				return
			}
			late := time.Now().UnixNano() - int64(binary.BigEndian.Uint64(record.Value))
			if worst := &r.worst[record.Partition]; late > worst.Load() {
				worst.Store(late)
			}
			g.group.Ack(record)
		}
	})
	return g, nil
}

func (g *groupReader) leave(ctx context.Context) error {
	g.stop()
	g.loop.Wait()
	err := errors.Join(g.err, g.group.Close(ctx))
	return errors.Join(err, g.client.Close())
}

// measureRebalance measures a large group under a steady load while one member joins and leaves.
// Each record carries its send time, so a paused partition shows up as a late record.
func measureRebalance(ctx context.Context, t *Table, broker *host.Server, row *report.Row) error {
	size, partitions, every := t.GroupMembers, t.GroupPartitions, min(rebalanceEvery, t.Duration/5)
	row.Workload = fmt.Sprintf("consumer group, %d members, %d partitions: one joins, one leaves, %d times",
		size, partitions, rebalanceRounds)
	row.Notes = []string{"each figure is the worst value in its run"}
	setRowCommand(row, fmt.Sprint("--group-members=", size), fmt.Sprint("--group-partitions=", partitions))
	client, err := link.Connect(ctx, broker.Address)
	if err != nil {
		return err
	}
	defer client.Close()
	if _, err := client.Admin().CreateTopic(ctx,
		pulsemq.TopicSpec{Name: groupsTopic, Partitions: uint32(partitions)}); err != nil {
		return err
	}
	all := &readers{of: slices.Repeat([]int{-1}, partitions), moved: make([]bool, partitions),
		count: make(map[int]int), changed: make(chan struct{}), worst: make([]atomic.Int64, partitions)}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	members, began := make([]*groupReader, size), time.Now()
	err = concurrently(ctx, size, size, func(i int) (err error) {
		members[i], err = all.join(ctx, broker.Address, i)
		return err
	})
	if err == nil {
		err = all.settled(ctx, size)
	}
	t.logf("%d members join at once, %d partitions: stable after %v",
		size, partitions, time.Since(began).Round(time.Millisecond))
	stopSending := sendSteadily(ctx, client, partitions, every)

	// watch makes a change, and then waits for the records that were sent during it.
	var longest, longestStayed, longestMoved time.Duration
	watch := func(what string, change func() error) {
		if err != nil {
			return
		}
		all.window()
		began := time.Now()
		err = change()
		took := time.Since(began)
		time.Sleep(max(every*5, 250*time.Millisecond))
		stayed, moved := all.pauses()
		t.logf("%-12s %8s   %4d partitions stayed (paused for p50 %v, p99 %v, max %v)   %3d moved (paused for at most %v)",
			what, took.Round(time.Millisecond), len(stayed), part(stayed, 0.5), part(stayed, 0.99), part(stayed, 1),
			len(moved), part(moved, 1))
		longest = max(longest, took)
		longestStayed, longestMoved = max(longestStayed, part(stayed, 1)), max(longestMoved, part(moved, 1))
	}
	for _, what := range []string{"warming up", "at rest"} {
		watch(what, func() error { return sleep(ctx, min(rebalanceQuiet, t.Duration)) })
	}
	longest, longestStayed, longestMoved = 0, 0, 0
	for round := range rebalanceRounds {
		leaver := members[round%size]
		watch("one joins", func() (err error) {
			if members[round%size], err = all.join(ctx, broker.Address, size+round); err != nil {
				return err
			}
			return all.settled(ctx, size+1)
		})
		watch("one leaves", func() error { return errors.Join(leaver.leave(ctx), all.settled(ctx, size)) })
	}
	if err = errors.Join(err, stopSending()); err != nil {
		return err
	}
	row.Record(figureSettled, report.UnitSeconds, longest.Seconds())
	row.Record(figurePause, report.UnitMillis, report.Millis(longestStayed))
	row.Record("latest record of a partition that moves", report.UnitMillis, report.Millis(longestMoved))
	return concurrently(ctx, size, size, func(i int) error { return members[i].leave(ctx) })
}

// part returns a quantile of the values.
func part(sorted []time.Duration, part float64) time.Duration {
	if len(sorted) == 0 {
		return 0
	}
	return sorted[min(len(sorted)-1, int(part*float64(len(sorted))))].Round(100 * time.Microsecond)
}

// sendSteadily sends a record to every partition in each interval, spread evenly, until it is stopped.
func sendSteadily(ctx context.Context, client *pulsemq.Client, partitions int, every time.Duration) (stop func() error) {
	var stopped atomic.Bool
	began, result := time.Now(), make(chan error)
	go func() {
		result <- send(ctx, client, groupsTopic, math.MaxInt, func(i int) *pulsemq.Message {
			time.Sleep(time.Until(began.Add(every * time.Duration(i) / time.Duration(partitions))))
			if stopped.Load() {
				return nil
			}
			return &pulsemq.Message{Partition: pulsemq.PartitionNumber(uint32(i % partitions)),
				Value: binary.BigEndian.AppendUint64(nil, uint64(time.Now().UnixNano()))}
		}, pulsemq.ProducerLinger(0))
	}()
	return func() error {
		stopped.Store(true)
		return <-result
	}
}
