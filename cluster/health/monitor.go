package health

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/cluster/controller"
	"github.com/pulsemq/pulsemq/core"
)

const (
	// Period is the time that a measurement covers.
	Period = 3 * time.Second

	// NodesMin is the size of the smallest cluster that has a minority.
	NodesMin = 3

	// sampleWait is how long after the end of a period the shards' samples have normally arrived.
	sampleWait = int64(500 * time.Millisecond)

	reportInterval = int64(time.Second)

	// reportTTL is how long a silent node's last report counts.
	reportTTL = int64(3 * Period)
)

// PeriodEnd returns the end of the current period, which is the same for all of a node's shards.
func PeriodEnd(now int64) int64 { return (now/int64(Period) + 1) * int64(Period) }

// Monitor judges its node, and tracks the verdicts of the others.
type Monitor struct {
	// IgnoreDistance keeps a long round trip from making this node slow.
	IgnoreDistance bool

	self   core.NodeID
	shards map[core.ShardID]receivedSample
	peers  map[core.NodeID]*peer

	last Sample // of the last period
	// announced has the worse delays of the last two periods. The nodes' periods are not aligned,
	// and a stall of all nodes must not look like a stall of one.
	announced Sample
	history   history
	demoted   []core.NodeID // in the order in which they became slow

	judgeAt, reportAt int64
}

type receivedSample struct {
	Sample
	at int64
}

// peer is another node's last report, and the round trips to it in this period.
type peer struct {
	receivedSample
	slow       bool
	sentAt     int64 // by its clock
	roundTrips []time.Duration
}

// NewMonitor returns the monitor of a healthy node.
func NewMonitor(self core.NodeID) *Monitor {
	return &Monitor{self: self, shards: map[core.ShardID]receivedSample{}, peers: map[core.NodeID]*peer{}}
}

// Verdict returns the verdict on this node.
func (m *Monitor) Verdict() Verdict { return m.history.verdict }

// RoundTrip returns the round-trip time to a majority in the last period, or 0.
func (m *Monitor) RoundTrip() time.Duration { return m.last.Delays[Network].Delay }

// Demoted returns the slow nodes that should not lead. They are always a minority. The result is
// valid until the next Tick.
func (m *Monitor) Demoted() []core.NodeID { return m.demoted }

// IsSlow reports whether a node has found itself slow, whether or not it is demoted.
func (m *Monitor) IsSlow(node core.NodeID) bool {
	if node == m.self {
		return m.Verdict().Cause != None
	}
	return m.peers[node] != nil && m.peers[node].slow
}

// Receive handles a message for which IsReport is true.
func (m *Monitor) Receive(node core.NodeID, shard core.ShardID, body []byte, now int64) error {
	items, err := controller.ParseReports(body)
	if err != nil {
		return err
	}
	head, sample := items[0], receivedSample{parseSample(items[1:]), now}
	if node == m.self {
		m.shards[shard] = sample
		return nil
	}
	p := m.peers[node]
	if p == nil {
		p = new(peer)
		m.peers[node] = p
	}
	p.receivedSample, p.slow, p.sentAt = sample, head.Epoch != 0, int64(head.Partition)
	// An echo from before a restart can have any value.
	if trip := now - int64(head.Index); head.Index != 0 && trip >= 0 && trip < reportTTL {
		p.roundTrips = append(p.roundTrips, time.Duration(max(1, trip)))
	}
	return nil
}

// Tick must be called several times per second with the size of the cluster. It returns true when a
// Report is due for each other node.
func (m *Monitor) Tick(now int64, nodes int) bool {
	maps.DeleteFunc(m.peers, func(_ core.NodeID, p *peer) bool { return now-p.at >= reportTTL })
	if now >= m.judgeAt {
		m.judgeAt, m.reportAt = PeriodEnd(now)+sampleWait, now
		before := m.last
		m.last = m.measure(now)
		m.announced = m.last
		for c, earlier := range before.Delays {
			m.announced.Delays[c] = m.last.Delays[c].worse(earlier)
		}
		m.history.add(m.judge())
	}
	m.demote((nodes - 1) / 2)
	if now < m.reportAt || nodes < NodesMin {
		return false
	}
	m.reportAt = now + reportInterval
	return true
}

