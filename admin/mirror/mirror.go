package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	// checkRounds is the number of rounds between two checks of all topics and groups. These find
	// changed settings, and changes at the destination.
	checkRounds = 30
	// parallelMax limits the topics that are handled at the same time.
	parallelMax = 8
	// warnInterval is how long a warning is not repeated.
	warnInterval = time.Minute
)

// mode says what a Mirror may change at the destination.
type mode uint8

const (
	modeInspect mode = iota // nothing
	modePromote             // it completes existing mirrors, but creates no topics and deletes no messages
	modeRun
)

// Mirror copies from one source to one destination. Call one of Check, CopyACLs, Run, Inspect, Plan,
// Promote and Demote, once.
type Mirror struct {
	source  *Source
	admin   *pulsemq.Admin
	options Options
	mode    mode
	// planning makes modeInspect also check what only a promotion needs.
	planning bool

	goroutines           sync.WaitGroup
	writers, positioners chan struct{} // semaphores
	buffered             atomic.Int64  // bytes that have been fetched but not written

	activeHere func() []string // calls survey.activeHere once for all the topics that updateTopics checks

	warnOfACLs, warnOfSelection sync.Once
	compressed                  sync.Map // the topics that warnOfCompression has logged

	// These have the times of takeover_consumers.go.
	readingSince sync.Map // by heldReader, when it was first seen
	removedUntil sync.Map // by group, when the sessions of its removed consumers end

	standby standby
	users   usersCopy
	routes  routesCopy

	// Only the goroutine that runs the rounds uses these.
	pending *checkpoint                        // waits for the partitions to reach its watermarks
	copied  map[string]map[partitionKey]commit // by group: the source's offsets when they were last copied
	seen    map[string]seenOffsets             // by group
	// copiedNegative is like copied for the negative commits.
	copiedNegative map[string]map[partitionKey]commit
	// compared has the groups that restartCheck has compared with their copies.
	compared map[string]groupForm
	// checkGroups makes the next checkpoint compare all groups with the destination.
	checkGroups bool
	renewal     renewal
	// heldRounds counts the rounds since safe offsets were last written. hasProvisional is set while some of
	// the destination's offsets may not be safe.
	heldRounds     int
	heldSince      time.Time
	hasProvisional bool
	// namePartitions is set while the source can't list all offsets of a group. See readGroups.
	namePartitions bool

	mu       sync.Mutex
	topics   map[string]*topic
	fetchers map[int32]*fetcher
	hidden   hidden
	// Why the last round, and the last attempt to write offsets, failed.
	roundErr, offsetsErr error
	usersErr             error // why users and permissions may differ from the source's
	routesErr            error // the same for the denies that dead-letter topics inherit

	served   int64 // counts the parts of responses that had data
	totals   Totals
	warned   map[string]bool
	warnedAt time.Time // when warned was last cleared
}

// New returns a mirror from source to the cluster of admin.
func New(source *Source, admin *pulsemq.Admin, o Options) *Mirror {
	return &Mirror{source: source, admin: admin, options: o,
		writers: make(chan struct{}, writersMax), positioners: make(chan struct{}, positionersMax),
		topics: map[string]*topic{}, fetchers: map[int32]*fetcher{}, warned: map[string]bool{},
		standby: standby{deadLetterTopics: map[string]bool{}}}
}

// Run mirrors until ctx is done. It waits for a source that is down, and fails only if a cluster doesn't fit the
// configuration at startup. Other problems are logged and retried, and Status reports them.
func (m *Mirror) Run(ctx context.Context) error {
	m.mode = modeRun
	topics, err := m.awaitSource(ctx)
	if err == nil {
		err = m.checkRunningGroups(ctx, topics)
	}
	if err != nil && ctx.Err() == nil {
		return err
	}
	if err == nil && len(topics) == 0 {
		m.options.Log.Warn("the source has no topic that is selected and that this user may describe; waiting for one")
	}
	defer m.goroutines.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	m.goroutines.Go(func() { m.followAges(ctx) })
	m.goroutines.Go(func() { m.followLimits(ctx) })
	if m.options.Users {
		m.goroutines.Go(func() { m.followUsers(ctx) })
		m.goroutines.Go(func() { m.followRoutes(ctx) })
	}
	for n := 0; ctx.Err() == nil; n++ {
		m.round(ctx, n%checkRounds == 0)
		core.Sleep(ctx, m.options.Interval)
	}
	return nil
}

