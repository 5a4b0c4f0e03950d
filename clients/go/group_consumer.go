package pulsemq

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
)

// GroupConsumer is a member of a consumer group. The group assigns each partition to one consumer
// at a time and stores the committed offsets. Delivery is at least once: a message is redelivered
// if its consumer stops after processing it but before committing.
//
// Process messages with [GroupConsumer.Handle] or [GroupConsumer.HandleBatches], or in your own loop with Records or Poll.
// A message is finished only when its handler returns nil, or when you call [GroupConsumer.Ack].
// Heartbeats run in the background, so slow processing is fine as long as it ends within
// [GroupMaxPollInterval]. Only one goroutine may poll. All other methods are safe for concurrent
// use.
type GroupConsumer struct {
	client     *Client
	group      string
	config     groupConfig
	reader     *Consumer
	membership *membership

	ctx        context.Context // for background work; Close cancels it once processing ends
	cancel     context.CancelFunc
	joining    context.Context // ends when Close runs out of time
	stopJoin   context.CancelFunc
	goroutines sync.WaitGroup
	callbacks  callbacks

	// The topics that existed when the member was created. Used by the join and assignment
	// goroutines.
	known       knownTopics
	patternSeen bool // see warnOfPattern; assignment goroutine only

	events chan struct{} // wakes a waiting Poll
	gaveUp chan struct{} // closed when Close has stopped waiting for the application

	mu           sync.Mutex
	closed       bool          // no more records are handed out
	over         chan struct{} // closed when Close has ended, with its error in overErr
	overErr      error
	fatal        error // why the member cannot continue
	reported     []*PartitionError
	interruption *membershipError // for the next poll; nil if there is none
	memberID     string
	joined       bool
	expires      time.Time // the earliest time at which the coordinator may end the session
	epoch        int64
	applied      int64    // version of the assignment that is in force
	fenced       bool     // a leader has rejected an owner epoch since the last assignment was applied
	settled      bool     // the member is reading all its assigned partitions
	settling     signal   // fires when settled becomes true
	absent       []string // topics that did not exist when the member was created

	owned     map[partKey]*groupPart
	atHand    atHand
	seeks     int  // Seek calls in progress; nothing is delivered until they end
	rewinding bool // a partition's transaction did not commit, so a poll must rewind it
}

// groupPart is a partition that the member owns.
type groupPart struct {
	key       partKey
	owner     int64
	began     int64 // start or seek offset; -1 if not started
	processed int64 // the offset to commit: all records before it are finished; -1 none yet
	epoch     int32 // leader epoch of the record before it
	committed int64 // last offset confirmed by the broker; -1 if none
	acks      groupAcks

	open      openSet   // delivered, and not finished
	read      handedOut // the position after the delivered records, and after any gap that follows them
	delivered int64     // the offset after the last delivered record
	collected openSet   // in manual mode: finished by a handler, and neither acked nor committed
	moves     int       // counts the seeks and rewinds
	waiting   int       // handler calls that have returned, and wait for their sends

	starting    bool // GroupOnAssigned is running; reading has not started
	unresolved  bool // the lookup of its start offset is being retried
	storesStart bool // its start offset must be committed
	sought      bool // Seek was called
	truncated   bool // a log truncation has removed delivered records
	paused      bool // by GroupOnAssigned
	leaving     bool // the partition is being released
	offline     bool // the last commit gave up waiting for a leader
	progressed  bool // a record was finished since the last ErrUnfinished
	revoked     bool // GroupOnRevoked was called
}

// hasUncommitted reports whether the application has received a record that no commit covers.
func (p *groupPart) hasUncommitted() bool { return p.delivered > max(p.committed, 0) }

// groupPlace returns the member's position in the partition, for status reports and callbacks.
func (p *groupPart) groupPlace(key partKey) GroupPartition {
	at := max(p.processed, p.began)
	if p.open.hasBelow(at) { // a seek has passed calls that wait for their sends
		at = p.open.first()
	}
	return GroupPartition{key.topic, key.number, at}
}

// ErrNoOffset means that the group has no committed offset for a partition. It occurs only with
// [GroupStartNone] or [QueueStartNone].
var ErrNoOffset = errors.New("pulsemq: the group has no committed offset")

// groupRetry is the backoff between failed attempts.
var groupRetry = conn.Backoff{Min: 50 * time.Millisecond, Max: 2 * time.Second}

