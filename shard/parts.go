package shard

import (
	"math"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/group"
	"github.com/pulsemq/pulsemq/shard/job"
	"github.com/pulsemq/pulsemq/shard/ledger"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/queue"
	"github.com/pulsemq/pulsemq/shard/read"
	"github.com/pulsemq/pulsemq/shard/remote"
	"github.com/pulsemq/pulsemq/shard/remote/cold"
	"github.com/pulsemq/pulsemq/shard/schedule"
	"github.com/pulsemq/pulsemq/shard/transaction/coordinator"
	"github.com/pulsemq/pulsemq/shard/transaction/intent"
)

// partitionKind selects a partition's parts. The values can be combined into a set.
type partitionKind uint8

const (
	kindData         partitionKind = 1 << iota // a partition of a user's topic
	kindGroups                                 // a partition of core.GroupsTopic
	kindSchedule                               // the partition of a schedule topic
	kindTransactions                           // a partition of core.TransactionsTopic
)

// kindsCoordinator are the partitions that store a coordinator's state instead of messages.
const kindsCoordinator = kindGroups | kindTransactions

func kindOf(topic *core.Topic) partitionKind {
	if _, ok := proto.ScheduledFor(topic.Name); ok {
		return kindSchedule
	} else if topic.Name == core.GroupsTopic {
		return kindGroups
	} else if topic.Name == core.TransactionsTopic {
		return kindTransactions
	}
	return kindData
}

// section identifies a part. The numbers are stored in state files.
type section uint8

const (
	sectionCoordinator      section = 0 // never stored, because it is the only part of its kind
	sectionProducers        section = 1
	sectionCommittedOffsets section = 2
	sectionQueues           section = 3
	sectionIDs              section = object.IDsSection
	sectionSchedule         section = 5
	sectionIntents          section = object.IntentsSection
	sectionTransactions     section = 7
	sectionManifest         section = object.ManifestSection
)

// rank orders the sections. The message IDs come last, because they use all the space that is left in
// a state file.
func (s section) rank() int {
	if s == sectionIDs {
		return math.MaxUint8 + 1
	}
	return int(s)
}

// services holds the parts' shard-wide state.
type services struct {
	idUsage      ledger.IDUsage
	progress     progress.Shard
	groups       group.Shard
	queues       queue.Shard
	schedules    schedule.Shard
	jobs         job.Shard
	intents      intent.Shard
	coordinators coordinator.Shard // of transactions
	remote       remote.Shard
	cold         cold.Cache
	ageSearches  int // running; see findOlderThan
}

func (s *services) init(shard *port.Shard, route, dispatch func(*mail.Request)) {
	if shard.Ports.Usage == nil {
		shard.Ports.Usage = new(port.NodeUsage)
	}
	s.idUsage = ledger.NewIDUsage(&shard.Ports.Usage.IDs, shard.Options.Shard)
	s.groups.Route, s.intents.Dispatch = route, dispatch
	s.progress.Shard, s.groups.Shard, s.queues.Shard = shard, shard, shard
	s.intents.Shard, s.coordinators.Shard, s.remote.Shard = shard, shard, shard
	s.schedules.Shard = shard
	s.cold.Init(shard)
	shard.Cold = &s.cold
}

