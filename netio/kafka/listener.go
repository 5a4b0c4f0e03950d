package kafka

import (
	"log/slog"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
)

// Name is the listener's name.
const Name = "kafka"

// NewListener returns the listener for Kafka clients. silent becomes Settings.Silent.
func NewListener(c *core.Config, silent func(core.NodeID) bool, log *slog.Logger) netio.Listener {
	settings := NewSettings(c)
	settings.Silent = silent
	return netio.Listener{
		Name: Name,
		Host: c.Kafka.Host, Port: c.Kafka.Port,
		Settings: "(kafka.host, kafka.port)", Flag: "--set kafka.port=PORT",
		Advertised: netio.Address{Host: c.Kafka.AdvertisedHost, Port: c.Kafka.AdvertisedPort},
		Kind:       func(r *netio.Reactor) netio.Kind { return NewKind(r, settings, log) },
	}
}

// NewKind returns a reactor's factory for Kafka sessions. Changes made by clients are logged to
// log, which may be nil.
func NewKind(r *netio.Reactor, settings Settings, log *slog.Logger) netio.Kind {
	return newReactor(r, settings, log)
}

// Open begins a session.
func (r *reactor) Open(c *netio.Conn) netio.Session { return newSession(r, c) }
