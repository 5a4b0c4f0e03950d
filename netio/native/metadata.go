package native

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"net"
	"strconv"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

const (
	// metadataPageTopicsMax and metadataPagePartitionsMax limit a page, regardless of the request.
	metadataPageTopicsMax     = 1_000
	metadataPagePartitionsMax = 20_000
	// listingPagePartitionsMax is for a list of all topics. It is lower because building a page reserves no memory.
	listingPagePartitionsMax = 4_000
	// Once the requests in one read have listed listedPartitionsMax partitions, further lists are rejected. One
	// read can hold thousands of them, and the reactor's other connections wait until all are handled. The limit is
	// high because older clients don't retry a list.
	listedPartitionsMax = 25 * listingPagePartitionsMax
)

// metadata responds from the View. It involves a shard only to auto-create topics.
func (s *session) metadata(id uint64, m *proto.MetadataRequest) *proto.Error {
	if !m.Selection.Valid() {
		return proto.CodeInvalidRequest.Errorf("invalid selection %d: must be 0 (all), 1 (names) or 2 (ids)",
			uint8(m.Selection))
	}
	if m.WatchEpoch != 0 {
		return s.watchLeaders(id, m)
	}
	if missing := s.topicsToCreate(m); len(missing) > 0 {
		m.Cursor = bytes.Clone(m.Cursor) // it aliases the frame, which is about to be reused
		return s.awaitCreation(id, m, &proto.MetadataRequest{Selection: proto.TopicSelectionNames, Names: missing})
	}
	return s.metadataPage(id, m)
}

// topicsToCreate returns the missing topics that a request auto-creates, and audits their creation. It
// checks only the names on the current page, because a request may contain a million.
func (s *session) topicsToCreate(m *proto.MetadataRequest) (missing []string) {
	first, ok := parseListCursor(m.Cursor)
	if m.Selection != proto.TopicSelectionNames || !ok || first > len(m.Names) {
		return nil // metadataPage reports an invalid cursor
	}
	names := m.Names[first:]
	for _, name := range names[:min(len(names), pageTopicsMax(m))] {
		if s.reactor.View().TopicByName(name) != nil {
			continue
		}
		if target, ok := proto.ScheduledFor(name); ok && s.checkScheduleTopic(target) == nil {
			missing = append(missing, name)
		} else if s.reactor.settings.AutoCreate && core.TopicNameProblem(name) == "" &&
			s.conn.May(proto.ResourceTopic, name, access.Create) && s.conn.May(proto.ResourceTopic, name, proto.RightSee) {
			s.conn.Audit(core.AuditChange, core.AuditUnknown, "topic:"+name, "topics.auto-create")
			missing = append(missing, name)
		}
	}
	return missing
}

// awaitCreation asks the metadata shard to create topics, and parks the request m until the shard responds.
func (s *session) awaitCreation(id uint64, m proto.Message, create any) *proto.Error {
	if e := s.forwardAdmin(id, create, 0, nil); e != nil {
		return e
	}
	if s.parked == nil {
		s.parked = make(map[uint64]proto.Message)
	}
	s.parked[id] = m
	return nil
}

// resumeParked resumes a parked request with the newest View, which includes any topics that it has created. It
// returns false if the response is for some other request.
func (s *session) resumeParked(a *mail.Response) bool {
	m := s.parked[a.ID]
	if m == nil {
		return s.onConfirmation(a)
	}
	delete(s.parked, a.ID)
	s.reactor.Refresh()
	e := a.Err
	if e == nil || e == mail.ErrLeftBehind && m.Command() == proto.CommandMetadata { // the client needs the brokers
		e = s.resume(a.ID, m)
	}
	if e != nil {
		s.reject(a.ID, e)
	}
	return true
}

func (s *session) resume(id uint64, m proto.Message) *proto.Error {
	if page, ok := m.(*proto.MetadataRequest); ok {
		return s.metadataPage(id, page)
	}
	if m.Command() == proto.CommandInitTransaction {
		return s.sendTransaction(id, m, false)
	}
	name, _ := groupOf(m)
	topic := s.reactor.View().TopicByName(core.GroupsTopic)
	if topic == nil {
		return netio.ErrOverloaded // another request is creating it
	}
	return s.sendGroup(id, m, &topic.Partitions[proto.PartitionForKey([]byte(name),
		uint32(len(topic.Partitions)))])
}

// pageTopicsMax returns the maximum number of topics in a page.
func pageTopicsMax(m *proto.MetadataRequest) int {
	return int(bounded(m.PageTopicsMax, metadataPageTopicsMax))
}

