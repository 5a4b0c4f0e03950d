package otel

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"go.opentelemetry.io/otel/attribute"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestATraceGoesThroughARealBroker(t *testing.T) {
	broker := processtest.Start(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	recorder, reader := tracetest.NewSpanRecorder(), sdkmetric.NewManualReader()
	tracer := must(New(Options{ContinueTrace: true,
		Traces:  sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(recorder)),
		Metrics: sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader))}))
	client := must(pulsemq.Connect(ctx, broker.Address, pulsemq.ClientTracer(tracer)))
	defer client.Close()
	must(client.Admin().CreateTopic(ctx, pulsemq.TopicSpec{Name: "orders", Partitions: 1}))

	producer := must(client.NewProducer())
	m := &pulsemq.Message{Topic: "orders",
		Headers: []pulsemq.Header{{Key: "traceparent", Value: []byte("stale")}}}
	if must(producer.Send(ctx, m)); string(m.Headers[0].Value) != "stale" {
		t.Error("the caller's message was changed")
	}
	_, _ = producer.Send(ctx, &pulsemq.Message{Topic: "nowhere"})
	must(must(client.NewGroupConsumer("billing", pulsemq.GroupTopics("orders"))).Poll(ctx))
	var inHandler trace.SpanContext
	working, stop := context.WithCancel(ctx)
	_ = must(client.NewQueueConsumer("mailer", pulsemq.QueueTopics("orders"))).Handle(working,
		func(ctx context.Context, m *pulsemq.QueueMessage) error {
			defer stop()
			inHandler = trace.SpanContextFromContext(ctx)
			return m.Ack().Wait(ctx)
		})
	stop()

	var got []string
	send := recorder.Ended()[0].SpanContext()
	for _, s := range recorder.Ended() {
		set := attribute.NewSet(s.Attributes()...)
		group, _ := set.Value("messaging.consumer.group.name")
		failure, _ := set.Value("error.type")
		linked := len(s.Links()) == 1 && s.Links()[0].SpanContext.SpanID() == send.SpanID()
		got = append(got, fmt.Sprintf("%s %v [%s%s] %v", s.Name(), s.SpanKind(), group.AsString(),
			failure.AsString(), linked))
	}
	want := []string{"send orders producer [] false", "send nowhere producer [UNKNOWN_TOPIC] false",
		"receive orders client [billing] true", "ack orders client [mailer] true",
		"process orders consumer [mailer] true"}
	if !slices.Equal(got, want) || inHandler.TraceID() != send.TraceID() {
		t.Errorf("spans are %q; the handler is in trace %v", got, inHandler.TraceID())
	}

	var metrics metricdata.ResourceMetrics
	must(0, reader.Collect(ctx, &metrics))
	counts := map[string]int64{}
	for _, m := range metrics.ScopeMetrics[0].Metrics {
		sum, _ := m.Data.(metricdata.Sum[int64])
		counts[m.Name] = 0
		for _, point := range sum.DataPoints {
			counts[m.Name] += point.Value
		}
	}
	if len(counts) != 4 || counts[metricSent] != 2 || counts[metricConsumed] != 2 {
		t.Errorf("metrics are %v", counts)
	}
}
