package kafka

import (
	"log/slog"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
)

// NewListener returns the listener for Kafka clients. For the unreachable argument, see
// Settings.Unreachable.
func NewListener(c *core.Config, unreachable func(core.NodeID) bool, log *slog.Logger) netio.Listener {
	settings := NewSettings(c)
	settings.Unreachable = unreachable
	return netio.Listener{
		Protocol: core.ListenerKafka,
		Host:     c.Kafka.Host, Port: c.Kafka.Port,
		Settings: "(kafka.host, kafka.port)", Flag: "--set kafka.port=PORT",
		Advertised: netio.Address{Host: c.Kafka.AdvertisedHost, Port: c.Kafka.AdvertisedPort},
		NewFactory: func(r *netio.Reactor) netio.SessionFactory { return NewFactory(r, settings, log) },
	}
}
