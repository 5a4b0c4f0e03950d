package native

import (
	"log/slog"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
)

// NewListener returns the listener for native clients. windowBudgetBytes limits the sum of one
// reactor's connection windows, and the reactor's arenas must be able to hold that much.
func NewListener(c *core.Config, windowBudgetBytes int64, log *slog.Logger) netio.Listener {
	settings := NewSettings(c, windowBudgetBytes)
	return netio.Listener{
		Protocol: core.ListenerClients,
		Host:     c.Network.Host, Port: c.Network.Port,
		Settings: "(network.host, network.port)", Flag: "--listen HOST:PORT",
		Advertised: netio.Address{Host: c.Network.AdvertisedHost, Port: c.Network.AdvertisedPort},
		NewFactory: func(r *netio.Reactor) netio.SessionFactory { return NewFactory(r, settings, log) },
		Reject:     func(e *proto.Error) []byte { return proto.AppendFrame(nil, 0, e) },
	}
}
