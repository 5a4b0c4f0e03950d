package kafka

import (
	"log/slog"
	"regexp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// This file serves the requests with which admin clients inspect transactions and producers. They do
// not show the SDKs' transactional IDs, because Kafka clients cannot look those up.

// transactionStates has Kafka's name for each state.
var transactionStates = [...]string{
	proto.TransactionStateEmpty:      "Empty",
	proto.TransactionStateOpen:       "Ongoing",
	proto.TransactionStateCommitting: "PrepareCommit",
	proto.TransactionStateAborting:   "PrepareAbort",
	proto.TransactionStateCommitted:  "CompleteCommit",
	proto.TransactionStateAborted:    "CompleteAbort",
}

const (
	// transactionsPageMax is how many IDs one request to a coordinator lists.
	transactionsPageMax = 500
	// listedBytes is the estimated memory for one transactional ID, producer or partition in a
	// response, not counting its name.
	listedBytes = 160
)

func (s *session) describeTransactions(m *kmsg.DescribeTransactionsRequest) {
	x, p, ids := (*s.exchanges.Front()).header, &plan{session: s}, distinct(m.TransactionalIDs, itself)
	states := make([]kmsg.DescribeTransactionsResponseTransactionState, len(ids))
	for i, id := range ids {
		states[i] = kmsg.DescribeTransactionsResponseTransactionState{TransactionalID: id}
		done := func(r *mail.TransactionResult, e *proto.Error) {
			if states[i].ErrorCode = transactionCodeOf(e, x); e == nil {
				s.describeTransaction(&states[i], &r.Transactions[0])
			}
		}
		if e := s.allowTransaction(id, proto.RightSee); e != nil {
			done(nil, e)
		} else {
			p.transaction(&mail.TransactionCommand{Op: mail.TransactionDescribe, ID: id}, done)
		}
	}
	p.respond(&kmsg.DescribeTransactionsResponse{TransactionStates: states})
}

func (s *session) describeTransaction(d *kmsg.DescribeTransactionsResponseTransactionState,
	t *proto.TransactionInfo) {
	d.State, d.TimeoutMillis = transactionStates[t.State], int32(t.TimeoutMs)
	d.ProducerID, d.ProducerEpoch, d.StartTimestamp = t.ProducerID, t.ProducerEpoch, -1
	if t.AgeMs >= 0 {
		d.StartTimestamp = s.reactor.Wall().UnixMilli() - t.AgeMs
	}
	indexes, bytes := make(map[string]int), 0
	for _, p := range t.Partitions {
		// Kafka lists only the partitions that a transaction produces to.
		if p.FirstOffset < 0 && (p.Offsets || p.Jobs) || !s.canSee(p.Topic) {
			continue
		}
		if _, listed := indexes[p.Topic]; !listed {
			indexes[p.Topic], bytes = len(d.Topics), bytes+listedBytes+len(p.Topic)
			d.Topics = append(d.Topics, kmsg.DescribeTransactionsResponseTransactionStateTopic{Topic: p.Topic})
		}
		topic := &d.Topics[indexes[p.Topic]]
		topic.Partitions, bytes = append(topic.Partitions, int32(p.Partition)), bytes+16
	}
	s.chargeResponse(bytes)
}

// transactionFilter selects the IDs of a ListTransactions request.
type transactionFilter struct {
	states    []string // any state if the request has none
	anyState  bool
	producers []int64 // sorted; any producer if empty
	olderMs   int64   // negative for any age
	pattern   *regexp.Regexp
}

// newTransactionFilter also returns the states in the request that Kafka does not have.
func newTransactionFilter(m *kmsg.ListTransactionsRequest) (f *transactionFilter, unknown []string, err error) {
	f = &transactionFilter{anyState: len(m.StateFilters) == 0, olderMs: m.DurationFilterMillis,
		producers: slices.Sorted(slices.Values(m.ProducerIDFilters))}
	for _, state := range distinct(m.StateFilters, itself) {
		if slices.Contains(transactionStates[:], state) {
			f.states = append(f.states, state)
		} else if state != "Dead" && state != "PrepareEpochFence" { // valid, but never reached
			unknown = append(unknown, state)
		}
	}
	if pattern := textOf(m.TransactionalIDPattern); pattern != "" {
		f.pattern, err = compilePattern(pattern)
	}
	return f, unknown, err
}

// compilePattern compiles a client's regular expression, which must match a whole ID.
func compilePattern(pattern string) (*regexp.Regexp, error) {
	if len(pattern) > core.KafkaPatternBytesMax {
		return nil, core.ErrPatternTooLarge
	}
	if err := core.CheckPattern(pattern); err != nil {
		return nil, err
	}
	return regexp.Compile("^(?:" + pattern + ")$")
}

// matches reports whether an ID is listed. As in Kafka, the duration also selects completed
// transactions, and an ID that has had no transaction is older than any duration.
func (f *transactionFilter) matches(t *proto.TransactionInfo) bool {
	old := f.olderMs < 0 || t.AgeMs > f.olderMs || t.State == proto.TransactionStateEmpty
	_, listed := slices.BinarySearch(f.producers, t.ProducerID)
	return (f.anyState || slices.Contains(f.states, transactionStates[t.State])) &&
		(listed || len(f.producers) == 0) && old &&
		(f.pattern == nil || f.pattern.MatchString(t.TransactionalID))
}

// listTransactions returns the IDs that this node coordinates, or did until a moment ago. Clients
// query every node. It reads one page at a time, so that IDs that do not match take little memory.
func (s *session) listTransactions(m *kmsg.ListTransactionsRequest) {
	filter, unknown, err := newTransactionFilter(m)
	if err != nil {
		s.respond(&kmsg.ListTransactionsResponse{ErrorCode: int16(codeInvalidRegularExpression)})
		return
	}
	s.checkCoordinators(core.TransactionsTopic, func(topic *core.Topic, ok bool) {
		l := &transactionListing{session: s, filter: filter, topic: topic}
		if l.response.UnknownStateFilters = unknown; !ok {
			l.fail(codeCoordinatorNotAvailable)
		}
		l.proceed()
	})
}

// transactionListing is a ListTransactions request in progress.
type transactionListing struct {
	session  *session
	filter   *transactionFilter
	topic    *core.Topic // nil if no transaction has ever run
	number   int         // of the partition being listed
	after    string      // the last ID of its previous page
	response kmsg.ListTransactionsResponse
}

// proceed asks for the next page, or responds if there is none.
func (l *transactionListing) proceed() {
	s := l.session
	if l.topic == nil || l.number == len(l.topic.Partitions) || l.response.ErrorCode != 0 {
		s.respond(&l.response)
		return
	}
	partition := &l.topic.Partitions[l.number]
	q := s.transactionRequest(&mail.TransactionCommand{Op: mail.TransactionList, ID: l.after,
		PageMax: transactionsPageMax, IdleAges: true, Visible: s.conn.VisibleTransactions(),
		Moved: s.reactor.CheckLeader(partition) != nil})
	q.Partition = partition.ID
	(&plan{session: s, steps: []step{{q, l.addPage}}}).next(l.proceed)
}

func (l *transactionListing) addPage(a *mail.Response, e *proto.Error) {
	s := l.session
	if e != nil || a.Body.(*mail.TransactionResult).Err != nil {
		l.fail(codeCoordinatorLoading)
		return
	}
	page, bytes := a.Body.(*mail.TransactionResult), 0
	for i := range page.Transactions {
		t := &page.Transactions[i]
		if l.after = t.TransactionalID; !proto.IsSDKTransactionalID(t.TransactionalID) && l.filter.matches(t) {
			bytes += listedBytes + 2*len(t.TransactionalID)
			l.response.TransactionStates = append(l.response.TransactionStates,
				kmsg.ListTransactionsResponseTransactionState{TransactionalID: t.TransactionalID,
					ProducerID: t.ProducerID, TransactionState: transactionStates[t.State]})
		}
	}
	if !page.More {
		l.number, l.after = l.number+1, ""
	}
	if s.chargeResponse(bytes); s.responseTooLarge() {
		s.reactor.logRateLimited(slog.LevelWarn, "a Kafka client listed too many transactional IDs: filter them, or use pulsectl transaction list",
			[]any{"remote", s.conn.Remote()})
		l.fail(codePolicyViolation)
	}
}

func (l *transactionListing) fail(c code) {
	l.response.ErrorCode, l.response.TransactionStates = int16(c), nil
}

func (s *session) describeProducers(m *kmsg.DescribeProducersRequest) {
	p, response := &plan{session: s}, &kmsg.DescribeProducersResponse{}
	for _, t := range m.Topics {
		topic := s.topic(t.Topic, proto.RightConsume)
		results := make([]kmsg.DescribeProducersResponseTopicPartition, len(t.Partitions))
		for i, number := range t.Partitions {
			r := &results[i]
			r.Partition = number
			p.add(topic, number, mail.Request{Kind: mail.RequestProducers, LeaderEpoch: -1},
				func(a *mail.Response, e *proto.Error) {
					if r.ErrorCode, r.ErrorMessage = errorOf(e); e == nil {
						r.ActiveProducers = activeProducers(a.Body.([]mail.ProducerState))
					} else if e.Code.Retriable() && r.ErrorCode != int16(codeUnknownTopicOrPartition) {
						r.ErrorCode = int16(codeNotLeader) // the only code that Java's admin client retries
					}
				})
		}
		response.Topics = append(response.Topics,
			kmsg.DescribeProducersResponseTopic{Topic: t.Topic, Partitions: results})
	}
	p.respond(response)
}

func activeProducers(states []mail.ProducerState) []kmsg.DescribeProducersResponseTopicPartitionActiveProducer {
	producers := make([]kmsg.DescribeProducersResponseTopicPartitionActiveProducer, len(states))
	for i, p := range states {
		producers[i] = kmsg.DescribeProducersResponseTopicPartitionActiveProducer{
			ProducerID: int64(p.Producer.ID), ProducerEpoch: int32(p.Producer.Epoch),
			LastSequence: p.LastSequence, LastTimestamp: p.LastTime, CoordinatorEpoch: -1,
			CurrentTxnStartOffset: int64(p.OpenFrom)}
	}
	return producers
}
