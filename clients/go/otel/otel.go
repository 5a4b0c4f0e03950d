// Package otel records OpenTelemetry spans and metrics for a PulseMQ client:
//
//	tracer, err := otel.New(otel.Options{})
//	client, err := pulsemq.Connect(ctx, brokers, pulsemq.ClientTracer(tracer))
//
// Each message carries its send span's context in the traceparent and tracestate headers. Consumer
// spans link to that span.
package otel

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	global "go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	scope = "github.com/pulsemq/pulsemq/clients/go/otel"

	// linksMax bounds the records of one poll that its span links to.
	linksMax = 128
)

// Options configures a [Tracer]. The zero value uses the global providers and W3C Trace Context.
type Options struct {
	Traces     trace.TracerProvider
	Metrics    metric.MeterProvider
	Propagator propagation.TextMapPropagator

	// ContinueTrace makes process and settle spans children of their message's send span.
	ContinueTrace bool
}

// Tracer implements [pulsemq.Tracer] with OpenTelemetry.
type Tracer struct {
	options                    Options
	spans                      trace.Tracer
	operationTime, processTime metric.Float64Histogram
	sent, consumed             metric.Int64Counter
}

var _ pulsemq.Tracer = (*Tracer)(nil)

// New creates a Tracer. It fails if the meter provider cannot create an instrument.
func New(o Options) (*Tracer, error) {
	if o.Traces == nil {
		o.Traces = global.GetTracerProvider()
	}
	if o.Metrics == nil {
		o.Metrics = global.GetMeterProvider()
	}
	if o.Propagator == nil {
		o.Propagator = propagation.TraceContext{}
	}
	t, meter := &Tracer{options: o, spans: o.Traces.Tracer(scope)}, o.Metrics.Meter(scope)
	seconds, messages := metric.WithUnit("s"), metric.WithUnit("{message}")
	bounds := metric.WithExplicitBucketBoundaries(durationBounds...)
	var errs [4]error
	t.operationTime, errs[0] = meter.Float64Histogram(metricOperationTime, seconds, bounds)
	t.processTime, errs[1] = meter.Float64Histogram(metricProcessTime, seconds, bounds)
	t.sent, errs[2] = meter.Int64Counter(metricSent, messages)
	t.consumed, errs[3] = meter.Int64Counter(metricConsumed, messages)
	return t, errors.Join(errs[:]...)
}

// Send starts the span "send TOPIC", which ends when the message is acknowledged or fails.
func (t *Tracer) Send(ctx context.Context, m *pulsemq.Message) ([]pulsemq.Header,
	func(pulsemq.Result, error)) {
	op := operation{name: typeSend, kind: typeSend, topic: m.Topic, began: time.Now()}
	ctx = op.start(ctx, t, trace.WithSpanKind(trace.SpanKindProducer))
	headers := carrier(slices.Clone(m.Headers))
	t.options.Propagator.Inject(ctx, &headers)
	return headers, func(r pulsemq.Result, err error) {
		if err == nil {
			op.span.SetAttributes(place(r.Partition, r.Offset)...)
		}
		t.sent.Add(ctx, 1, op.end(ctx, t.operationTime, err))
	}
}

// Receive records the span "receive TOPIC".
func (t *Tracer) Receive(ctx context.Context, group string, began time.Time,
	records []pulsemq.Record) {
	first := &records[0]
	op := operation{name: typeReceive, kind: typeReceive, topic: first.Topic, group: group,
		began: began}
	ctx = op.start(ctx, t, trace.WithSpanKind(trace.SpanKindClient),
		t.links(records[:min(len(records), linksMax)]...),
		trace.WithAttributes(append(place(first.Partition, first.Offset),
			keyBatchCount.Int(len(records)))...))
	t.consumed.Add(ctx, int64(len(records)), op.end(ctx, t.operationTime, nil))
}

// Process starts the span "process TOPIC". QueueConsumer.Handle calls it automatically. An
// application that polls should call it around the processing of each message.
func (t *Tracer) Process(ctx context.Context, group string, r *pulsemq.Record) (context.Context,
	func(error)) {
	op := operation{name: typeProcess, kind: typeProcess, group: group}
	ctx = t.startOn(ctx, &op, r, trace.SpanKindConsumer)
	return ctx, func(err error) { op.end(ctx, t.processTime, err) }
}

// Settle starts a span such as "ack TOPIC". A queue group's job is counted as consumed at this
// point.
func (t *Tracer) Settle(group string, r *pulsemq.Record, outcome string) func(error) {
	op := operation{name: outcome, kind: typeSettle, group: group}
	ctx := t.startOn(context.Background(), &op, r, trace.SpanKindClient)
	return func(err error) { t.consumed.Add(ctx, 1, op.end(ctx, t.operationTime, err)) }
}

// startOn begins an operation on one record.
func (t *Tracer) startOn(ctx context.Context, op *operation, r *pulsemq.Record,
	kind trace.SpanKind) context.Context {
	if t.options.ContinueTrace {
		ctx = t.options.Propagator.Extract(ctx, (*carrier)(&r.Headers))
	}
	op.topic, op.began = r.Topic, time.Now()
	return op.start(ctx, t, trace.WithSpanKind(kind), t.links(*r),
		trace.WithAttributes(place(r.Partition, r.Offset)...))
}

func (t *Tracer) links(records ...pulsemq.Record) trace.SpanStartOption {
	var links []trace.Link
	for i := range records {
		sent := t.options.Propagator.Extract(context.Background(), (*carrier)(&records[i].Headers))
		if link := trace.LinkFromContext(sent); link.SpanContext.IsValid() {
			links = append(links, link)
		}
	}
	return trace.WithLinks(links...)
}

func place(partition uint32, offset int64) []attribute.KeyValue {
	return []attribute.KeyValue{keyPartition.String(strconv.FormatUint(uint64(partition), 10)),
		keyOffset.Int64(offset)}
}

// operation is a span with what its metrics need.
type operation struct {
	name, kind, topic, group string
	began                    time.Time
	span                     trace.Span
	attributes               []attribute.KeyValue
}

func (op *operation) start(ctx context.Context, t *Tracer,
	options ...trace.SpanStartOption) context.Context {
	op.attributes = []attribute.KeyValue{keySystem.String(system), keyOperationName.String(op.name),
		keyOperationType.String(op.kind), keyDestination.String(op.topic)}
	if op.group != "" {
		op.attributes = append(op.attributes, keyGroup.String(op.group))
	}
	ctx, op.span = t.spans.Start(ctx, op.name+" "+op.topic,
		append(options, trace.WithTimestamp(op.began), trace.WithAttributes(op.attributes...))...)
	return ctx
}

// end returns the attributes for further measurements.
func (op *operation) end(ctx context.Context, duration metric.Float64Histogram,
	err error) metric.MeasurementOption {
	if err != nil {
		kind := keyErrorType.String(otherError)
		if code, is := proto.CodeOf(err); is {
			kind = keyErrorType.String(code.String())
		}
		op.attributes = append(op.attributes, kind)
		op.span.SetAttributes(kind)
		op.span.SetStatus(codes.Error, err.Error())
	}
	op.span.End()
	attributes := metric.WithAttributes(op.attributes...)
	duration.Record(ctx, time.Since(op.began).Seconds(), attributes)
	return attributes
}