// Report returns the message for another node.
func (m *Monitor) Report(to core.NodeID, now int64) []byte {
	head := controller.Report{Kind: kindStatus, Epoch: core.LeaderEpoch(m.Verdict().Cause), Partition: core.PartitionID(now)}
	if p := m.peers[to]; p != nil {
		head.Index = core.Index(p.sentAt + now - p.at)
	}
	return m.announced.append(head.Append(nil), to)
}

// NeedsReadProbes reports whether any node's reads are slow. Followers read nothing, so all nodes then
// have to probe their disks.
func (m *Monitor) NeedsReadProbes() bool {
	slow := func(s *Sample) bool {
		return s.Delays[Reads].Delay >= floors[Reads] || s.Delays[Fetches].Delay >= floors[Fetches]
	}
	for _, p := range m.peers {
		if slow(&p.Sample) {
			return true
		}
	}
	return slow(&m.announced)
}

// measure ends a period, and returns this node's measurements.
func (m *Monitor) measure(now int64) Sample {
	s := Sample{Links: map[core.NodeID]Measurement{}}
	for _, shard := range m.shards {
		if overdue := time.Duration(now-shard.at) - 2*Period; overdue > 0 {
			shard.Delays[CPU].Delay = overdue // its thread doesn't run at all
		}
		for c, delay := range shard.Delays {
			s.Delays[c] = s.Delays[c].plus(delay)
		}
		for node, link := range shard.Links {
			s.Links[node] = s.Links[node].plus(link)
		}
	}
	s.Delays[Reads].Delay = max(s.Delays[Reads].Delay, s.Delays[Fetches].Delay-fetchWaitMax)

	var trips []time.Duration
	var links []Measurement
	for node, p := range m.peers {
		if len(p.roundTrips) > 0 {
			trips, p.roundTrips = append(trips, lowerMedian(p.roundTrips)), p.roundTrips[:0]
		}
		link := s.Links[node].worse(p.Links[m.self])
		if link.Delay > 0 && max(p.Delays[CPU].Delay, p.Delays[Writes].Delay) < floors[Bandwidth]/slowFactor {
			links = append(links, link)
		}
	}
	// One slow link doesn't show which end is at fault.
	if len(trips) > 1 {
		s.Delays[Network].Delay = lowerMedian(trips)
	}
	if len(links) > 1 {
		s.Delays[Bandwidth] = slices.MinFunc(links, func(a, b Measurement) int {
			return cmp.Or(cmp.Compare(a.Delay, b.Delay), cmp.Compare(b.Load, a.Load))
		})
	}
	for _, link := range s.Links { // a node that fills its uplink delays its own reports
		s.Delays[Network].Load += link.Load
	}
	return s
}

func lowerMedian(list []time.Duration) time.Duration {
	slices.Sort(list)
	return list[(len(list)-1)/2]
}

// judge returns the verdict on the last period. The node must be much slower than most of the peers
// that it can be compared with, and there must be at least two of those.
func (m *Monitor) judge() Verdict {
	for c := CPU; c <= Bandwidth; c++ {
		own := m.last.Delays[c]
		if own.Delay < floors[c] || c == Network && m.IgnoreDistance {
			continue
		}
		if c != CPU && own.Delay < slowFactor*m.announced.Delays[CPU].Delay {
			continue // a thread that waits for the CPU sees everything else finish late
		}
		var others []time.Duration
		for _, p := range m.peers {
			if c.comparable(own, p.Delays[c]) {
				others = append(others, p.Delays[c].Delay)
			}
		}
		if slices.Sort(others); len(others) > 1 && own.Delay >= slowFactor*others[len(others)/2] {
			return Verdict{c, own.Delay, others[len(others)/2]}
		}
	}
	return Verdict{}
}

// demote updates the demoted nodes. A node keeps its place until it has recovered.
func (m *Monitor) demote(limit int) {
	var slow []core.NodeID
	if m.Verdict().Cause != None {
		slow = append(slow, m.self)
	}
	for node, p := range m.peers {
		if p.slow {
			slow = append(slow, node)
		}
	}
	slices.Sort(slow)
	m.demoted = slices.DeleteFunc(m.demoted, func(node core.NodeID) bool { return !slices.Contains(slow, node) })
	for _, node := range slow {
		if !slices.Contains(m.demoted, node) {
			m.demoted = append(m.demoted, node)
		}
	}
	m.demoted = m.demoted[:min(len(m.demoted), limit)]
}
