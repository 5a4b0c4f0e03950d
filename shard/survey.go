package shard

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// withCoverage makes the handler of a survey also report which partitions it has looked at.
func (m *Machine) withCoverage(handle func(*mail.Request)) func(*mail.Request) {
	return func(r *mail.Request) {
		m.listServed(r)
		handle(r)
	}
}

// listServed fills in the partitions that a survey covers. It leaves out a leader that may have been
// deposed, because its successor would know newer offsets.
func (m *Machine) listServed(r *mail.Request) {
	survey := r.Body.(*mail.Survey)
	for _, p := range m.partitions {
		if p.kind == kindData && p.CheckServable(-1) == nil && (p.local == nil || p.local.confirmRound == 0) {
			survey.Served = append(survey.Served,
				proto.TopicPartition{TopicID: p.Topic.ID, Partition: uint32(p.Number)})
		}
	}
}
