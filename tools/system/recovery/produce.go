package main

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

const (
	// largeBytes is the size of a burst's messages.
	largeBytes = 128 << 10

	// burstPartition has all large messages.
	burstPartition = 0

	// later is a delay that doesn't end during a run.
	later = 12 * time.Hour
)

// newMessage invents a message. If shared is set, other messages may have its key.
func (a *application) newMessage(r *rand.Rand, shared bool) *message {
	m := &message{number: len(a.messages), kind: pick(r, "a", "a", "b"), partition: r.Uint32N(a.partitions),
		bytes: 1 + r.IntN(40), offset: -1}
	m.fact, m.key = a.facts.get(m.name()), fmt.Sprint("own-", m.number)
	if key := r.IntN(4); shared && key < 2 {
		m.key = fmt.Sprint("shared-", m.partition, "-", key)
	}
	if priority := r.IntN(3); a.has("priorities") {
		m.priority = uint8(priority)
	}
	if a.has("ids") {
		m.id = fmt.Sprint("id-", m.number)
	}
	a.messages = append(a.messages, m)
	return m
}

// value returns the message's payload, which doesn't compress.
func (m *message) value() []byte {
	if m.bytes == 0 {
		return nil
	}
	value := make([]byte, m.bytes)
	rand.NewChaCha8([32]byte{byte(m.number), byte(m.number >> 8)}).Read(value)
	return value
}

func (a *application) encode(m *message) *pulsemq.Message {
	out := &pulsemq.Message{Topic: a.name, Partition: pulsemq.PartitionNumber(m.partition), Key: []byte(m.key),
		Value: m.value(), ID: m.id, Priority: m.priority,
		Headers: []pulsemq.Header{{Key: "number", Value: fmt.Append(nil, m.number)}, {Key: "type", Value: []byte(m.kind)}}}
	if m.expires != 0 {
		out.ExpiresAt = time.UnixMilli(m.expires)
	}
	return out
}

func header(headers []pulsemq.Header, key string) string {
	if i := slices.IndexFunc(headers, func(h pulsemq.Header) bool { return h.Key == key }); i >= 0 {
		return string(headers[i].Value)
	}
	return ""
}

// identify returns the message that was sent with these contents.
func (a *application) identify(key, value []byte, headers []pulsemq.Header) *message {
	number, err := strconv.Atoi(header(headers, "number"))
	if err != nil || number >= len(a.messages) {
		fail("changed message", "a message with the key %q was never sent", key)
	}
	m := a.messages[number]
	if string(key) != m.key || !bytes.Equal(value, m.value()) || (value == nil) != (m.bytes == 0) || header(headers, "type") != m.kind {
		fail("changed message", "%s has a different key, value or header", m.name())
	}
	return m
}

func (a *application) produce(m *message) {
	a.store(m)
	result := must(a.producer.Send(a.ctx, a.encode(m)))
	m.offset, m.timestamp = result.Offset, result.Timestamp.UnixMilli()
}

func (a *application) send(r *rand.Rand) bool {
	for range 1 + r.IntN(6) {
		a.produce(a.newMessage(r, true))
	}
	return true
}

// sendTombstone deletes the key of an earlier message.
func (a *application) sendTombstone(r *rand.Rand) bool {
	m := a.newMessage(r, true)
	earlier := pick(r, a.messages...)
	if m.bytes = 0; !earlier.delayed {
		m.key, m.partition = earlier.key, earlier.partition
	}
	a.produce(m)
	return true
}

// sendExpiring sends a message that expires later. If groups drop expired messages, it also sends one of those.
func (a *application) sendExpiring(r *rand.Rand) bool {
	m := a.newMessage(r, true)
	m.expires = time.Now().Add(later).UnixMilli()
	if a.produce(m); !a.has("topic-ttl") {
		m = a.newMessage(r, false)
		m.expires = time.Now().Add(-later).UnixMilli()
		must(a.producer.Send(a.ctx, a.encode(m)))
	}
	return true
}

var errAbort = errors.New("the history aborts this transaction")

