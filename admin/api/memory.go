package api

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"reflect"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core/memory"
)

const (
	// memoryWait is how long a request waits for memory before its body is read.
	memoryWait = 5 * time.Second
	// bodyCopies is how many times its length a body needs while it is read and decoded.
	bodyCopies = 6

	// readerBytes covers the buffers of a search or a tail.
	readerBytes = 2 << 20
	// changeBytes covers the response to a request that changes something.
	changeBytes = 512 << 10
	// replayBytes covers a replay's reader, its round of messages and its transaction.
	replayBytes = 3 * readerBytes
	// callerBytes covers an idle client.
	callerBytes = 128 << 10
)

var errNoMemory = pulsemq.ErrOverloaded.Errorf(
	"other requests are using all of the API's memory for large bodies and responses: try again")

// budgets are the memory for requests.
type budgets struct {
	bodies, responses, readers, replays *memory.Shared

	decoding sync.Mutex // see receiveBody
}

func newBudgets(p *memory.Pool) *budgets {
	return &budgets{bodies: p.Shared(memory.APIBodies), responses: p.Shared(memory.APIResponses),
		readers: p.Shared(memory.APIReaders), replays: p.Shared(memory.APIReplays)}
}

// account is the memory of one request, which it keeps until its response has been written.
type account struct {
	memory   *budgets
	body     memory.Claim // of the request, and then of the response
	response memory.Claim // while the handler runs
	reader   memory.Claim
	decoding bool // it holds memory.decoding
}

func (b *budgets) newAccount(principal string, isAdmin func() bool) *account {
	return &account{memory: b, body: b.bodies.Claim(principal, isAdmin),
		response: b.responses.Claim(principal, isAdmin), reader: b.readers.Claim(principal, isAdmin)}
}

type accountKey struct{}

func accountOf(ctx context.Context) *account { return ctx.Value(accountKey{}).(*account) }

// charge reserves memory for a body, and waits up to wait for room.
func (a *account) charge(ctx context.Context, cost int, wait time.Duration) error {
	if !a.body.Await(ctx, cost, wait) {
		return errNoMemory
	}
	return nil
}

func (a *account) release() {
	a.body.Release()
	a.reader.Release()
}

// enterReader counts a search or a tail toward a limit, and reserves memory for its buffers.
func (a *API) enterReader(ctx context.Context, c *caller, l *limit) error {
	if err := l.enterAs(ctx, c); err != nil {
		return err
	}
	if !accountOf(ctx).reader.Reserve(readerBytes) {
		l.leave(c.principal)
		return errNoMemory
	}
	return nil
}

// reserveResponse reserves memory for a response before it is built. A list can have all partitions or groups. The
// response to a change can list every partition of a topic, and can't be rejected once the change has
// taken effect.
func (a *API) reserveResponse(ctx context.Context, op *huma.Operation) error {
	cost, listing := changeBytes, a.options.Pool.ListingBytes()
	switch op.OperationID {
	case "leaseJobs", "produce": // see affordable; a produce response is covered by the charge for its body
		return nil
	case "listTopics", "listGroups", "listQueues", "listReaders", "listReplicas", "listDeadLetterTopics",
		"listDeadJobs", "listFailedJobs", "listTransactions", "getCluster", "getRemote":
		cost = min(2*listing, a.memory.responses.EstimateMax()) // as the client decodes it, and as it is returned
	default:
		if op.Method == http.MethodGet {
			cost = min(listing, changeBytes)
		}
	}
	if !accountOf(ctx).response.Await(ctx, cost, memoryWait) {
		return errNoMemory
	}
	return nil
}

// chargeResponse replaces the account's charges with the cost of its response. Only a GET request
// fails for lack of memory, because other requests can't be safely repeated.
func (a *account) chargeResponse(ctx context.Context, op *huma.Operation, cost int) error {
	a.response.Release()
	if a.release(); op.Method == http.MethodGet {
		return a.charge(ctx, cost, 0)
	}
	a.body.Charge(cost)
	return nil
}

// bodyCost estimates the memory for reading and decoding a body. The length is -1 if it is unknown.
func bodyCost(length int64) int {
	if length < 0 || length > bodyBytesMax {
		length = bodyBytesMax
	}
	return bodyCopies * int(length)
}

