package kafka

import (
	"cmp"
	"fmt"
	"math"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

type (
	quotaOp     = kmsg.AlterClientQuotasRequestEntryOp
	quotaFilter = kmsg.DescribeClientQuotasRequestComponent
)

func quotaRequest(entity string, name *string, ops ...quotaOp) *kmsg.AlterClientQuotasRequest {
	return &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{Ops: ops,
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: entity, Name: name}}}}}
}

func TestQuotaRequests(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	alter := func(m *kmsg.AlterClientQuotasRequest, wantError string) {
		t.Helper()
		response, err := m.RequestWith(within(t), newClient(t, s.broker))
		if err != nil {
			t.Error(err)
			return
		}
		got := *cmp.Or(response.Entries[0].ErrorMessage, new(""))
		if (got == "") != (wantError == "") || !strings.Contains(got, wantError) {
			t.Errorf("got the error %q, want %q", got, wantError)
		}
	}
	expect := func(want string, filter ...quotaFilter) {
		t.Helper()
		response, err := (&kmsg.DescribeClientQuotasRequest{Components: filter}).
			RequestWith(within(t), newClient(t, s.broker))
		must(t, err)
		must(t, kerr.ErrorForCode(response.ErrorCode))
		var got []string
		for _, e := range response.Entries {
			for _, v := range e.Values {
				got = append(got, fmt.Sprint(*cmp.Or(e.Entity[0].Name, new("<default>")), " ", v.Key, "=", v.Value))
			}
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("got the quotas %q, want %q", got, want)
		}
	}
	produce := func(rate float64) quotaOp { return quotaOp{Key: "producer_byte_rate", Value: rate} }
	remove, app := quotaOp{Key: "producer_byte_rate", Remove: true}, new("app")

	for _, rate := range []float64{0, -1, 1023, 2048.5, 1e300, math.NaN()} {
		alter(quotaRequest("user", app, produce(rate)), "whole number")
	}
	alter(quotaRequest("client-id", app, produce(2048)), "client IDs")
	for _, name := range []string{"CN=app", "<default>", ""} {
		alter(quotaRequest("user", &name, produce(2048)), "cert:NAME")
	}
	alter(quotaRequest("user", app, produce(2048), remove), "twice")
	alter(quotaRequest("user", app, produce(2048), quotaOp{Key: "request_percentage", Value: 5}), "request_percentage")
	alter(quotaRequest("user", new("absent"), remove), "")
	dryRun := quotaRequest("user", app, produce(2048))
	dryRun.ValidateOnly = true
	alter(dryRun, "")
	expect("")

	// Concurrent changes to different limits don't undo each other.
	s.pulsectl("", "quota", "set", "app", "--connections", "7")
	var wait sync.WaitGroup
	for _, op := range []quotaOp{produce(2048), {Key: "consumer_byte_rate", Value: 4096}} {
		wait.Go(func() { alter(quotaRequest("user", app, op, quotaOp{Key: "request_percentage", Remove: true}), "") })
	}
	wait.Wait()
	for _, name := range []*string{nil, new("default"), new("cert:shop")} {
		alter(quotaRequest("user", name, produce(8192)), "")
	}
	s.pulsectl("", "quota", "set", "group:shop", "--produce", "1MiB") // it is never listed
	s.restart()
	expect("app consumer_byte_rate=4096, app producer_byte_rate=2048", quotaFilter{EntityType: "user", Match: app})
	expect("<default> producer_byte_rate=8192", quotaFilter{EntityType: "user", MatchType: kmsg.QuotasMatchTypeDefault})
	expect("", quotaFilter{EntityType: "client-id", MatchType: kmsg.QuotasMatchTypeAny})
	alter(quotaRequest("user", app, remove), "")
	alter(quotaRequest("user", nil, remove), "")
	expect("cert:shop producer_byte_rate=8192, app consumer_byte_rate=4096, default producer_byte_rate=8192")
	if got := s.pulsectl("", "access", "export"); !strings.Contains(got, `{fetch: 4KiB, connections: "7"}`) ||
		strings.Contains(got, "absent") {
		t.Errorf("want app's fetch and connection quotas, and no user named absent, but got:\n%s", got)
	}
}