// partTypes lists all parts. Within each phase of a turn, their services run in this order.
func (m *Machine) partTypes() []partType {
	type (
		requests = map[mail.RequestKind]func(*mail.Request)
		messages = map[mail.MessageKind]func(*mail.Message)
		handlers = map[mail.RequestKind]partitionHandler
	)
	return []partType{{
		section: sectionProducers, kinds: kindData | kindSchedule, frame: format.FrameData,
		create: func(s *partitionState) port.Part { return &s.producers },
		eager:  true, storeEmpty: true, point: pointEditable,
		handlers: handlers{mail.RequestProducers: describeProducers},
	}, {
		section: sectionIDs, kinds: kindData, frame: format.FrameData,
		create: func(s *partitionState) port.Part { return &s.ids },
		eager:  true,
	}, {
		section: sectionTransactions, kinds: kindTransactions, frame: format.FrameState,
		create:   func(s *partitionState) port.Part { return m.coordinators.NewCoordinator(&s.Partition) },
		eager:    true,
		requests: []mail.RequestKind{mail.RequestTransaction},
		messages: []mail.MessageKind{mail.MessageJoinTransaction, mail.MessageTransactionNumber},
		service: port.Service{
			Messages: messages{mail.MessageFindProducers: m.coordinators.FindProducers},
			Turn:     port.Turn{port.Sends: m.coordinators.SendMarkers, port.LateAppends: m.coordinators.Flush},
			Busy:     m.coordinators.Busy, Idle: m.coordinators.Idle,
		},
	}, {
		section: sectionQueues, kinds: kindData, frame: format.FrameState, point: pointEditable,
		observes: format.FrameData,
		create:   func(s *partitionState) port.Part { return m.queues.NewPartition(s.committedOffsets()) },
		wanted:   func(s *partitionState) bool { return m.queues.HasArchive(s.Topic) }, // to trim it
		requests: []mail.RequestKind{mail.RequestLease, mail.RequestSettle, mail.RequestQueue, mail.RequestCopyJobs},
		messages: []mail.MessageKind{mail.MessageStartQueue, mail.MessageReadArchive, mail.MessageTrimArchive,
			mail.MessageSettle},
		service: port.Service{
			Requests: requests{
				mail.RequestUnlease:     m.unlease,
				mail.RequestLeaseCredit: m.queues.LeaseCredit,
				mail.RequestLeaseRecall: m.queues.LeaseRecall,
			},
			Messages: messages{
				mail.MessageQueuePermits: m.permitsReserved,
				mail.MessageQueueReport:  m.reportQueue,
				mail.MessageHandover:     m.adoptHandover,
				mail.MessageIsolate:      m.isolate,
				mail.MessageCheckFilter:  m.queues.CheckFilter,
			},
			Turn: port.Turn{
				port.BeforeReads: m.queues.RefreshSettings,
				port.Reads:       func() { m.queues.Leasable.Serve(m.MayReadMore) },
				port.Sends:       m.queues.RunSenders,
				port.Appends:     m.queues.Flush,
			},
			Busy: m.queues.Busy, Idle: m.queues.Idle,
		},
	}, {
		section: sectionSchedule, kinds: kindSchedule, frame: format.FrameState,
		create: func(s *partitionState) port.Part { return m.schedules.NewScheduler(&s.Partition) },
		eager:  true, storeEmpty: true,
		requests: []mail.RequestKind{mail.RequestSchedule},
		service:  port.Service{Turn: port.Turn{port.Sends: m.schedules.Run}, Busy: m.schedules.Busy},
	}, {
		handlers: handlers{mail.RequestFindJob: findJob},
		service:  port.Service{Idle: m.jobs.Idle},
	}, {
		service: m.metadataService(),
	}, {
		service: m.surveyService(),
	}, {
		service: m.harmService(),
	}, {
		section: sectionCommittedOffsets, kinds: kindData, frame: format.FrameState, point: pointEditable,
		create: func(s *partitionState) port.Part {
			return m.progress.NewLog(&s.Partition, func() port.Intents { return s.transactions() })
		},
		requests: []mail.RequestKind{mail.RequestGroupOffset},
		service: port.Service{
			Messages: messages{
				mail.MessageFindOffsets:     m.onceAllServe(m.progress.FindOffsets),
				mail.MessageDeleteOffsets:   m.onceAllServe(m.progress.DeleteOffsets),
				mail.MessageListOffsets:     m.onceAllServe(m.listOffsets),
				mail.MessageSetOffset:       m.handleOffsetMessage,
				mail.MessageStageOffset:     m.handleOffsetMessage,
				mail.MessageGetOffset:       m.handleOffsetMessage,
				mail.MessageGetStableOffset: m.handleOffsetMessage,
				mail.MessageListGroups:      m.handleOffsetMessage,
			},
			Turn: port.Turn{
				port.BeforeReads: m.progress.FindAddedPartitions,
				port.Sends:       m.progress.CheckClaims,
				port.Appends:     m.progress.Flush,
			},
			Busy: m.progress.Busy, Idle: m.progress.Idle,
		},
	}, {
		section: sectionIntents, kinds: kindData, frame: format.FrameMarker, observes: format.FrameData,
		create:   func(s *partitionState) port.Part { return m.intents.New(&s.Partition, &s.producers, s) },
		flagged:  activateTransactions,
		messages: []mail.MessageKind{mail.MessageEndIntents},
		service: port.Service{
			Turn: port.Turn{port.Appends: m.sendJoins, port.BeforeSubmit: m.intents.Flush},
			Busy: m.intents.Busy, Idle: m.intents.Idle,
		},
	}, {
		section: sectionCoordinator, kinds: kindGroups, frame: format.FrameState,
		create:   func(s *partitionState) port.Part { return m.groups.NewCoordinator(&s.Partition) },
		eager:    true,
		handlers: handlers{mail.RequestGroup: coordinate},
		service: port.Service{
			Requests: requests{mail.RequestShareGroup: m.groups.ForwardShareGroup},
			Messages: messages{
				mail.MessageFindGroup:      m.handleGroupMessage,
				mail.MessageShareGroup:     m.handleGroupMessage,
				mail.MessageCountGroups:    m.handleGroupMessage,
				mail.MessageOffsetReset:    m.handleGroupMessage,
				mail.MessageTakeover:       m.handleGroupMessage,
				mail.MessageFindSubscriber: m.handleGroupMessage,
				mail.MessageListWorkers:    m.handleGroupMessage,
			},
			Turn: port.Turn{port.Appends: m.groups.FlushGroups}, Idle: m.groups.Idle,
		},
	}, {
		section: sectionManifest, kinds: kindData | kindSchedule | kindGroups, frame: format.FrameManifest,
		create: func(s *partitionState) port.Part { return m.remote.NewPart(&s.Partition, s) },
		// An internal partition can become tiered without a change of its own settings.
		wanted:   func(s *partitionState) bool { return s.kind != kindData || s.Topic.Config.Remote.Enabled },
		point:    pointOmitted,
		handlers: handlers{mail.RequestRemote: describeRemote},
		messages: []mail.MessageKind{mail.MessageFlushArchive},
		service:  port.Service{Turn: port.Turn{port.LateAppends: m.remote.Run}, Busy: m.remote.Busy},
	}, {
		service: m.moveService(),
	}, {
		service: m.balanceService(),
	}, {
		service: m.steeringService(),
	}, {
		service: m.shuffleService(),
	}}
}

