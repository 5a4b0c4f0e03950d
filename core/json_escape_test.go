package core

import "testing"

func TestEscapeC1(t *testing.T) {
	got := string(EscapeC1([]byte("\"\u0080 \u009b2J \u00a3 \u20ac\"")))
	if want := `"\u0080 \u009b2J £ €"`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