// awaitSource calls connect until the source is up.
func (m *Mirror) awaitSource(ctx context.Context) ([]sourceTopic, error) {
	for wait := retryWaitMin; ; wait = min(2*wait, retryWaitMax) {
		topics, err := m.connect(ctx)
		if err == nil {
			err = m.checkUsersChoice(ctx)
		}
		if !isDown(err) || ctx.Err() != nil {
			return topics, err
		}
		m.warn("waiting for the source", err)
		core.Sleep(ctx, wait)
	}
}

// isDown reports whether the source was unreachable or not ready. One that closes a connection is up, and most likely
// needs TLS or a password.
func isDown(err error) bool {
	if e, ok := errors.AsType[*net.OpError](err); ok && (e.Op == "dial" || e.Timeout()) {
		return true
	}
	code, _ := proto.CodeOf(err)
	return errors.Is(err, context.DeadlineExceeded) || kerr.IsRetriable(err) || code.Retriable()
}

// connect returns the source's selected topics. It makes one attempt for each address, because the
// client moves on to the next address by itself only after a quick failure, and not after a timeout.
func (m *Mirror) connect(ctx context.Context) (topics []sourceTopic, err error) {
	for range m.source.seeds {
		request, cancel := m.request(ctx)
		topics, err = m.source.topics(request, &m.options)
		if cancel(); err == nil || ctx.Err() != nil {
			break
		}
	}
	if err != nil || len(topics) == 0 {
		return nil, err
	}
	ctx, cancel := m.request(ctx)
	defer cancel()
	if _, err := m.source.settings(ctx, topics[0].name); errors.Is(err, pulsemq.ErrBrokerTooOld) {
		return nil, err
	}
	return topics, nil // the topic's own check reports any other error
}

// round does the work that is not per partition. The package comment explains its order.
func (m *Mirror) round(ctx context.Context, all bool) {
	var failure error
	report := func(what string, err error) bool {
		if err != nil && ctx.Err() == nil {
			m.warn(what, err)
			failure = cmp.Or(failure, err)
		}
		return err == nil
	}
	if all {
		m.checkGroups, m.namePartitions, m.standby.checked = true, false, false
	}
	m.planRenewal(ctx)
	m.heldRounds++
	if c := m.pending; c != nil && m.reached(c) {
		m.writeOffsets(ctx, c)
		m.pending, m.heldRounds = nil, 0
	}
	if m.heldRounds <= 1 {
		m.heldSince = time.Now()
	}
	// While a broker is down, a round can take several timeouts.
	held := m.heldRounds > heldRoundsMin && time.Since(m.heldSince) >= heldRoundsMax*m.options.Interval
	c, reading := &checkpoint{at: time.Now()}, m.pending == nil || held
	if reading {
		var err error
		c.groups, err = m.readGroups(ctx, false)
		c.partial = !report("cannot read the groups' offsets; retrying", err)
		report("cannot read the groups' assignments; retrying", m.markSubscriptions(ctx, c.groups))
	}
	report("cannot keep a group from running at the destination; retrying", m.holdGroups(ctx, c.groups))
	updateErr := m.updateTopics(ctx, all)
	updated := report("cannot update the topics; retrying", updateErr)
	listed := updated || errors.As(updateErr, &topicError{})
	m.dropOutdated()
	started := m.startPartitions(ctx)
	complete := listed && report("cannot copy the state of the queues; retrying", m.readStates(ctx, c)) && updated
	m.mu.Lock()
	for _, p := range started {
		p.jobsChecked = true
	}
	m.mu.Unlock()
	m.dropOutdated()
	m.assign(ctx)
	var err error
	c.watermarks, err = m.readWatermarks(ctx)
	if err != nil && ctx.Err() == nil { // the partition reports its own problem
		m.warn("cannot read the source's high watermarks; retrying", err)
	}
	if held && listed {
		provisional := *c
		provisional.provisional = true
		if m.writeOffsets(ctx, &provisional); m.pending != nil {
			m.pending.overtaken = true
		}
	}
	var heldUp error
	if topic := m.stoppedTopic(); topic != "" {
		m.pending, heldUp = nil, heldUpError(topic)
		m.warn("the groups' offsets are provisional, because their output may be missing", heldUp, "topic", topic)
	} else if m.pending == nil && reading && complete && m.completeWatermarks(c) {
		m.pending = c
	}
	m.findLateWrites(ctx)
	m.mu.Lock()
	m.roundErr = failure
	for _, t := range m.topics {
		t.heldUp = heldUp
	}
	m.mu.Unlock()
	m.storeFindings(ctx, all)
}

