package main

import (
	"strings"
	"testing"
)

func TestExpressionsThatOtherSchedulersReadDifferentlyAreAmbiguous(t *testing.T) {
	for text, want := range map[string]string{
		"0 0 */2 * MON": "crontab", "0 0 1-7 * */7": "crontab", "0 0 12 ? * 2": "Quartz",
		"0 0 9 ? * 2-6": "Quartz", "0 0 9 ? * 6#3": "Quartz",
		"0 0 */2 * *": "", "0 0 1-31/2 * MON": "", "0 0 * * 2": "", "0 0 9 ? * 0-4": "",
		"0 0 9 ? * FRI#3": "", "0 0 9 ? * */2": "", "@daily": "",
	} {
		if got := cronAmbiguity(text); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
