package main

import (
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func TestGoClientResumesAfterFaults(t *testing.T) {
	processtest.Broker(t)
	if err := testFaults("go", nil, "sample", "", false); err != nil {
		t.Fatal(err)
	}
}

func TestFaultSampleHasEveryCode(t *testing.T) {
	sample := faultCases(true)
	for _, code := range faultCodes() {
		if !slices.ContainsFunc(sample, func(c faultCase) bool { return c.code == code && !c.optional }) {
			t.Errorf("the sample never returns %s for a request that every SDK sends", code.Name)
		}
	}
}