// NewGroupConsumer creates a consumer that joins a consumer group in the background. Retriable
// failures to join are retried, and others are returned by Poll. Use
// [GroupConsumer.WaitAssigned] to wait for partitions.
func (c *Client) NewGroupConsumer(group string, options ...GroupOption) (*GroupConsumer, error) {
	config := groupConfigDefault()
	config.clientName = c.config.name
	for _, option := range options {
		option(&config)
	}
	if err := config.validate(group); err != nil {
		return nil, fmt.Errorf("pulsemq: %w", err)
	}
	reader, err := c.newConsumer(group, config.consumerOptions())
	if err != nil {
		return nil, err
	}
	g := &GroupConsumer{
		client: c, group: group, config: config, reader: reader, events: make(chan struct{}, 1),
		over: make(chan struct{}), gaveUp: make(chan struct{}), applied: -1,
		owned: map[partKey]*groupPart{}, atHand: newAtHand(),
	}
	g.atHand.size.explicit = reader.config.pollRecordsSet
	g.ctx, g.cancel = context.WithCancel(context.Background())
	g.joining, g.stopJoin = context.WithCancel(context.Background())
	g.membership = newMembership(g.ctx, c, group, g)
	if !c.enter(g) {
		return nil, errors.Join(ErrClosed, reader.Close())
	}
	g.goroutines.Go(g.belong)
	g.goroutines.Go(g.autoCommit)
	return g, nil
}

// WaitAssigned waits until the consumer is reading its assigned partitions. Messages sent after it
// returns are received even by a group that starts at the latest offset. If ctx is done first, the
// error says what the consumer was waiting for.
func (g *GroupConsumer) WaitAssigned(ctx context.Context) ([]GroupPartition, error) {
	for {
		g.mu.Lock()
		closed, fatal, ready := g.closed, g.fatal, g.settled && len(g.owned) > 0
		why, settling := g.waitsFor(), g.settling.wait()
		g.mu.Unlock()
		switch {
		case fatal != nil:
			return nil, fatal
		case closed:
			return nil, ErrClosed
		case ready:
			return g.Assignment(), nil
		}
		if waitFor(ctx, settling) != nil {
			return nil, fmt.Errorf("pulsemq: group %q: %s: %w", g.group, why, ctx.Err())
		}
	}
}

// waitsFor explains why the member is not reading. The caller must hold the lock.
func (g *GroupConsumer) waitsFor() string {
	switch {
	case len(g.absent) > 0 && len(g.owned) == 0:
		return fmt.Sprintf("topic %s did not exist when the consumer joined",
			strings.Join(g.absent, ", "))
	case !g.joined:
		return "the consumer has not joined yet"
	case !g.settled:
		return "the consumer is still taking over its partitions"
	}
	return "no partitions are assigned to this consumer"
}

// Seek moves to another position in an assigned partition. Call it from [GroupOnAssigned] to choose
// where the partition starts. It never rewinds the committed offset; use [Admin.SeekGroup] for
// that. The next commit still covers the finished messages before the new position.
//
// Seek discards the partition's messages that are not acked, without finishing them. If it fails, they are redelivered.
// It keeps the messages of handler calls that have returned and wait for their sends. No commit passes those until
// the sends are stored, and they are redelivered if a send fails.
func (g *GroupConsumer) Seek(ctx context.Context, topic string, partition uint32, to Start) error {
	key := partKey{topic, partition}
	g.mu.Lock()
	p := g.owned[key]
	starting := p != nil && (p.starting || p.unresolved)
	g.mu.Unlock()
	if p == nil {
		return notAssigned(topic, partition)
	}
	if starting {
		if done, err := g.beginAt(ctx, key, p, to); done || err != nil {
			return err
		}
	}
	g.mu.Lock()
	g.seeks++
	finished := p.finished()
	unfinished, hasOpen := p.firstOpen(), !p.open.isEmpty()
	undelivered := g.discardForSeek(p)
	acks, moves := p.acks, p.moves
	p.processed, p.began, p.acks, p.sought = -1, -1, groupAcks{}, true
	g.mu.Unlock()
	err := g.reader.assign(ctx, topic, []uint32{partition}, to, true)
	g.mu.Lock()
	defer g.mu.Unlock()
	defer g.event()
	g.seeks--
	g.atHand.moved.fire()
	if err == nil && p.moves != moves && p.read.offset < min(undelivered, g.reader.positionOf(key)) && g.owned[key] == p {
		g.rewindTo(p, p.read) // an earlier call has failed in the meantime
		p.restore(finished, p.read.offset)
		return nil
	}
	if err != nil {
		if acks.held.hasBelow(unfinished.offset) { // its transaction may still abort
			unfinished, hasOpen = handedOut{acks.held.first(), -1}, true
		}
		if hasOpen && g.owned[key] == p {
			g.rewindTo(p, unfinished)
		}
		p.restore(finished, min(g.reader.positionOf(key), lowestOffset(to)))
		return err
	}
	position := g.reader.positionOf(key)
	p.restore(finished, position)
	if g.owned[key] != p { // it was revoked in the meantime
		g.reader.Unassign(topic, partition)
		return notAssigned(topic, partition)
	}
	p.began, p.read = position, handedOut{position, -1}
	return nil
}

