// Package goadapter is the adapter of the Go client. The runner calls it directly, as the SDK under
// test and as the witness that writes and checks for all others.
package goadapter

import (
	"context"
	"errors"
	"strconv"
	"sync"

	"github.com/pulsemq/pulsemq/clients/conformance/line"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

var errUnsupported = errors.New("the Go client does not support this")

// Adapter keeps objects by their names. Its zero value is ready.
type Adapter struct{ objects sync.Map }

type object interface {
	call(ctx context.Context, verb string, f line.Fields) (line.Fields, error)
}

var makers = map[string]func(context.Context, *pulsemq.Client, line.Fields) (object, error){
	"connect": connect, "producer": newProducer, "consumer": newConsumer,
}

// Call carries out a request and returns its response.
func (a *Adapter) Call(name, verb string, f line.Fields) line.Fields {
	response, err := a.call(name, verb, f)
	if err == nil {
		return response
	}
	response = line.Fields{"error": errorName(err), "text": err.Error(),
		"retriable": strconv.FormatBool(pulsemq.Retriable(err))}
	if about, ok := errors.AsType[*pulsemq.PartitionError](err); ok {
		response["stopped"] = strconv.FormatBool(about.Stopped)
	}
	if errors.Is(err, pulsemq.ErrLeaseLost) {
		response["maybe_settled"] = strconv.FormatBool(errors.Is(err, pulsemq.ErrMaybeSettled))
	}
	return response
}

func (a *Adapter) call(name, verb string, f line.Fields) (line.Fields, error) {
	ctx := context.Background()
	if f.Has("timeout") {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, f.Duration("timeout"))
		defer cancel()
	}
	maker := makers[verb]
	switch verb { // these use other objects
	case "transaction":
		maker = a.newTransaction
	case "group":
		maker = a.newGroup
	case "queue":
		maker = a.newQueue
	}
	if maker != nil {
		found, _ := a.objects.Load(f["client"])
		parent, _ := found.(client)
		made, err := maker(ctx, parent.Client, f)
		if err == nil {
			a.objects.Store(name, made)
		}
		return nil, err
	}
	found, ok := a.objects.Load(name)
	if !ok {
		return nil, errors.New("unknown object " + name)
	}
	return found.(object).call(ctx, verb, f)
}

func errorName(err error) string {
	code, rejected := proto.CodeOf(err)
	switch {
	case errors.Is(err, errUnsupported):
		return "UNSUPPORTED"
	case errors.Is(err, pulsemq.ErrClosed):
		return "CLOSED"
	case errors.Is(err, pulsemq.ErrUnfinished):
		return "UNFINISHED"
	case errors.Is(err, pulsemq.ErrBufferFull):
		return "BUFFER_FULL"
	case errors.Is(err, pulsemq.ErrDeliveryTimeout):
		return "DELIVERY_TIMEOUT"
	case rejected && code.Known():
		return code.String()
	case errors.Is(err, pulsemq.ErrUnreachable):
		return "UNREACHABLE"
	}
	return "OTHER"
}

// given picks the options whose fields the request has.
func given[Option any](f line.Fields, all map[string]Option) (options []Option) {
	for name, option := range all {
		if f.Has(name) {
			options = append(options, option)
		}
	}
	return options
}
