package native

import (
	"log/slog"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
)

// NewListener is where native clients connect. The budget bounds the windows of all connections of
// one reactor together; its arenas have to hold that.
func NewListener(c *core.Config, windowBudgetBytes int64, log *slog.Logger) netio.Listener {
	settings := NewSettings(c, windowBudgetBytes)
	return netio.Listener{
		Host: c.Network.Host, Port: c.Network.Port,
		Settings: "(network.host, network.port)", Flag: "--listen HOST:PORT",
		Advertised: netio.Address{Host: c.Network.AdvertisedHost, Port: c.Network.AdvertisedPort},
		Kind:       func(r *netio.Reactor) netio.Kind { return NewKind(r, settings, log) },
		Refuse:     func(e *proto.Error) []byte { return proto.AppendFrame(nil, 0, e) },
	}
}

// NewKind makes the native sessions of a reactor. The log is told of what clients change; nil is
// none.
func NewKind(r *netio.Reactor, settings Settings, log *slog.Logger) netio.Kind {
	return newReactor(r, settings, log)
}

// Open begins a session.
func (r *reactor) Open(c *netio.Conn) netio.Session { return newSession(r, c) }