// discardForSeek forgets the open records, except those of handler calls that have returned. It returns the offset up to which
// a commit may go during the seek. The caller must hold the lock.
func (g *GroupConsumer) discardForSeek(p *groupPart) int64 {
	switch running := g.runningCall(p); {
	case !g.atHand.handling:
		p.moveTo(p.firstOpen(), 0, math.MaxInt64)
	case p.open.hasFrom(running.base) && running.part != nil:
		p.moveTo(handedOut{running.base, -1}, running.base, running.next)
	default:
		p.moveTo(p.read, 0, 0)
	}
	return p.read.offset
}

// lowestOffset returns how far back a failed seek could have gone, or -1 if that is unknown. The application may have
// discarded the records from there on.
func lowestOffset(to Start) int64 {
	switch {
	case to.kind == startLatest, to.validate() != nil:
		return math.MaxInt64
	case to.kind == startOffset:
		return to.offset
	}
	return -1
}

// finished returns the end of the processed records that a commit may cover. Its offset is -1 if there are none.
func (p *groupPart) finished() handedOut {
	if atStart := !p.sought && p.processed == p.began; atStart {
		return handedOut{-1, -1}
	}
	return handedOut{p.processed, p.epoch}
}

// restore counts the finished records as processed again after a seek, except those that will be read again.
func (p *groupPart) restore(finished handedOut, position int64) {
	if position < finished.offset {
		finished = handedOut{position, -1}
	}
	if p.processed < 0 || p.processed > position {
		p.processed, p.epoch = finished.offset, finished.epoch
	}
}

// beginAt sets the start position of a partition that is not being read yet. It returns false if
// reading has already started.
func (g *GroupConsumer) beginAt(ctx context.Context, key partKey, p *groupPart, to Start) (bool,
	error) {
	if err := to.validate(); err != nil {
		return false, err
	}
	found, err := g.reader.offsets(ctx, key.topic, []uint32{key.number}, to)
	if err != nil {
		return false, err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if !p.starting {
		p.unresolved = false
		return false, nil
	}
	p.sought, p.began, p.processed, p.epoch = true, found[0], -1, -1
	p.read = handedOut{found[0], -1}
	return true, nil
}

// Pause stops returning a partition's messages until [GroupConsumer.Resume] is called. The
// partition stays assigned to this consumer.
func (g *GroupConsumer) Pause(topic string, partition uint32) error {
	return g.pause(topic, partition, true)
}

// Resume resumes a paused partition.
func (g *GroupConsumer) Resume(topic string, partition uint32) error {
	return g.pause(topic, partition, false)
}

func (g *GroupConsumer) pause(topic string, partition uint32, paused bool) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	p := g.owned[partKey{topic, partition}]
	switch {
	case p == nil:
		return notAssigned(topic, partition)
	case p.starting, p.unresolved:
		p.paused = paused
		return nil
	case p.leaving:
		return nil // no more of its records will be returned
	}
	return g.reader.pause(topic, partition, paused)
}

// MemberID returns the consumer's ID in the group. The ID changes when the consumer rejoins.
func (g *GroupConsumer) MemberID() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.memberID
}

// Positions returns the position in each assigned partition.
func (g *GroupConsumer) Positions() []PartitionPosition { return g.reader.Positions() }

// Assignment returns the assigned partitions, sorted by topic and partition.
func (g *GroupConsumer) Assignment() []GroupPartition {
	g.mu.Lock()
	defer g.mu.Unlock()
	var all []GroupPartition
	for key, p := range g.owned {
		all = append(all, p.groupPlace(key))
	}
	sortGroupPartitions(all)
	return all
}

func sortGroupPartitions(all []GroupPartition) {
	slices.SortFunc(all, func(a, b GroupPartition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
}

func newMemberID() string {
	return hex.EncodeToString(random(16))
}
