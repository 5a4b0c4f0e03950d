package core

import "testing"

func TestRatesAreWrittenInTheirShortestUnit(t *testing.T) {
	for given, want := range map[string]string{"100": "100", "5/s": "5", "120/m": "2",
		"90/m": "90/m", "60/h": "1/m", "1/d": "1/d", "unlimited": "unlimited",
		"0.5": "", "0/m": "", "-1/h": "", "/m": "", "1/10s": "", "10/min": "", "1/m/s": "",
		"10000001": "", "9223372036854775807": ""} {
		got := ""
		if v, err := queueRateDomain.parse(given); err == nil {
			got = queueRateDomain.format(v)
		}
		if got != want {
			t.Errorf("%q is read as %q, want %q", given, got, want)
		}
	}
}
