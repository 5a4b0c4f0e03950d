package transactions

import (
	"encoding/binary"
	"slices"
	"strconv"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// kafkaInstance is an instance that speaks Kafka's protocol. All instances of an application are the
// same static member, so the last one to join has all partitions.
type kafkaInstance struct {
	*instance
	member     string
	generation int32
}

// version returns the version of a request in the instance's protocol.
func (k *kafkaInstance) version(old, kip890 int16) int16 {
	if k.app.kind.oldProtocol() {
		return old
	}
	return kip890
}

// require returns a callback that continues after a success and otherwise stops the instance.
func (k *kafkaInstance) require(then func(kmsg.Response)) func(kmsg.Response, verdict) {
	return func(m kmsg.Response, v verdict) {
		if v == succeeded {
			then(m)
		} else {
			k.stop()
		}
	}
}

func (k *kafkaInstance) start() {
	if k.app.kind.resumes() {
		k.initProducer(false, k.begin)
	} else {
		k.initProducer(false, k.join)
	}
}

// initProducer gets a new epoch. With current, the request names the epoch that the instance has.
func (k *kafkaInstance) initProducer(current bool, then func()) {
	m := &kmsg.InitProducerIDRequest{Version: k.version(4, 5), TransactionalID: &k.id,
		TransactionTimeoutMillis: k.app.timeoutMillis, ProducerID: -1, ProducerEpoch: -1}
	if current {
		m.ProducerID, m.ProducerEpoch = int64(k.producer.ID), k.producer.Epoch
	}
	k.callKafka(k.coordinator(), m, false, k.require(func(m kmsg.Response) {
		r := m.(*kmsg.InitProducerIDResponse)
		k.adopt(r.ProducerID, r.ProducerEpoch)
		then()
	}))
}

// join replaces the group's member. If it offers another assignor, the generation changes too.
func (k *kafkaInstance) join() {
	group := k.app.group
	to, subscription := client.GroupCoordinator(group, true), kmsg.ConsumerMemberMetadata{Topics: []string{k.inputs.Name}}
	k.callKafka(to, &kmsg.JoinGroupRequest{Version: 7, Group: group, InstanceID: &group,
		SessionTimeoutMillis: client.SessionSteadyMs, RebalanceTimeoutMillis: client.KafkaRebalanceMs,
		ProtocolType: "consumer", Protocols: []kmsg.JoinGroupRequestProtocol{{
			Name: world.Pick(k.World, "range", "roundrobin"), Metadata: subscription.AppendTo(nil)}}},
		false, k.require(func(m kmsg.Response) {
			r := m.(*kmsg.JoinGroupResponse)
			k.member, k.generation = r.MemberID, r.Generation
			k.callKafka(to, &kmsg.SyncGroupRequest{Version: 4, Group: group, InstanceID: &group,
				Generation: k.generation, MemberID: k.member}, false, k.require(k.fetchOffsets))
		}))
}

func (k *kafkaInstance) fetchOffsets(kmsg.Response) {
	k.callKafka(client.GroupCoordinator(k.app.group, true), &kmsg.OffsetFetchRequest{Version: 7,
		Group: k.app.group, RequireStable: true, Topics: []kmsg.OffsetFetchRequestTopic{{
			Topic: k.inputs.Name, Partitions: []int32{0, 1}}}}, false, k.require(func(m kmsg.Response) {
		for _, p := range m.(*kmsg.OffsetFetchResponse).Topics[0].Partitions {
			k.positions[p.Partition] = k.app.sawOffset(uint32(p.Partition), p.Offset, *p.Metadata)
		}
		k.begin()
	}))
}

func (k *kafkaInstance) takeInputs(then func(uint32, []int64)) { then(k.nextOffsets()) }

// step sends one of a transaction's requests. The transaction is aborted unless it succeeds.
func (k *kafkaInstance) step(t *transaction, to client.Destination, request kmsg.Request, then func()) {
	k.callKafka(to, request, true, func(_ kmsg.Response, v verdict) {
		if v == succeeded {
			then()
			return
		}
		if v == rejected && to.Role == client.ToGroup {
			k.Count(eventOffsetRejected)
			k.offsetRejected = true
		}
		k.end(t, false, false)
	})
}

func (k *kafkaInstance) run(t *transaction) {
	write := func() { k.produce(t, k.prepareBatch, nil, func(ok bool) { k.produced(t, ok) }) }
	if !k.app.kind.oldProtocol() {
		write()
		return
	}
	topic := kmsg.AddPartitionsToTxnRequestTopic{Topic: k.outputs[0].Topic.Name}
	for _, b := range t.batches {
		topic.Partitions = slices.Compact(append(topic.Partitions, int32(b.output.Number)))
	}
	add := func(topic kmsg.AddPartitionsToTxnRequestTopic, then func()) {
		k.step(t, k.coordinator(), &kmsg.AddPartitionsToTxnRequest{Version: 3, TransactionalID: k.id,
			ProducerID: int64(k.producer.ID), ProducerEpoch: k.producer.Epoch,
			Topics: []kmsg.AddPartitionsToTxnRequestTopic{topic}}, then)
	}
	if k.scratch == nil {
		add(topic, write)
	} else {
		add(kmsg.AddPartitionsToTxnRequestTopic{Topic: k.scratch.Topic.Name, Partitions: []int32{0}},
			func() { add(topic, write) })
	}
}

// kafkaUnknownProducer is the error for a batch that overtook its producer's first one on another
// connection.
const kafkaUnknownProducer = 59

func (k *kafkaInstance) prepareBatch(b *resultBatch, sent proto.Batch, acked func(int64),
	outOfOrder func() verdict) *exchange {
	sent[client.KafkaAttributesAt+1] |= client.KafkaTransactionalBit
	binary.BigEndian.PutUint32(sent[client.KafkaChecksumAt:], proto.CRC(sent[client.KafkaAttributesAt:]))
	h := b.output.History
	return k.kafkaExchange(client.KafkaPartition(h), &kmsg.ProduceRequest{Version: k.version(9, 12),
		TransactionID: &k.id, Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{{
			Topic: h.Topic.Name, Partitions: []kmsg.ProduceRequestTopicPartition{{
				Partition: int32(h.Number), Records: sent}}}}},
		func(m kmsg.Response, code int16, v verdict) verdict {
			if code == client.KafkaOutOfOrder || code == kafkaUnknownProducer {
				return outOfOrder()
			}
			if v == succeeded {
				acked(m.(*kmsg.ProduceResponse).Topics[0].Partitions[0].BaseOffset)
			}
			return v
		})
}

func (k *kafkaInstance) produced(t *transaction, ok bool) {
	kind := k.app.kind
	switch {
	case !ok || k.happens(k.abort):
		k.end(t, false, !ok && kind != kafkaReusing)
	case kind.resumes():
		k.requestCommit(t)
		k.resume(t, 2)
	case kind.oldProtocol():
		k.step(t, k.coordinator(), &kmsg.AddOffsetsToTxnRequest{Version: 3, TransactionalID: k.id,
			ProducerID: int64(k.producer.ID), ProducerEpoch: k.producer.Epoch, Group: k.app.group},
			func() { k.commitOffsets(t, t.inputs) })
	default:
		k.commitOffsets(t, t.inputs)
	}
}

// commitOffsets commits each input with a request of its own, and then ends the transaction.
func (k *kafkaInstance) commitOffsets(t *transaction, inputs []int64) {
	if len(inputs) == 0 {
		k.staged(t, func() { k.end(t, !k.happens(k.abort), false) })
		return
	}
	group := k.app.group
	k.step(t, client.GroupCoordinator(group, true), &kmsg.TxnOffsetCommitRequest{Version: k.version(3, 5),
		TransactionalID: k.id, ProducerID: int64(k.producer.ID), ProducerEpoch: k.producer.Epoch,
		Group: group, Generation: k.generation, MemberID: k.member, InstanceID: &group,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: k.inputs.Name,
			Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Partition: int32(t.partition),
				Offset: inputs[0] + 1, LeaderEpoch: -1, Metadata: new(strconv.Itoa(t.number))}}}}},
		func() { k.commitOffsets(t, inputs[1:]) })
}

