package goadapter

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/clients/conformance/line"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

type producer struct {
	*pulsemq.Producer
	results []chan string
}

func newProducer(_ context.Context, c *pulsemq.Client, f line.Fields) (object, error) {
	codec, err := pulsemq.ParseCompression(cmp.Or(f["compression"], "none"))
	if err != nil {
		return nil, err
	}
	p, err := c.NewProducer(given(f, map[string]pulsemq.ProducerOption{
		"compression":      pulsemq.ProducerCompression(codec),
		"batch_records":    pulsemq.ProducerBatchRecords(f.Int("batch_records")),
		"buffer_bytes":     pulsemq.ProducerBufferBytes(f.Int("buffer_bytes")),
		"delivery_timeout": pulsemq.ProducerDeliveryTimeout(f.Duration("delivery_timeout")),
		"linger":           pulsemq.ProducerLinger(f.Duration("linger")),
		"full":             pulsemq.ProducerBufferBlock(false),
	})...)
	return &producer{Producer: p}, err
}

func (p *producer) call(ctx context.Context, verb string, f line.Fields) (line.Fields, error) {
	switch verb {
	case "close":
		return nil, p.Close(ctx)
	case "flush":
		return nil, p.Flush(ctx)
	case "submit":
		for _, value := range f.List("values") {
			m := message(f, value)
			if !f.Has("unobserved") {
				p.submit(ctx, m)
			} else if err := p.SendAsync(ctx, m, nil); err != nil {
				return nil, err
			}
			if f.Has("reuse") {
				clear(m.Value)
			}
		}
		return nil, nil
	case "results":
		results := p.results
		p.results = nil
		return list("results", results, func(result chan string) any { return <-result }), nil
	}
	return nil, errUnsupported
}

func message(f line.Fields, value string) *pulsemq.Message {
	m := &pulsemq.Message{Topic: f["topic"], Key: line.Decode(f["key"]), Value: line.Decode(value)}
	if f.Has("partition") {
		m.Partition = pulsemq.PartitionNumber(uint32(f.Int("partition")))
	}
	m.ID, m.Priority = f["id"], uint8(f.Int("priority"))
	m.Delay, m.TTL = f.Duration("delay"), f.Duration("ttl")
	for name, field := range map[string]*time.Time{"timestamp": &m.Timestamp,
		"deliver_at": &m.DeliverAt, "expires_at": &m.ExpiresAt} {
		if f.Has(name) {
			*field = time.UnixMilli(int64(f.Int(name)))
		}
	}
	for _, pair := range f.List("headers") {
		name, value, _ := strings.Cut(pair, ":")
		m.Headers = append(m.Headers,
			pulsemq.Header{Key: string(line.Decode(name)), Value: line.Decode(value)})
	}
	return m
}

func (p *producer) submit(ctx context.Context, m *pulsemq.Message) {
	result := make(chan string, 1)
	p.results = append(p.results, result)
	if err := p.SendAsync(ctx, m, func(r pulsemq.Result, err error) {
		if err != nil {
			result <- errorName(err)
			return
		}
		result <- fmt.Sprintf("%d:%d:%v:%v:%v", r.Partition, r.Offset, r.Durability, r.Duplicate,
			r.Scheduled)
	}); err != nil {
		result <- errorName(err)
	}
}