func (m *Mirror) dropOutdated() {
	if m.pending != nil && m.outdated(m.pending) {
		m.pending = nil
	}
}

// startPartitions begins to copy the new partitions and measures their lag, because reading their queues' states
// can take long. It returns those partitions.
func (m *Mirror) startPartitions(ctx context.Context) (started []*partition) {
	m.mu.Lock()
	for p := range m.running {
		if !p.jobsChecked {
			started = append(started, p)
		}
	}
	m.mu.Unlock()
	if len(started) > 0 && m.source.isPulseMQ.Load() {
		m.assign(ctx)
		_, _ = m.readWatermarks(ctx) // the round reads them again, and reports a failure
	}
	return started
}

func heldUpError(stopped string) error {
	return fmt.Errorf("a failover would repeat all work since topic %s has stopped; fix that topic, or leave it out with --exclude-topic",
		core.Quote(stopped))
}

// writeOffsets writes a checkpoint's offsets, and records the result.
func (m *Mirror) writeOffsets(ctx context.Context, c *checkpoint) {
	_, err := m.copyOffsets(ctx, c, m.checkGroups || m.hasProvisional && !c.provisional)
	m.checkGroups, m.hasProvisional = false, c.provisional || c.overtaken
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		m.warn("cannot copy a group's offsets; retrying", err)
		err = fmt.Errorf("cannot copy the offsets of %w", err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.offsetsErr = err; err == nil && !c.partial && !c.provisional {
		m.totals.OffsetsAt = c.at
	}
}

// readGroups returns the selected groups with their offsets. PulseMQ stores offsets in their partitions,
// so it can't list all of a group's offsets while any partition is offline. The mirror then asks for the
// partitions that it copies and that are online, until the next check of all topics.
func (m *Mirror) readGroups(ctx context.Context, stable bool) ([]*sourceGroup, error) {
	request, cancel := m.request(ctx)
	defer cancel()
	groups, err := m.source.groups(request, m.options.Groups)
	unread, online := groups, m.online()
	if !m.namePartitions || len(online) == 0 {
		m.source.readCommits(request, groups, stable, nil)
		unread = slices.DeleteFunc(slices.Clone(groups), func(g *sourceGroup) bool {
			return g.err == nil || lasting(g.err) || errors.Is(g.err, kerr.UnstableOffsetCommit)
		})
	}
	if len(unread) > 0 && len(online) > 0 {
		request, cancel := m.request(ctx)
		defer cancel()
		m.source.readCommits(request, unread, stable, online)
		m.namePartitions = slices.ContainsFunc(unread, func(g *sourceGroup) bool { return g.err == nil })
	}
	return groups, err
}

// online returns the running partitions that have a leader at the source.
func (m *Mirror) online() (keys []partitionKey) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for p := range m.running {
		if p.leader.broker >= 0 {
			keys = append(keys, p.key)
		}
	}
	return keys
}