func describeProducers(p *partition, r mail.Request) *proto.Error {
	p.Shard.Reply(&r, p.producers.Describe())
	return nil
}

func findJob(p *partition, r mail.Request) *proto.Error {
	parts := job.Partition{Partition: &p.Partition, IDs: &p.ids}
	switch p.kind {
	case kindData:
		parts.Queue = p.partBySection(sectionQueues).(*queue.Partition)
	case kindSchedule:
		parts.Scheduler = existing[*schedule.Scheduler](&p.partitionState)
	default:
		return p.unsupported(&r)
	}
	return p.machine.jobs.Find(parts, r)
}

func describeRemote(p *partition, r mail.Request) *proto.Error {
	return remote.Describe(&p.Partition, p.Log, existing[*remote.Part](&p.partitionState), &r)
}

// transactions returns the transaction state of a data partition, and creates it on first use.
func (s *partitionState) transactions() *intent.State {
	if state, active := s.Transactions.(*intent.State); active {
		return state
	}
	return s.partBySection(sectionIntents).(*intent.State)
}

func activateTransactions(s *partitionState, flags uint16, base core.Offset) {
	if flags&format.FrameTransactional != 0 {
		s.transactions().Activate(base)
	}
}

// checkTransactional checks a batch that names a transaction or has a transactional producer ID. It
// sets b.Source.
func (s *partitionState) checkTransactional(r *mail.Request, batch proto.Batch, b *port.Batch) *proto.Error {
	b.Source = port.FromTransaction
	if err := intent.Validate(&s.Partition, r, batch, b); err != nil {
		return err
	}
	return s.transactions().CheckBatch(r, batch, b)
}

// sendJoins lets a coordinator on this shard log the joins with the same fsync as their writes.
func (m *Machine) sendJoins() {
	if m.intents.Busy() {
		m.intents.Flush()
		m.ReceiveLoopback(m.Message)
	}
}

