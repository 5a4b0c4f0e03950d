package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// plan lists the shard requests needed for one Kafka request, with a callback for each result.
type plan struct {
	session *session
	steps   []step
}

type step struct {
	request mail.Request
	done    resultFunc
}

// resultFunc receives a shard's response or an error.
type resultFunc func(a *mail.Response, e *proto.Error)

// add adds a request for a partition. It calls done with an error immediately if another node leads
// the partition.
func (p *plan) add(topic authorizedTopic, number int32, q mail.Request, done resultFunc) {
	partition, e := p.session.ledPartition(topic, number)
	if e != nil {
		done(nil, e)
		return
	}
	q.Partition = partition.ID
	p.steps = append(p.steps, step{q, done})
}

// admin adds a request for the metadata shard.
func (p *plan) admin(body any, done resultFunc) {
	p.steps = append(p.steps, step{mail.Request{Kind: mail.RequestAdmin,
		Partition: core.MetadataPartition, LeaderEpoch: -1, Body: body}, done})
}

// respond sends the plan's requests to the shards. Their callbacks fill in the given response, which
// is then sent to the client.
func (p *plan) respond(response kmsg.Response) { p.next(func() { p.session.respond(response) }) }

// next sends the requests, and calls step after the last result. step is responsible for
// responding.
func (p *plan) next(step func()) { p.session.scatter(len(p.steps), p, step) }

func (p *plan) build(part int, q *mail.Request) *proto.Error {
	if p.session.rejectsForShutdown() {
		return errShuttingDown
	}
	request := p.steps[part].request
	request.ID, request.Received, request.Wait = q.ID, q.Received, q.Wait
	*q = request
	return nil
}

func (p *plan) done(part int, a *mail.Response, e *proto.Error) { p.steps[part].done(a, e) }