// measureSmallBody sets the length of a small chunked body. Many HTTP
// libraries send every body in chunks, and each would otherwise be charged as the largest possible.
func measureSmallBody(r *http.Request, deadlines *http.ResponseController) error {
	lengthMax := memory.SmallMax(memory.APIBodies) / bodyCopies
	if r.ContentLength >= 0 {
		return nil
	}
	_ = deadlines.SetReadDeadline(time.Now().Add(bodyTime))
	start, err := io.ReadAll(io.LimitReader(r.Body, int64(lengthMax)+1))
	if err != nil {
		return bodyProblem(err)
	}
	_ = deadlines.SetReadDeadline(time.Time{})
	if len(start) <= lengthMax {
		r.ContentLength = int64(len(start))
	}
	r.Body = io.NopCloser(io.MultiReader(bytes.NewReader(start), r.Body))
	return nil
}

func bodyProblem(err error) error {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return problemf(http.StatusRequestTimeout, "the body did not arrive within %v", bodyTime)
	}
	return problemf(http.StatusBadRequest, "cannot read the body: %v", err)
}

// receiveBody reads a request's body ahead of its handler. For a dense body, it then waits for the
// memory and the turn to decode. The account keeps the turn until decoded is called.
func (a *account) receiveBody(r *http.Request) error {
	if r.ContentLength >= 0 && r.ContentLength <= 2*sparseObjectsMax {
		return nil
	}
	body := bytes.NewBuffer(make([]byte, 0, min(max(r.ContentLength, 0), bodyBytesMax)+bytes.MinRead))
	if _, err := body.ReadFrom(io.LimitReader(r.Body, bodyBytesMax+1)); err != nil {
		return bodyProblem(err)
	}
	a.body.Keep(bodyCost(int64(body.Len()))) // a chunked body was charged as the largest possible
	r.Body = io.NopCloser(body)
	if cost := denseCost(body.Bytes()); cost > 0 {
		if cost > a.body.Bytes() {
			a.body.Keep(body.Len()) // so that waiting requests don't block each other
			if err := a.charge(r.Context(), cost-a.body.Bytes(), memoryWait); err != nil {
				return err
			}
		}
		a.memory.decoding.Lock()
		a.decoding = true
	}
	return nil
}

// decoded ends the request's turn to decode, if it has the turn.
func (a *account) decoded() {
	if a.decoding {
		a.decoding = false
		a.memory.decoding.Unlock()
	}
}

// turnContext ends the turn to decode before a validation error is sent, which a client may not read.
type turnContext struct {
	humaContext
	account *account
}

type humaContext = huma.Context

func (w turnContext) SetStatus(status int) {
	w.account.decoded()
	w.humaContext.SetStatus(status)
}

// textCost estimates the memory for text in a response: the text itself, and its JSON in a buffer
// that doubles. A byte that needs escaping takes six bytes in JSON.
func textCost[T string | []byte](text T) int {
	cost := 3 * len(text)
	for i := range len(text) {
		if c := text[i]; c < ' ' || c == '"' || c == '\\' {
			cost += 10
		}
	}
	return cost
}

// fieldCost covers the name and the value of a field or a list element, except for text.
const fieldCost = 48

// responseCost estimates the memory for encoding a response.
func responseCost(v reflect.Value) int {
	cost := fieldCost
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		return responseCost(v.Elem())
	case reflect.String:
		cost += textCost(v.String())
	case reflect.Struct:
		for i := range v.NumField() {
			if field := v.Field(i); field.CanInterface() && !field.IsZero() {
				cost += responseCost(field)
			}
		}
	case reflect.Map:
		for entry := v.MapRange(); entry.Next(); {
			cost += responseCost(entry.Key()) + responseCost(entry.Value())
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			return cost + 4*v.Len() // Base64
		}
		for i := range v.Len() {
			cost += responseCost(v.Index(i))
		}
	}
	return cost
}

// chargeArrivals charges for a tail's event. If memory is short, the event keeps only the messages
// that fit, and is marked as sampled.
func (a *account) chargeArrivals(arrived *operate.Arrivals) {
	for i := range arrived.Items {
		if !a.body.Reserve(responseCost(reflect.ValueOf(&arrived.Items[i]))) {
			clear(arrived.Items[i:])
			arrived.Items, arrived.Sampled = arrived.Items[:i], true
			return
		}
	}
}

// affordable returns the leased jobs whose response has memory, and releases the others.
func affordable(ctx context.Context, jobs []*pulsemq.QueueMessage) []*pulsemq.QueueMessage {
	account := accountOf(ctx)
	account.release() // the body has been decoded
	for i, job := range jobs {
		cost := textCost(job.Key) + textCost(job.Value)
		for _, h := range job.Headers {
			cost += 3*fieldCost + textCost(h.Key) + textCost(h.Value)
		}
		if !account.body.Reserve(cost) {
			for _, other := range jobs[i:] {
				other.Release()
			}
			return jobs[:i]
		}
	}
	return jobs
}
