package main

import "testing"

func TestASeedCanBeAnAliasOfTheListener(t *testing.T) {
	for _, c := range []struct {
		listen, seed string
		want         bool
	}{
		{"127.0.0.1:9091", "localhost:9091", true},
		{"0.0.0.0:9091", "localhost:9091", true},
		{":9091", "127.0.0.1:9091", true},
		{"0.0.0.0:9091", "localhost:9191", false},
		{"127.0.0.1:9091", "127.0.0.2:9091", false},
	} {
		if got := isAlias(resolveAddress(c.seed), listeningAddresses(c.listen)); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
