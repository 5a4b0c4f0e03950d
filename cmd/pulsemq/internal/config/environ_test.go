package config

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

func TestVariablesConfigureListeners(t *testing.T) {
	loaded, errs := Load(Sources{Environ: []string{"PULSEMQ_LISTENERS_SERVICE_PORT=9190",
		"PULSEMQ_LISTENERS_SERVICE_ADVERTISED_HOST=mq.example"}}, hostWith(2, core.GiB))
	if errs != nil {
		t.Fatal(errs)
	}
	want := core.ListenerConfig{Name: "service", Port: 9190, AdvertisedHost: "mq.example"}
	if got := loaded.Config.Network.Listeners; len(got) != 1 || got[0] != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
