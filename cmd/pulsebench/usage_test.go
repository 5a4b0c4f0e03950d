package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/pulsemq/pulsemq/bench/report"
)

func TestRunReportsBrokerResourceUsage(t *testing.T) {
	names := []string{"process_resident_memory_bytes", "pulsemq_network_bytes_received_total",
		"pulsemq_network_bytes_sent_total", "pulsemq_disk_written_bytes_total",
		"pulsemq_disk_read_bytes_total", "pulsemq_at_risk_bytes", "pulsemq_replication_lag_bytes"}
	documented, err := os.ReadFile("../../docs/operations/metrics.md")
	for _, name := range names[1:] {
		if !strings.Contains(string(documented), "`"+name+"`") {
			t.Errorf("the broker has no metric %s (%v)", name, err)
		}
	}
	var pages atomic.Int64
	admin := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/config" {
			fmt.Fprint(w, "{}")
			return
		}
		grown := min(pages.Add(1)-1, 1) // after the first page
		for i, name := range names {
			fmt.Fprintln(w, name, 100+grown*int64(i))
		}
	}))
	defer admin.Close()
	code, stdout, stderr := call(t, small(startFake(t), "produce", "--json", "-", "--admin",
		admin.Listener.Addr().String())...)
	var got report.Result
	if err := json.Unmarshal([]byte(stdout), &got); err != nil || code != exitOK {
		t.Fatalf("exit code %d, %v: %s", code, err, stderr)
	}
	want := report.Resources{Resident: 100, NetworkReceived: 1, NetworkSent: 2, DiskWritten: 3,
		DiskRead: 4, AtRisk: 105, ReplicationLag: 106}
	if got.BrokerResources == nil || *got.BrokerResources != want || got.ResidentPeak < 1<<20 {
		t.Errorf("the broker used %+v, pulsebench %d bytes", got.BrokerResources, got.ResidentPeak)
	}
	for _, row := range []string{"resident", "network", "disk", "replicas"} {
		if !strings.Contains(stderr, "\n"+row+" ") {
			t.Errorf("no row %s in\n%s", row, stderr)
		}
	}
}

func TestCountOnlyComparesOffsets(t *testing.T) {
	for want, duplicate := range map[string]bool{"0 records missing and 0 extra": false,
		"0 records missing and 10 extra": true} {
		b := startFake(t)
		b.duplicate = duplicate
		code, stdout, _ := call(t, small(b, "produce", "--count-only")...)
		if (code != exitOK) != duplicate || !strings.Contains(stdout, want) ||
			strings.Contains(stdout, "\nread back") {
			t.Errorf("exit code %d, want %q:\n%s", code, want, stdout)
		}
	}
}

func TestABatchThatTimedOutIsNoDuplicate(t *testing.T) {
	b := startFake(t)
	b.timeOut = true
	code, stdout, _ := call(t, small(b, "produce", "--count-only")...)
	if code != exitOK || !strings.Contains(stdout, "and 0 extra") || !strings.Contains(stdout, "10 more were stored") {
		t.Errorf("exit code %d, want 10 records stored after a timeout and none extra:\n%s", code, stdout)
	}
}
