package native

import (
	"cmp"
	"log/slog"

	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
)

// reactor is a netio.Reactor with the state shared by its native sessions.
type reactor struct {
	*netio.Reactor
	settings Settings
	log      *slog.Logger // logs changes made by clients
	windows  windowBudget
	results  int // results reserved by all calls to gather
	encode   encodeScratch

	settleDecoder settleDecoder
	settleBodies  settleBodies

	quietUntil int64 // the uptime before which warnIfTopicsMissing logs nothing

	operator   Operator // may be nil
	operations int      // calls to operator in progress
}

// encodeScratch holds reusable messages, so that passing them as interfaces does not allocate.
type encodeScratch struct {
	produceRequest  proto.ProduceRequest
	fetchRequest    proto.FetchRequest
	produceResponse proto.ProduceResponse
	mirrorResponse  proto.MirrorResponse
	fetchResponse   proto.FetchResponse
	deliverPush     proto.DeliverPush
	leasedPush      proto.LeasedPush
	ping            proto.PingRequest
	pong            proto.PingResponse
	creditRequest   proto.CreditRequest
	creditPush      proto.CreditPush
}

// NewFactory returns a reactor's factory for native sessions. Changes made by clients are logged to
// log, which may be nil.
func NewFactory(r *netio.Reactor, settings Settings, log *slog.Logger) netio.SessionFactory {
	log = cmp.Or(log, slog.New(slog.DiscardHandler))
	return &reactor{Reactor: r, settings: settings, log: log,
		windows: windowBudget{total: settings.WindowBudgetBytes}}
}

// countWindows updates the window metric. Call it after a window changes.
func (r *reactor) countWindows() { r.Stats.WindowBytesGranted = r.windows.bytes() }
