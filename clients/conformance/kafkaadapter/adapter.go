// Package kafkaadapter is the adapter of franz-go, which is the reference for the everyday applications.
// It has only the verbs that they use.
package kafkaadapter

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pulsemq/pulsemq/clients/conformance/goadapter"
	"github.com/pulsemq/pulsemq/clients/conformance/line"
)

// Adapter keeps objects by their names. Its zero value is ready.
type Adapter struct{ objects sync.Map }

type object interface {
	call(verb string, f line.Fields) (line.Fields, error)
}

// Call carries out a request and returns its response.
func (a *Adapter) Call(name, verb string, f line.Fields) line.Fields {
	response, err := a.call(name, verb, f)
	if err != nil {
		return line.Fields{"error": "OTHER", "text": err.Error()}
	}
	return response
}

func (a *Adapter) call(name, verb string, f line.Fields) (line.Fields, error) {
	switch verb {
	case "connect":
		a.objects.Store(name, &client{broker: f["brokers"]})
		return nil, nil
	case "consumer", "group":
		parent, _ := a.objects.Load(f["client"])
		k, err := newConsumer(parent.(*client), verb == "group", f)
		if err == nil {
			a.objects.Store(name, k)
		}
		return nil, err
	}
	found, ok := a.objects.Load(name)
	if !ok {
		return nil, fmt.Errorf("unknown object %s", name)
	}
	return found.(object).call(verb, f)
}

// client has no connections, because each franz-go consumer has its own. It counts their downloads,
// because the kit's proxy doesn't speak Kafka's protocol.
type client struct {
	broker  string
	records atomic.Int64
}

// OnFetchBatchRead implements kgo.HookFetchBatchRead.
func (c *client) OnFetchBatchRead(_ kgo.BrokerMetadata, _ string, _ int32, batch kgo.FetchBatchMetrics) {
	c.records.Add(int64(batch.NumRecords))
}

func (c *client) call(verb string, _ line.Fields) (line.Fields, error) {
	switch verb {
	case "close":
	case "seen":
		return line.Fields{"records": fmt.Sprint(c.records.Load())}, nil
	case "mark_memory":
		goadapter.MarkMemory()
	case "retained_memory":
		return goadapter.RetainedMemory(), nil
	default:
		return nil, fmt.Errorf("a client has no verb %s", verb)
	}
	return nil, nil
}
