package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// Two producers, of which one is done early, and a second in which nothing was acknowledged.
const iggySample = `{"server_stats": {"messages_count": 1200, "iggy_server_version": "1.2.3"},
"group_metrics": [{"summary": {"average_p999_latency_ms": 8},
 "latency_distribution": {"percentiles": {"p50_ms": 0.5, "p99_ms": 2}},
 "avg_throughput_msg_ts": {"points": [{"time_s": 0, "value": 900}, {"time_s": 2, "value": 299},
  {"time_s": 3, "value": 1}]}}],
"individual_metrics": [{"summary": {"total_time_secs": 6, "total_messages": 600}},
 {"summary": {"total_time_secs": 3, "total_messages": 600}}]}`

// fakeIggy replaces Iggy's programs with scripts that record their arguments.
func fakeIggy(t *testing.T, report string) *iggy {
	dir := t.TempDir()
	for name, script := range map[string]string{
		"iggy-server": `env >"$0.called"; echo listeners started; exec sleep 600`,
		"iggy-bench": fmt.Sprintf(`echo "$@" >>"$0.called"; mkdir -p reports/a
			echo '%s' >reports/a/report.json`, report),
	} {
		err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+script), 0o700)
		if err != nil {
			t.Fatal(err)
		}
	}
	return &iggy{programs: dir}
}

func (g *iggy) called(program string) string {
	text, _ := os.ReadFile(filepath.Join(g.programs, program+".called"))
	return string(text)
}

var iggyBurst = Workload{RecordBytes: 256, BatchRecords: 10, Connections: 2, Partitions: 2,
	Records: 1200}

func TestIggyTakesPart(t *testing.T) {
	t.Setenv("IGGY_CONFIG_PATH", "of-the-caller")
	g := fakeIggy(t, iggySample)
	o, err := turn(t.Context(), settings(t), g, iggyBurst)
	if err != nil || o.PerSecond() != 200 || millis(o.P50) != 0.5 || millis(o.P99) != 2 ||
		millis(o.P999) != 8 || !slices.Equal(o.BySecond, []float64{900, 0, 299}) {
		t.Errorf("%+v, %v", o, err)
	}
	wantIn(t, g.called("iggy-bench"), "--producers 2 ",
		"--message-size 256 --messages-per-batch 10 --message-batches 60 ")
	wantIn(t, g.called("iggy-server"), "TCP_ADDRESS=127.0.0.1:", "HTTP_ENABLED=false",
		"QUIC_ENABLED=false", "WEBSOCKET_ENABLED=false", "TELEMETRY_ENABLED=false")
	if strings.Contains(g.called("iggy-server"), "of-the-caller") {
		t.Error("the server gets the caller's environment")
	}
}

func TestIggysLoginsDoNotCount(t *testing.T) {
	g := fakeIggy(t, strings.Replace(iggySample, "1200", "1500", 1))
	o, err := turn(t.Context(), settings(t), g,
		Workload{BatchRecords: 1, Connections: 64, Partitions: 64, Records: 1200})
	if err != nil || o.PerSecond() != 300 {
		t.Errorf("%+v, %v", o, err)
	}
	wantIn(t, g.called("iggy-bench"), "--message-batches 1500 ",
		"--warmup-time 1600ms balanced-producer --partitions 64")
}

func TestIggyGoesOnUntilTheTimeIsOver(t *testing.T) {
	g, w := fakeIggy(t, iggySample), iggyBurst
	w.Records, w.Duration, w.RetentionBytes = 0, time.Minute, 1<<30
	o, err := turn(t.Context(), settings(t), g, w)
	if err != nil || (w.Duration-o.Took).Abs() > iggyForesight || o.PerSecond() != 200 {
		t.Errorf("%+v, %v", o, err)
	}
	wantIn(t, g.called("iggy-bench"), "--max-topic-size 1140850688B")
}

func TestIggyReportThatProvesNothingFails(t *testing.T) {
	for report, want := range map[string]string{
		strings.Replace(iggySample, "1200", "1190", 1):    "the broker has 1190",
		strings.Replace(iggySample, "p50_ms", "other", 1): "lacks",
		"{}": "lacks",
	} {
		_, err := turn(t.Context(), settings(t), fakeIggy(t, report), iggyBurst)
		wantIn(t, fmt.Sprint(err), want)
	}
}