// readWatermarks reads and records the source's high watermarks of the running partitions. With an
// error, it still returns those that it found.
func (m *Mirror) readWatermarks(ctx context.Context) (map[partitionKey]int64, error) {
	ctx, cancel := m.request(ctx)
	defer cancel()
	began, keys := time.Now(), m.online()
	marks, err := m.source.offsets(ctx, highWatermark, keys...)
	m.mu.Lock()
	defer m.mu.Unlock()
	for p := range m.running {
		if mark, found := marks[p.key]; found {
			p.watermark = mark
			p.progress.note(p.next, mark, began)
		}
		if p.leader.broker < 0 && err == nil {
			err = fmt.Errorf("topic %s partition %d: %w", core.Quote(p.key.topic), p.key.number, errNoLeader)
		}
	}
	if err == nil && len(keys) > 0 {
		m.totals.WatermarksAt = time.Now()
	}
	return marks, err
}

// running iterates over the partitions that have not stopped. The caller holds m.mu.
func (m *Mirror) running(yield func(*partition) bool) {
	for _, t := range m.topics {
		for _, p := range t.partitions {
			if !p.stopped && !yield(p) {
				return
			}
		}
	}
}

// runningPartition returns a partition that has not stopped, or nil. The caller holds m.mu.
func (m *Mirror) runningPartition(key partitionKey) *partition {
	t := m.topics[key.topic]
	if t == nil || key.number < 0 || int(key.number) >= len(t.partitions) || t.partitions[key.number].stopped {
		return nil
	}
	return t.partitions[key.number]
}

func (m *Mirror) sortedTopics() []*topic {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.SortedFunc(maps.Values(m.topics), func(a, b *topic) int { return strings.Compare(a.name, b.name) })
}

// request returns the context for one request.
func (m *Mirror) request(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, m.options.Timeout)
}

// within makes one request.
func within[T any](ctx context.Context, m *Mirror, call func(context.Context) (T, error)) (T, error) {
	ctx, cancel := m.request(ctx)
	defer cancel()
	return call(ctx)
}

// warn logs a failure, unless one with the same message and cause was logged recently. An outage
// would otherwise log a line for every partition and attempt.
func (m *Mirror) warn(message string, err error, attributes ...any) {
	cause := err
	for errors.Unwrap(cause) != nil {
		cause = errors.Unwrap(cause)
	}
	key := message + cause.Error()
	m.mu.Lock()
	if time.Since(m.warnedAt) > warnInterval {
		clear(m.warned)
		m.warnedAt = time.Now()
	}
	repeated := m.warned[key]
	m.warned[key] = true
	m.mu.Unlock()
	if !repeated {
		m.options.Log.Warn(message, append(attributes, "error", err)...)
	}
}

// lasting reports whether one of the clusters has rejected a request for a reason that will not go
// away without an operator.
func lasting(err error) bool {
	if err == nil {
		return false
	}
	if e, ok := errors.AsType[*kerr.Error](err); ok {
		return !e.Retriable
	}
	code, ok := proto.CodeOf(err)
	return errors.As(err, &permanent{}) ||
		ok && !code.Retriable() && code != proto.CodeUnknownTopic && code != proto.CodeStaleEpoch
}

// denied reports whether one of the clusters has rejected the mirror's credentials or permissions, which can
// come back at any time.
func denied(err error) bool {
	return errors.Is(err, pulsemq.ErrNotAllowed) || errors.Is(err, proto.ErrUnauthenticated) ||
		errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.SaslAuthenticationFailed)
}

// eachInParallel calls f for each item, at most limit at a time.
func eachInParallel[T any](limit int, items []T, f func(T)) {
	var all sync.WaitGroup
	var next atomic.Int64
	for range min(len(items), limit) {
		all.Go(func() {
			for i := next.Add(1) - 1; i < int64(len(items)); i = next.Add(1) - 1 {
				f(items[i])
			}
		})
	}
	all.Wait()
}

// inParallel is like eachInParallel, and returns one of the errors.
func inParallel[T any](limit int, items []T, f func(T) error) (failure error) {
	var first sync.Once
	eachInParallel(limit, items, func(item T) {
		if err := f(item); err != nil {
			first.Do(func() { failure = err })
		}
	})
	return failure
}
