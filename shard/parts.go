package shard

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/group"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/queue"
	"github.com/pulsemq/pulsemq/shard/remote"
	"github.com/pulsemq/pulsemq/shard/schedule"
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
	sectionCoordinator section = 0 // never stored, because it is the only part of its kind
	sectionProducers   section = 1
	sectionCursors     section = 2
	sectionQueues      section = 3
	sectionIDs         section = 4
	sectionSchedule    section = 5
	sectionIntents     section = 6
	sectionManifest    section = object.ManifestSection
)

// sectionTransactions is a transaction coordinator. It is the only part of its partition.
const sectionTransactions section = 7

// partType registers a port.Part.
type partType struct {
	section section
	kinds   partitionKind    // the partitions that may have the part
	frame   format.FrameKind // the frames that it replays
	create  func(*partitionState) port.Part
	// requests are routed to the part, which must be a port.Receiver.
	requests []mail.RequestKind
	// An eager part is created with its partition. Any other part is created by its first frame,
	// section or request.
	eager bool
	// storeEmpty stores the part's section even when it is empty.
	storeEmpty bool
}

// partTypes lists all parts in the order in which they are stored, replayed and started. They are
// stopped in reverse order. The message IDs come last, because they use all the space that is left
// in a state file.
var partTypes []partType

func init() { // not an initializer, because newQueues refers back to the table
	partTypes = []partType{
		{section: sectionCoordinator, kinds: kindGroups, frame: format.FrameState,
			create: newCoordinator, eager: true},
		{section: sectionTransactions, kinds: kindTransactions, frame: format.FrameState,
			create: newTransactionCoordinator, requests: []mail.RequestKind{mail.RequestTransaction},
			eager: true},
		{section: sectionProducers, kinds: kindData | kindSchedule, frame: format.FrameData,
			create: producersOf, eager: true, storeEmpty: true},
		{section: sectionCursors, kinds: kindData, frame: format.FrameState, create: newCursors,
			requests: []mail.RequestKind{mail.RequestCursor}},
		{section: sectionQueues, kinds: kindData, frame: format.FrameState, create: newQueues,
			requests: []mail.RequestKind{mail.RequestLease, mail.RequestSettle, mail.RequestQueue}},
		{section: sectionSchedule, kinds: kindSchedule, frame: format.FrameState,
			create: newScheduler, requests: []mail.RequestKind{mail.RequestSchedule},
			eager: true, storeEmpty: true},
		{section: sectionIntents, kinds: kindData, frame: format.FrameMarker, create: newIntents},
		{section: sectionManifest, kinds: kindData | kindSchedule | kindGroups,
			frame: format.FrameManifest, create: newRemote},
		{section: sectionIDs, kinds: kindData, frame: format.FrameData, create: messageIDsOf,
			eager: true},
	}
}

func newCoordinator(s *partitionState) port.Part {
	return s.machine.groups.NewCoordinator(&s.Partition)
}
func newCursors(s *partitionState) port.Part {
	return s.machine.progress.NewLog(&s.Partition, func() port.Intents { return s.transactions() })
}
func newQueues(s *partitionState) port.Part    { return s.machine.queues.NewPartition(s.cursors()) }
func newScheduler(s *partitionState) port.Part { return s.machine.schedules.NewScheduler(&s.Partition) }

// The produce path calls these two parts directly, so they are fields.
func producersOf(s *partitionState) port.Part  { return &s.producers }
func messageIDsOf(s *partitionState) port.Part { return &s.ids }

// hostedPart is a part that a partition has created.
type hostedPart struct {
	port.Part
	order int // index in partTypes
}

// part returns the part at an index of partTypes, and creates it on first use.
func (s *partitionState) part(order int) port.Part {
	for _, p := range s.parts {
		if p.order == order {
			return p.Part
		}
	}
	part := partTypes[order].create(s)
	s.parts = append(s.parts, hostedPart{part, order})
	slices.SortFunc(s.parts, func(a, b hostedPart) int { return a.order - b.order })
	if s.started {
		part.Start()
	}
	return part
}

// partFor returns the first part whose type matches, or nil if this kind of partition has none.
func (s *partitionState) partFor(matches func(*partType) bool) port.Part {
	for i := range partTypes {
		if t := &partTypes[i]; t.kinds&s.kind != 0 && matches(t) {
			return s.part(i)
		}
	}
	return nil
}

func (s *partitionState) partBySection(id section) port.Part {
	return s.partFor(func(t *partType) bool { return t.section == id })
}

// cursors returns the cursors of a data partition.
func (s *partitionState) cursors() *progress.Log {
	return s.partBySection(sectionCursors).(*progress.Log)
}

// existing returns the part of type T if the partition has created one, and nil otherwise.
func existing[T port.Part](s *partitionState) (none T) {
	for _, p := range s.parts {
		if part, ok := p.Part.(T); ok {
			return part
		}
	}
	return none
}

// Parts exposes a partition's components from other packages. Only their tests use it.
type Parts struct {
	*port.Partition
	Log         *segment.Log
	Progress    *progress.Shard // shard-wide, like Queues
	Queues      *queue.Shard
	Coordinator *group.Coordinator  // nil except on core.GroupsTopic
	Cursors     *progress.Log       // nil while no group reads the partition
	Queue       *queue.Partition    // nil while no group reads the partition
	Scheduler   *schedule.Scheduler // nil except on a schedule topic
	Remote      *remote.Part        // nil unless the partition is, was or may become tiered
}

// Parts returns a partition's components, or only the shard-wide ones if it is not here.
func (m *Machine) Parts(id core.PartitionID) Parts {
	parts := Parts{Progress: &m.progress, Queues: &m.queues}
	if p := m.partitions[id]; p != nil {
		s := &p.partitionState
		parts.Partition, parts.Log = &s.Partition, s.Log
		parts.Coordinator, parts.Cursors = existing[*group.Coordinator](s), existing[*progress.Log](s)
		parts.Queue, parts.Scheduler = existing[*queue.Partition](s), existing[*schedule.Scheduler](s)
		parts.Remote = s.remotePart()
	}
	return parts
}
