package alarm

import "testing"

func TestAdviceNamesOnlyGroupsThatAreSafeInAShell(t *testing.T) {
	a := &Alarm{Scope: Group, Next: "Run `pulsectl queue resume %s`."}
	for group, shown := range map[string]string{
		"billing.eu-1": "billing.eu-1",
		"two words":    "GROUP",
		"a;b":          "GROUP",
		"a`b":          "GROUP",
		"--execute":    "GROUP",
		Others:         "GROUP",
	} {
		if got, want := a.NextOf(group), "Run `pulsectl queue resume "+shown+"`."; got != want {
			t.Errorf("group %q: got %q, want %q", group, got, want)
		}
	}
}