func (a *application) transact(r *rand.Rand) bool {
	commits := r.IntN(3) > 0
	var messages []*message
	for range 3 {
		m := a.newMessage(r, true)
		if m.id, messages = "", append(messages, m); commits {
			a.store(m)
		}
	}
	a.transactions = append(a.transactions, messages)
	awaitsMove := r.IntN(2) == 0
	var options []pulsemq.TxOption
	if awaitsMove {
		options = append(options, pulsemq.TxTimeout(2*moveWaitMax))
	}
	if !a.facts.get("topic " + a.fillerTopic()).is(present) {
		a.createTopic(a.fillerTopic(), 1, nil)
	}
	err := a.client.Transact(a.ctx, func(tx *pulsemq.Tx) error {
		for _, m := range messages {
			if err := tx.Send(a.encode(m)); err != nil {
				return err
			}
		}
		if awaitsMove || !commits {
			if err := a.writeEarly(tx); err != nil {
				return err
			}
		}
		if awaitsMove {
			a.lingerForMove()
		}
		if commits {
			return nil
		}
		return errAbort
	}, options...)
	if !errors.Is(err, errAbort) {
		check(err)
	}
	a.awaitVisible()
	return true
}

func (a *application) fillerTopic() string { return a.name + ".filler" }

// writeEarly opens a transaction on the broker. The SDK holds its messages back until the commit, or until a batch is
// full, so this fills one in another topic.
func (a *application) writeEarly(tx *pulsemq.Tx) error {
	written := func() (sum int64) {
		for _, p := range a.describe().Partitions {
			sum += p.LogEndOffset
		}
		return sum
	}
	before := written()
	for range 2 {
		if err := tx.Send(&pulsemq.Message{Topic: a.fillerTopic(), Value: make([]byte, largeBytes)}); err != nil {
			return err
		}
	}
	a.await("buffered transaction", func() error {
		return process.Want(written() > before, "the SDK has not written the messages of the transaction")
	})
	return nil
}

// delay schedules a message. First, it may deliver or cancel those that are waiting.
func (a *application) delay(r *rand.Rand) bool {
	a.endDelays(r.IntN(2), r.IntN(4) == 0)
	m := a.newMessage(r, false)
	m.delayed = true
	m.set(scheduled)
	out := a.encode(m)
	out.Delay = later
	must(a.producer.Send(a.ctx, out))
	return true
}

// endDelays delivers or cancels up to a number of scheduled messages.
func (a *application) endDelays(most int, cancel bool) {
	waiting := a.listScheduled().Messages
	for _, listed := range waiting[:min(most, len(waiting))] {
		m := a.identify(listed.Key, listed.Value, listed.Headers)
		if cancel || m.stored() {
			m.replace(scheduled, absent)
			check(a.admin.CancelByKey(a.ctx, a.name, listed.Key))
			continue
		}
		end := func() int64 { return a.describe().Partitions[m.partition].HighWatermark }
		before := end()
		a.store(m)
		must(a.admin.DeliverScheduled(a.ctx, &listed))
		a.await("stuck delay", func() error { return process.Want(end() > before, "%s was not delivered", m.name()) })
		a.listScheduled()
	}
}

// listScheduled returns the scheduled messages, once none of them is being delivered.
func (a *application) listScheduled() (s pulsemq.Scheduled) {
	a.await("stuck delay", func() error {
		s = must(a.admin.DescribeScheduled(a.ctx, a.name, 1000, nil))
		return process.Want(s.TransitFrom.IsZero() && (len(s.Messages) == 0 || s.Messages[0].DeliverAt.After(time.Now())),
			"a scheduled message is overdue")
	})
	return s
}

// burst sends megabytes to one partition while the workers keep up. Each group acks or rejects all of them.
func (a *application) burst(r *rand.Rand) bool {
	outcomes := []outcome{pick(r, ack, reject, reject), pick(r, ack, reject)}
	rounds, size := 1, 4+r.IntN(28)
	if a.has("size-limit") {
		rounds, size = size/3, 3
		a.makeRoom()
	}
	for range rounds {
		for range size {
			m := a.newMessage(r, false)
			m.partition, m.kind, m.bytes = burstPartition, "a", largeBytes
			if a.has("size-limit") {
				a.expire()
			}
			a.produce(m)
		}
		for i, g := range a.groups {
			a.runJobs(g, always(outcomes[i]))
		}
	}
	return true
}

// nearLimit reports whether the topic may have reached retention.bytes.
func (a *application) nearLimit() bool {
	return a.has("size-limit") && slices.ContainsFunc(a.messages, func(m *message) bool { return m.bytes == largeBytes })
}

// makeRoom finishes the waiting jobs, because retention.bytes may delete them when large messages follow.
func (a *application) makeRoom() {
	a.finishAll(ack)
	for _, j := range a.jobs() {
		if j.allows(ready) || j.allows(retrying) {
			j.allow(absent)
		}
	}
	a.expire()
}
