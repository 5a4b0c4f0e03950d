package load

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/bench/ledger"
	"github.com/pulsemq/pulsemq/bench/link"
	"github.com/pulsemq/pulsemq/bench/payload"
	"github.com/pulsemq/pulsemq/proto"
)

// dialTimeout limits connecting and the handshake.
const dialTimeout = 10 * time.Second

func dial(ctx context.Context, address, version string) (*link.Link, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	return link.Dial(ctx, address, version)
}

// SendingSpec configures a set of senders.
type SendingSpec struct {
	Topic       *Topic
	Version     string // of this program, for HELLO
	Template    *payload.Template
	Ledger      *ledger.Ledger
	Connections int
	InFlight    int
	Acks        proto.Acks
	Rate        float64       // records per second; 0 is unlimited
	Duration    time.Duration // 0: until Records are stored
	Records     int64         // rounded up to whole batches; 0: for Duration
	Clock       Clock
	Until       context.Context // ends the schedules early; may be nil
	NeedAck     bool            // see SenderSpec; ignored without acknowledgments
}

// Sending is a set of senders.
type Sending struct {
	spec    SendingSpec
	links   []*link.Link
	shares  []Share
	senders []*Sender
	tallies []*Tally
	start   int64

	newTimer func() (timer, error)
}

// OpenSending connects, and checks the batch against the broker's limits.
func OpenSending(ctx context.Context, spec SendingSpec) (*Sending, error) {
	shares, err := spec.Topic.SharesForSending(spec.Connections)
	if err != nil {
		return nil, err
	}
	limits := &spec.Topic.Hello.Limits
	if n := spec.Template.BatchBytes(); n > int(limits.BatchBytesMax) {
		return nil, fmt.Errorf("batches of %d bytes: the broker accepts at most %d; lower --batch-records or --record-size",
			n, limits.BatchBytesMax)
	}
	if n := spec.Template.Spec().Records; n > int(limits.BatchRecordsMax) {
		return nil, fmt.Errorf("batches of %d records: the broker accepts at most %d; lower --batch-records",
			n, limits.BatchRecordsMax)
	}
	s := &Sending{spec: spec, shares: shares, newTimer: newTimer}
	for _, share := range shares {
		l, err := dial(ctx, share.Leader, spec.Version)
		if err != nil {
			s.Close()
			return nil, err
		}
		s.links = append(s.links, l)
	}
	s.prepare()
	return s, nil
}

// prepare creates the senders. Run starts their schedules.
func (s *Sending) prepare() {
	var budget *Budget
	if s.spec.Records > 0 {
		perBatch := int64(s.spec.Template.Spec().Records)
		budget = NewBudget((s.spec.Records + perBatch - 1) / perBatch)
	}
	for i, share := range s.shares {
		sender := NewSender(SenderSpec{
			Connection: Connection{Link: s.links[i], TopicID: s.spec.Topic.ID, Share: share,
				Clock: s.spec.Clock},
			Template: s.spec.Template,
			Stream:   s.spec.Ledger.Stream(i),
			Producer: i,
			Acks:     s.spec.Acks,
			InFlight: s.spec.InFlight,
			Budget:   budget,
			Until:    s.spec.Until,
			NeedAck:  s.spec.NeedAck && s.spec.Acks != proto.AcksNone,
		})
		s.senders = append(s.senders, sender)
		s.tallies = append(s.tallies, sender.Tally())
	}
}

// schedule begins the schedules of all senders now.
func (s *Sending) schedule() {
	s.start = s.spec.Clock()
	pace := NewPace(s.start, s.spec.Duration, s.spec.Rate, s.spec.Template.Spec().Records,
		s.spec.Connections)
	for i, sender := range s.senders {
		sender.spec.Schedule = pace.Schedule(i)
	}
}

// Start is when the first request was due.
func (s *Sending) Start() int64 { return s.start }

// Tallies returns each connection's statistics.
func (s *Sending) Tallies() []*Tally { return s.tallies }

// Run sends until the schedule or the records end, or one sender fails.
func (s *Sending) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	s.schedule()
	if s.spec.Rate > 0 {
		stop, err := s.startPacer(ctx, cancel)
		if err != nil {
			return err
		}
		defer stop()
	}
	var running sync.WaitGroup
	for _, sender := range s.senders {
		running.Go(func() {
			if err := sender.Run(ctx); err != nil {
				cancel(err)
			}
		})
	}
	running.Wait()
	for _, sender := range s.senders {
		sender.finish()
	}
	return context.Cause(ctx)
}

// startPacer starts the pacer for the senders' schedules. It calls fail if the pacer fails.
func (s *Sending) startPacer(ctx context.Context, fail func(error)) (stop func(), err error) {
	p := &pacer{clock: s.spec.Clock}
	if p.timer, err = s.newTimer(); err != nil {
		return nil, err
	}
	for _, sender := range s.senders {
		p.schedules = append(p.schedules, sender.spec.Schedule)
		p.signals = append(p.signals, sender.due)
	}
	ctx, cancel := context.WithCancel(ctx)
	var pacing sync.WaitGroup
	pacing.Go(func() {
		defer p.timer.close()
		if err := p.run(ctx); err != nil {
			fail(err)
		}
	})
	return func() {
		cancel()
		pacing.Wait()
	}, nil
}

// Close closes the connections.
func (s *Sending) Close() {
	for _, l := range s.links {
		l.Close()
	}
}