// metadataPage responds with one page.
func (s *session) metadataPage(id uint64, m *proto.MetadataRequest) *proto.Error {
	view := s.reactor.View()
	permission := proto.CommandMetadata.Need().Topic
	page := metadataPage{topicsMax: pageTopicsMax(m)}
	switch m.Selection {
	case proto.TopicSelectionAll:
		if s.listed >= listedPartitionsMax {
			return netio.ErrOverloaded
		}
		last := string(m.Cursor)
		view.TopicsAfter(last, func(t *core.Topic) bool {
			if core.TopicReserved(t.Name) || !s.conn.May(proto.ResourceTopic, t.Name, permission) {
				return true // reserved topics are shown only when requested by name
			}
			if page.full(t) {
				page.cursor = []byte(last)
				return false
			}
			page.add(t)
			last = t.Name
			return true
		})
		s.listed += page.partitions
	case proto.TopicSelectionNames:
		page.list(m, len(m.Names), func(i int) {
			if e := s.conn.Allow(proto.ResourceTopic, m.Names[i], permission); e != nil {
				page.unknown(proto.MetadataTopic{Name: m.Names[i], Error: *e})
			} else if t := view.TopicByName(m.Names[i]); t != nil {
				page.add(t)
			} else if target, ok := proto.ScheduledFor(m.Names[i]); ok {
				// The name is that of a topic for scheduled messages, which does not exist yet. If
				// this client is allowed to create it, another request must already be creating it,
				// so return a retriable error.
				page.unknown(proto.MetadataTopic{Name: m.Names[i],
					Error: *cmp.Or(s.checkScheduleTopic(target), netio.ErrOverloaded)})
			} else {
				page.unknown(proto.MetadataTopic{Name: m.Names[i], Error: *s.unknownTopic(m.Names[i])})
			}
		})
	case proto.TopicSelectionIDs:
		page.list(m, len(m.IDs), func(i int) {
			if t, e := s.conn.AllowTopicID(m.IDs[i], permission); e == nil {
				page.add(t)
			} else {
				page.unknown(proto.MetadataTopic{TopicID: m.IDs[i], Error: *e})
			}
		})
	}
	if page.rejected != nil {
		return page.rejected
	}
	response := s.metadataResponse()
	response.Topics, response.Cursor = page.topics, page.cursor
	s.respond(id, response)
	s.dismissAfter(page.topics)
	return nil
}

// metadataResponse returns a response without topics.
func (s *session) metadataResponse() *proto.MetadataResponse {
	view := s.reactor.View()
	return &proto.MetadataResponse{
		MetadataEpoch:    view.Epoch(),
		ClusterID:        view.ClusterID(),
		Brokers:          s.brokers(),
		FailureTimeoutMs: uint32(s.reactor.settings.FailureTiming.Timeout.Milliseconds()),
	}
}

// metadataPage gathers topics until the page is full.
type metadataPage struct {
	topicsMax  int
	topics     []proto.MetadataTopic
	partitions int
	cursor     []byte
	rejected   *proto.Error
}

// full reports whether t does not fit in the page. The first topic always fits.
func (p *metadataPage) full(t *core.Topic) bool {
	return len(p.topics) > 0 &&
		(len(p.topics) >= p.topicsMax || p.partitions+len(t.Partitions) > listingPagePartitionsMax)
}

// list fills the page for a request that lists its topics. The cursor is an index in that list.
func (p *metadataPage) list(m *proto.MetadataRequest, count int, add func(i int)) {
	first, ok := parseListCursor(m.Cursor)
	if !ok || first > count {
		p.rejected = proto.CodeInvalidRequest.Errorf("invalid cursor: use one that this broker returned for the same listing")
		return
	}
	for i := first; i < count; i++ {
		if len(p.topics) >= p.topicsMax ||
			len(p.topics) > 0 && p.partitions >= metadataPagePartitionsMax {
			p.cursor = binary.BigEndian.AppendUint32(nil, uint32(i))
			return
		}
		add(i)
	}
}

func (p *metadataPage) unknown(t proto.MetadataTopic) { p.topics = append(p.topics, t) }

func (p *metadataPage) add(t *core.Topic) {
	topic := proto.MetadataTopic{
		Name:       t.Name,
		TopicID:    t.ID,
		Partitions: make([]proto.MetadataPartition, len(t.Partitions)),
	}
	// The replicas of all partitions share one array.
	replicas := make([]uint32, 0, len(t.Partitions))
	for i := range t.Partitions {
		first := len(replicas)
		replicas = t.Partitions[i].AppendReplicas(replicas)
		topic.Partitions[i] = proto.MetadataPartition{
			Leader:      uint32(t.Partitions[i].Leader),
			LeaderEpoch: int32(t.Partitions[i].LeaderEpoch),
			Replicas:    replicas[first:],
		}
	}
	p.topics = append(p.topics, topic)
	p.partitions += len(t.Partitions)
}

// brokers returns the brokers' addresses for this listener. This node's address comes from the
// connection, and the others come from the metadata. Nodes that lack the listener are omitted.
func (s *session) brokers() []proto.MetadataBroker {
	var list []proto.MetadataBroker
	listener := core.NamedListener(core.ListenerClients, s.conn.Address.Listener)
	for _, b := range s.reactor.View().Brokers() {
		host, port, err := net.SplitHostPort(b.Address(listener))
		number, _ := strconv.ParseUint(port, 10, 16)
		if b.ID == s.reactor.settings.NodeID {
			host, number, err = s.conn.Address.Host, uint64(s.conn.Address.Port), nil
		}
		if err == nil {
			list = append(list, proto.MetadataBroker{NodeID: uint32(b.ID), Host: host,
				Port: uint16(number), Rack: b.Rack})
		}
	}
	return list
}

// parseListCursor returns the list index in a cursor.
func parseListCursor(b []byte) (int, bool) {
	switch len(b) {
	case 0:
		return 0, true
	case 4:
		return int(binary.BigEndian.Uint32(b)), true
	}
	return 0, false
}
