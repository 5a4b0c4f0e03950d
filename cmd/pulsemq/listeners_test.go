package main

import (
	"fmt"
	"os"
	"slices"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/pulsemq/pulsemq/cmd/pulsemq/internal/config"
	"github.com/pulsemq/pulsemq/core"
)

func TestTheComposeFilePublishesWhatItsListenersAdvertise(t *testing.T) {
	var file struct {
		Services map[string]struct {
			Environment map[string]string
			Ports       []string
		}
	}
	text, err := os.ReadFile("../../deploy/compose/compose.yaml")
	if err == nil {
		err = yaml.Unmarshal(text, &file)
	}
	if err != nil {
		t.Fatal(err)
	}
	service, environ := file.Services["pulsemq"], []string{"PULSEMQ_DEFAULT_NETWORK_HOST=0.0.0.0"} // as in the image
	for name, value := range service.Environment {
		environ = append(environ, name+"="+value)
	}
	loaded, _, err := load(config.Sources{Environ: environ, DataDir: new(t.TempDir())})
	if err != nil {
		t.Fatal(err)
	}
	c := &loaded.Config
	if c.Network.AdvertisedHost != "pulsemq" || c.Kafka.AdvertisedHost != "pulsemq" || len(c.NamedListeners()) != 2 {
		t.Errorf("want the service's name for containers and two listeners for the host, got %+v", c.Network)
	}
	if c.Admin.AllowedHosts != "pulsemq" {
		t.Errorf("admin.allowed-hosts is %q, want the service's name for HTTP workers", c.Admin.AllowedHosts)
	}
	if c.Topics.QueueBackoff == (core.Backoff{}) {
		t.Error("topics.queue-backoff is 0, want a retry backoff")
	}
	for _, l := range c.NamedListeners() {
		if want := fmt.Sprintf("%s:%d:%d", l.AdvertisedHost, l.AdvertisedPort, l.Port); !slices.Contains(service.Ports, want) {
			t.Errorf("the listener %s needs the port mapping %s", l.Name, want)
		}
	}
}
