package native

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
)

// clientTextBytesMax bounds the client's name and version.
const clientTextBytesMax = 255

// hello handles HELLO: it describes the broker and grants a window. An error closes the connection
// if the HELLO is the connection's first or is malformed.
func (s *session) hello(id uint64, p []byte) {
	var m proto.HelloRequest
	var e *proto.Error
	switch err := m.Decode(p); {
	case err != nil:
		e = proto.AsError(err)
	case m.Magic != proto.Magic:
		e = proto.CodeMalformedRequest.Errorf("wrong magic number %#08x: expected %#08x", m.Magic, uint32(proto.Magic))
	case len(m.ClientName) > clientTextBytesMax || len(m.ClientVersion) > clientTextBytesMax:
		e = proto.CodeInvalidRequest.Errorf("the client name is %d bytes and its version is %d bytes; the limit for each is %d",
			len(m.ClientName), len(m.ClientVersion), clientTextBytesMax)
	case s.state == stateHandshake && s.reactor.Phase() != netio.Serving:
		e = errShuttingDown
	}
	if e != nil {
		if s.state == stateHandshake || e.Code == proto.CodeMalformedRequest {
			s.end(id, e)
		} else {
			s.fail(id, e)
		}
		return
	}
	r := s.reactor
	if s.state == stateHandshake {
		s.window.granted = r.windows.acquire()
		s.window.enforced = s.window.granted
		r.countWindows()
		s.conn.Client.Name, s.conn.Client.Version = m.ClientName, m.ClientVersion
		s.conn.DetectProxy()
		s.allowsStale = m.AllowStale
		s.state = stateOpen
	}
	settings := &r.settings
	s.push(id, s.withLogin(&proto.HelloResponse{
		Magic:         proto.Magic,
		ClusterID:     r.View().ClusterID(),
		NodeID:        uint32(settings.NodeID),
		BrokerVersion: core.Version,
		Commands:      supportedCommands,
		Features:      []string{proto.FeatureAttributes, proto.FeatureManySubscriptions, proto.FeatureDecline},
		Limits: proto.Limits{
			FrameBytesMax:              lengthMax,
			BatchBytesMax:              uint32(settings.BatchBytesMax),
			BatchRecordsMax:            uint32(settings.BatchRecordsMax),
			FetchBytesMax:              uint32(settings.FetchBytesMax),
			FetchRecordsMax:            uint32(settings.FetchRecordsMax),
			FetchWaitMsMax:             uint32(settings.FetchWaitMax / 1e6),
			ProducerBatchesInFlightMax: core.ProducerBatchesRemembered,
			SubscriptionsMax:           subscriptionsMax,
			SubscriptionPartitionsMax:  subscriptionPartitionsMax,
		},
		KeepaliveMs:    uint32(settings.Keepalive / 1e6),
		WindowBytes:    uint64(s.window.granted),
		WindowRequests: uint32(settings.WindowRequests),
	}))
}

// supportedCommands lists every command with its versions.
var supportedCommands = func() []proto.CommandRange {
	var list []proto.CommandRange
	for _, info := range proto.Commands() {
		list = append(list, proto.CommandRange{Command: info.Command, VersionMin: info.VersionMin,
			VersionMax: info.VersionMax})
	}
	return list
}()

// ping answers a client's PING.
func (s *session) ping(id uint64, p []byte) {
	m := &s.reactor.encode.ping
	if err := m.Decode(p); err != nil {
		s.fail(id, proto.AsError(err))
		return
	}
	s.reactor.encode.pong = proto.PingResponse{Opaque: m.Opaque}
	s.push(id, &s.reactor.encode.pong)
}
