package native

import (
	"log/slog"

	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
)

// reactor is a netio.Reactor with what its native sessions share.
type reactor struct {
	*netio.Reactor
	settings Settings
	log      *slog.Logger // of what clients change
	windows  windowBudget
	results  int // of all requests that are being gathered
	encode   encodeScratch

	operator   Operator // nil: none
	operations int      // that it has
}

// encodeScratch holds the messages that are encoded or decoded again and again,
// so that passing them as interfaces allocates nothing.
type encodeScratch struct {
	produceRequest  proto.ProduceRequest
	fetchRequest    proto.FetchRequest
	produceResponse proto.ProduceResponse
	fetchResponse   proto.FetchResponse
	deliverPush     proto.DeliverPush
	leasedPush      proto.LeasedPush
	deleteRecords   proto.DeleteRecordsResponse
	ping            proto.PingRequest
	pong            proto.PingResponse
	creditRequest   proto.CreditRequest
	creditPush      proto.CreditPush
}

func newReactor(r *netio.Reactor, settings Settings, log *slog.Logger) *reactor {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return &reactor{Reactor: r, settings: settings, log: log,
		windows: windowBudget{total: settings.WindowBudgetBytes}}
}

// countWindows follows a change of the windows.
func (r *reactor) countWindows() { r.Stats.WindowBytesGranted = r.windows.bytes() }
