package main

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/tools/process"
	"github.com/pulsemq/pulsemq/tools/process/processtest"
)

func TestNativeTransactionsAreTimed(t *testing.T) {
	s, err := startForKafka(t.Context(), filepath.Dir(processtest.Broker(t)), t.TempDir(), process.Small...)
	if err != nil {
		t.Fatal(err)
	}
	defer s.kill()
	var table transactionTable
	for range 2 {
		if err := runNative(t.Context(), s.native, 5, table.column(sideOurs)); err != nil {
			t.Fatal(err)
		}
	}
	if len(table.rows) != 2 || len(table.rows[1].runs[sideOurs]) != 2 || table.rows[1].runs[sideOurs][1] <= 0 {
		t.Errorf("want two runs of a plain send and of a transaction, got %+v", table.rows)
	}
}

func TestTransactionRatiosAreComputedWithinEachRun(t *testing.T) {
	var table transactionTable
	for _, run := range [][3]time.Duration{{1, 4, 8}, {2, 4, 4}, {3, 9, 36}} {
		table.column(sideOurs)("Java", plainSend, run[0]*time.Millisecond)
		table.column(sideOurs)("Java", "transaction", run[1]*time.Millisecond)
		table.column(sideKafkaFlush)("Java", "transaction", run[2]*time.Millisecond)
	}
	const want = "| Java | transaction | 4.00 (4.00 to 9.00) | 3.00 (2.00 to 4.00) | 8.00 (4.00 to 36.00) | 0.50 (0.25 to 1.00) |  |\n"
	if got := table.String(); !strings.Contains(got, want) {
		t.Errorf("want the row\n%sin\n%s", want, got)
	}
}
