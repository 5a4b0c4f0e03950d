package core

import "testing"

func TestUnknownKeySuggestsKeysWithItsWords(t *testing.T) {
	for given, want := range map[string]string{
		"storage.dir":    `; did you mean "storage.data-dir" or "storage.journal-dir"?`,
		"data_dir":       `; did you mean "storage.data-dir"?`,
		"port":           `; did you mean "network.port" or "kafka.port" or "admin.port"?`,
		"memory":         `; did you mean "memory.limit" or "remote.memory"?`,
		"network.prot":   `; did you mean "network.port"?`, // by its letters
		"storage":        "; see the list",                 // a whole section
		"nothing.at-all": "; see the list",
		"...":            "; see the list",
		"":               "; see the list",
	} {
		if got := didYouMean(given, KeyNames(), "see the list"); got != want {
			t.Errorf("%q%s, want %s", given, got, want)
		}
	}
}
