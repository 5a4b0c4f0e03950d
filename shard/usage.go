package shard

import (
	"math"
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/cluster/controller"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/ledger"
	"github.com/pulsemq/pulsemq/shard/port"
)

// A shard reports its space and load to all nodes, because any of them may place a topic, answer a dry
// run or become the controller. See ADR 15.

const (
	// The time between two reports is usageInterval, plus usageIntervalPerReplica for each replica.
	usageInterval           = int64(time.Second)
	usageIntervalPerReplica = int64(500 * time.Microsecond)

	// trafficWindow is the time constant of the rates' averages. Older traffic must fade within a minute:
	// leaders are rebalanced that long after a join or restart, when some replicas have no longer history.
	trafficWindow = int64(15 * time.Second)
)

// traffic is a replica's moving average of bytes per second.
type traffic struct {
	since, sampledAt    int64 // monotonic; 0 before the first sample
	written, read       int64 // the counters at the last sample
	writeRate, readRate float32
}

// sample takes the current counters, which may have been reset.
func (t *traffic) sample(now, written, read int64) {
	if t.since == 0 {
		t.since = now
	} else if elapsed := now - t.sampledAt; elapsed > 0 {
		weight := min(1, float32(elapsed)/float32(min(now-t.since, trafficWindow)))
		t.writeRate += weight * (float32(max(0, written-t.written))*1e9/float32(elapsed) - t.writeRate)
		t.readRate += weight * (float32(max(0, read-t.read))*1e9/float32(elapsed) - t.readRate)
	}
	t.sampledAt, t.written, t.read = now, written, read
}

// usageReporter lists the shard's replicas in time slices. A worker then adds the free disk space, and
// encodes the report.
type usageReporter struct {
	machine *Machine
	dueAt   int64 // monotonic
	timer   port.Timer
	next    core.PartitionID // the replica at which the list continues
	report  cluster.ShardUsage
	encoded []byte
}

// tick begins a report if one is due.
func (u *usageReporter) tick() {
	m := u.machine
	if view := m.Ports.Members.Load(); m.Now >= u.dueAt && len(view.Brokers()) > 1 {
		u.dueAt = math.MaxInt64
		u.Expire()
	}
}

// Expire continues a report.
func (u *usageReporter) Expire() {
	m := u.machine
	if m.Stopping {
		return
	}
	if !m.replicas.walk(&u.next, m.BeginSlice(port.BackgroundSlice), u.visit) {
		m.Wheel.Arm(&u.timer, u, m.Now+int64(time.Millisecond))
		return
	}
	u.report.DirectoryID = m.Options.DirectoryID
	if node := m.Options.StateMemory; node != nil {
		u.report.Memory = cluster.Space{Size: int64(m.Ledger.Share() * m.Options.Shards), Free: int64(node.Free())}
		u.report.Evictable = int64(m.Ledger.Used(ledger.Producers))
	}
	if !m.Ports.Workers.Submit(u) {
		u.restart(0)
	}
}

func (u *usageReporter) restart(after int64) {
	u.next, u.report.Replicas, u.encoded = 0, u.report.Replicas[:0], nil
	u.dueAt = u.machine.Now + after
}

func (u *usageReporter) visit(r *localReplica) bool {
	m, log := u.machine, r.applied.Log
	if log == nil {
		return true
	}
	if r.assignment.Voters.Has(m.Options.Rules.Node) { // the copying of a new replica is not traffic
		var read int64
		if r.serving != nil {
			read = r.serving.Stats.BytesOut
		}
		r.traffic.sample(m.Now, log.AppliedBytes(), read)
	}
	if log.EndOffset() > 0 || r.count.idleBytes == 0 {
		u.report.Replicas = append(u.report.Replicas, cluster.ReplicaUsage{Partition: r.applied.ID,
			Bytes: max(0, log.SizeBytes()), Memory: r.count.bytes,
			WriteRate: uint32(min(r.traffic.writeRate, math.MaxInt32)), ReadRate: uint32(min(r.traffic.readRate, math.MaxInt32))})
	}
	return true
}

// Run completes the report on a worker. The store logs it if the free space is unknown.
func (u *usageReporter) Run() {
	size, free, reserve, err := u.machine.Store.DiskSpace()
	if err == nil {
		u.report.Disk, u.report.DiskReserve = cluster.Space{Size: size, Free: free}, reserve
	}
	u.report.Truncate()
	u.encoded = controller.AppendUsage(nil, &u.report)
}

// Done sends the report.
func (u *usageReporter) Done() {
	m := u.machine
	if m.Stopping {
		return
	}
	for _, b := range m.Ports.Members.Load().Brokers() {
		m.SendMessage(&mail.Message{Kind: mail.MessageReplicaReport, From: m.Address(),
			To: m.AddressAt(b.ID, core.MetadataPartition), Body: u.encoded})
	}
	u.restart(usageInterval + usageIntervalPerReplica*int64(len(m.replicas.byID)))
}