// IntentHolder implements intent.Host.
func (s *partitionState) IntentHolder() port.IntentHolder { return existing[port.IntentHolder](s) }

// transactionHold returns the first offset that retention must keep for transactions.
func (s *partitionState) transactionHold() core.Offset {
	if intents, active := s.Transactions.(*intent.State); active {
		return intents.RetentionLimit()
	}
	return segment.NoHold
}

// OldestTransaction implements remote.Host.
func (s *partitionState) OldestTransaction() string {
	if intents := existing[*intent.State](s); intents != nil {
		return intents.OldestTransaction()
	}
	return ""
}

// RemoteStats describes tiered storage in a Snapshot.
type RemoteStats = remote.Stats

// PartStats are the statistics of transactions and tiered storage in a Snapshot.
type PartStats struct {
	Transactions            coordinator.Stats
	Intents                 intent.Counts
	OpenIntents             int   `metric:"pulsemq_transaction_intents Unfinished transactional writes in the partitions that the shard leads: one for each transaction's messages, staged offset or held jobs in a partition."`
	OldestIntentNanos       int64 `metric:"pulsemq_transaction_intent_oldest_seconds Age of the oldest unfinished transactional write. It starts over when the partition's leader changes."`
	TransactionOverdueNanos int64 `metric:"pulsemq_transaction_overdue_seconds Longest time by which an unfinished transaction has outlived its timeout, or for which it has been waiting for a coordinator that is down."`
	TransactionLoss         bool  `metric:"pulsemq_transaction_loss 1 if the shard found in the last hour that corruption or lost history may have left a transaction partly committed."`

	Remote           RemoteStats // the sum of RemotePartitions
	Cold             cold.Stats
	RemotePartitions []RemoteStats // those that it leads and that use the bucket
}

func (m *Machine) partStats() (s PartStats) {
	s.Transactions, s.Intents, s.Cold = m.coordinators.Stats(), m.intents.Counts, m.cold.Stats
	s.TransactionOverdueNanos, s.TransactionLoss = s.Transactions.OverdueNanos, m.RecentTransactionLoss()
	return s
}

// add adds a partition that the shard serves.
func (s *PartStats) add(p *partition) {
	if intents := existing[*intent.State](&p.partitionState); intents != nil {
		count, oldest := intents.OpenIntents()
		s.OpenIntents, s.OldestIntentNanos = s.OpenIntents+count, max(s.OldestIntentNanos, oldest)
		s.TransactionOverdueNanos = max(s.TransactionOverdueNanos, intents.OverdueNanos())
	}
	if part := existing[*remote.Part](&p.partitionState); part != nil && p.Log != nil {
		if one, used := part.Stats(p.Log); used {
			s.RemotePartitions = append(s.RemotePartitions, one)
			s.Remote.Add(one)
		}
	}
}

// Parts exposes a partition's components from other packages. Only their tests use it.
type Parts struct {
	*port.Partition
	Log         *segment.Log
	Readers     *read.Partition
	Progress    *progress.Shard // shard-wide, like Queues
	Queues      *queue.Shard
	Coordinator *group.Coordinator  // nil except on core.GroupsTopic
	Offsets     *progress.Log       // nil while no group reads the partition
	Queue       *queue.Partition    // nil while no group reads the partition
	Scheduler   *schedule.Scheduler // nil except on a schedule topic
	Remote      *remote.Part        // nil unless the partition is, was or may become tiered
	Intents     *intent.State       // may be nil if no transaction has used the partition
}

// Parts returns a partition's components, or only the shard-wide ones if it is not here.
func (m *Machine) Parts(id core.PartitionID) Parts {
	parts := Parts{Progress: &m.progress, Queues: &m.queues}
	if p := m.partitions[id]; p != nil {
		s := &p.partitionState
		parts.Partition, parts.Log, parts.Readers = &s.Partition, s.Log, p.readers
		parts.Coordinator, parts.Offsets = existing[*group.Coordinator](s), existing[*progress.Log](s)
		parts.Queue, parts.Scheduler = existing[*queue.Partition](s), existing[*schedule.Scheduler](s)
		parts.Remote, parts.Intents = existing[*remote.Part](s), existing[*intent.State](s)
	}
	return parts
}
