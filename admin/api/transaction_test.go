package api

import (
	"errors"
	"fmt"
	"net/url"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func TestTransactionsAreListedAndAborted(t *testing.T) {
	u := newUser(t)
	u.expect("GET /transactions", `200 {"items":\[\]}`)
	u.expect("GET /transactions/nobody", `404 .*UNKNOWN_TRANSACTION`)
	u.expect("GET /transactions/%FF", `422 .*INVALID_NAME.*not valid UTF-8`)
	u.expect("GET /transactions/a%1B%0A", `422 .*INVALID_NAME.*contains an invalid character`)
	u.expect(`POST /topics {"name":"orders","partitions":1}`, "201")
	client := processtest.Connect(t, u.brokers)
	err := client.Transact(t.Context(), func(tx *pulsemq.Tx) error {
		for range 2 { // the SDK sends the first message when the second does not fit in its batch
			must(0, tx.Send(&pulsemq.Message{Topic: "orders", Value: make([]byte, 300_000)}))
		}
		u.await("GET /transactions", `200 .*"state":"open".*"first_offset":0,"blocked_records":[12],`,
			`200 ^{"items":\[(\]|{[^}]*"state":"open")`)
		open := decode[List[operate.Transaction]](u, "GET /transactions").Items[0]
		u.expect("GET /transactions?topic=orders", `200 .*"state":"open"`)
		u.expect("GET /transactions?topic=odrers", `404 .*UNKNOWN_TOPIC`)
		u.expect(`POST /topics/orders/messages {"messages":[{"value":"plain"}]}`, "200")
		u.expect("GET /topics/orders/messages", `200 {"items":\[\]`)
		path := "/transactions/" + url.PathEscape(open.ID)
		abort := func(epoch int16) string {
			return fmt.Sprintf(`POST %s/abort {"execute":true,"producer_epoch":%d}`, path, epoch)
		}
		u.expect("POST "+path+"/abort {}", `200 .*"executed":false`)
		u.expect(abort(open.ProducerEpoch+1), `409 .*has already ended`)
		u.expect("GET "+path, `200 .*"state":"open"`)
		u.expect(abort(open.ProducerEpoch), `200 .*"executed":true`)
		u.await("GET /transactions", `200 ^{"items":\[\]}`, `200 "state":"aborting"`)
		u.expect("GET /transactions?all=true", `200 .*"state":"aborted"`)
		u.expect("POST "+path+"/abort {}", `409 .*no open transaction`)
		return nil
	}, pulsemq.TxTimeout(10*time.Minute))
	if !errors.Is(err, pulsemq.ErrTransactionAborted) {
		t.Errorf("the commit returned %v, want an abort", err)
	}
	// The console's message browser uses these routes.
	u.await("GET /transactions", `200 ^{"items":\[\]}`, `200 "state":"aborting"`)
	u.expect("GET /topics/orders/messages/0/0", "404")
	for _, query := range []string{"", "?from=start"} {
		got := decode[List[struct{ Value string }]](u, "GET /topics/orders/messages"+query).Items
		if len(got) != 1 || got[0].Value != "plain" {
			t.Errorf("the search %q found %d messages, want only the plain one", query, len(got))
		}
	}
}