func (k *kafkaInstance) endRequest(version int16, commit bool) *kmsg.EndTxnRequest {
	return &kmsg.EndTxnRequest{Version: version, TransactionalID: k.id,
		ProducerID: int64(k.producer.ID), ProducerEpoch: k.producer.Epoch, Commit: commit}
}

// end commits or aborts. An application that gives up on a commit tries to abort instead. With
// resetSequences, an old client then asks for a new epoch.
func (k *kafkaInstance) end(t *transaction, commit, resetSequences bool) {
	if commit {
		k.requestCommit(t)
	}
	request := k.endRequest(k.version(3, 5), commit)
	k.callKafka(k.coordinator(), request, commit, func(m kmsg.Response, v verdict) {
		if v == gaveUp {
			k.Count(eventCommitGivenUp)
			k.end(t, false, false)
			return
		}
		if v == rejected { // no error code proves an abort
			k.Count(eventFenced)
			k.stop()
			return
		}
		k.ended(t, commit)
		kind := k.app.kind
		if r := m.(*kmsg.EndTxnResponse); !kind.oldProtocol() {
			k.adopt(r.ProducerID, r.ProducerEpoch)
		}
		switch {
		case !commit && k.mustRejoin():
			k.stop()
		case kind.resumes():
			k.initProducer(false, k.begin)
		case kind.oldProtocol() && resetSequences:
			k.initProducer(true, k.begin)
		default:
			k.begin()
		}
	})
}

// resume commits a transaction from a new connection, without InitProducerId. A checkpoint has
// promised the commit, so it must succeed however often it is repeated.
func (k *kafkaInstance) resume(t *transaction, times int) {
	k.connections[k.coordinator()].abandon()
	k.callKafka(k.coordinator(), k.endRequest(4, true), false, func(m kmsg.Response, v verdict) {
		switch {
		case v != succeeded && k.mayBeRetired(k.producer.ID):
			k.stop()
		case v != succeeded && t.scratch != nil && t.scratch.Topic.Deleted && !t.committed():
			k.Count(EventEndedAfterDeletion)
			k.stop()
		case v != succeeded:
			k.Fail("resume: %s gets Kafka error %d for the commit of %v", k.name, kafkaCodeOf(m), t.result)
		case times > 1:
			k.Count(eventResumedCommit)
			t.setCommitted()
			k.resume(t, times-1)
		default:
			k.ended(t, true)
			k.initProducer(false, k.begin)
		}
	})
}
