package kafka

import (
	"encoding/json"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// These exports describe the cluster to a mirror. The reactor serves them itself.

// errStaleExport keeps a mirror from undoing a revocation that this node has missed.
var errStaleExport = &proto.Error{Code: proto.CodeOverloaded,
	Text: "this node has lost contact with the cluster, so its users may be out of date"}

// exportEpoch serves METADATA without topics or brokers. A mirror polls it to find out whether anything has changed.
func (s *session) exportEpoch() (proto.Message, *proto.Error) {
	if s.reactor.Stale() {
		return nil, errStaleExport
	}
	view := s.reactor.View()
	return &proto.MetadataResponse{MetadataEpoch: view.Epoch(), ClusterID: view.ClusterID()}, nil
}

// exportAccess serves DESCRIBE_ACCESS from the view, so that the result is at least as new as an earlier exportEpoch.
func (s *session) exportAccess(payload []byte) (proto.Message, *proto.Error) {
	var m proto.DescribeAccessRequest
	if err := m.Decode(payload); err != nil {
		return nil, proto.AsError(err)
	}
	if s.reactor.Stale() {
		return nil, errStaleExport
	}
	return s.conn.DescribeAccess(access.Of(s.reactor.View()), &m)
}

// exportReport serves the reports of DESCRIBE_BROKER that a mirror needs.
func (s *session) exportReport(payload []byte) (proto.Message, *proto.Error) {
	var m proto.DescribeBrokerRequest
	if err := m.Decode(payload); err != nil {
		return nil, proto.AsError(err)
	}
	if m.Report == proto.KafkaDeadLetterReport {
		return s.exportDeadLetterTopics()
	}
	if e := s.conn.Allow(proto.ResourceCluster, "", proto.RightOperate); e != nil {
		return nil, e
	}
	if m.Report != "settings" {
		return nil, proto.CodeInvalidRequest.Errorf("the Kafka port has only the settings report and the report of dead-letter topics, not %.40q", m.Report)
	}
	return &proto.DescribeBrokerResponse{Document: s.reactor.settings.Report}, nil
}

// exportDeadLetterTopics is like exportAccess for the settings through which topics inherit denies.
func (s *session) exportDeadLetterTopics() (proto.Message, *proto.Error) {
	if s.reactor.Stale() {
		return nil, errStaleExport
	}
	if e := s.conn.Allow(proto.ResourceCluster, "", proto.RightSecure); e != nil {
		return nil, e
	}
	document, _ := json.Marshal(access.DeadLetterTopicsOf(s.reactor.View())) // strings always encode
	return &proto.DescribeBrokerResponse{Document: document}, nil
}

// settingsReport returns the keys and values of the settings report.
func settingsReport(c *core.Config) []byte {
	var list []map[string]string
	for _, v := range c.List(nil) {
		list = append(list, map[string]string{"key": v.Name, "value": v.Value})
	}
	document, _ := json.Marshal(list) // strings always encode
	return document
}
