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
	"github.com/pulsemq/pulsemq/core"
)

const (
	// memoryWait is how long a request waits for memory before its body is read.
	memoryWait = 5 * time.Second
	// freeBytesMax is the cost up to which a body or a response is not counted, so that the console
	// and small requests work when the budget is exhausted.
	freeBytesMax = 128 << 10
	// bodyCopies is how many times its length a body needs while it is read and decoded.
	bodyCopies = 6
	// memoryRetry is how often a waiting request checks whether the broker's pool has room.
	memoryRetry = 50 * time.Millisecond

	// readerBytes covers the buffers of a search or a tail.
	readerBytes = 2 << 20
	// A request that changes something reserves changeBytes for its response, unless it is one of
	// the first freeChangesMax.
	changeBytes    = 512 << 10
	freeChangesMax = 16
	freeListsMax   = 2

	// replayBytes covers a replay's reader, its round of messages and its transaction.
	replayBytes = 3 * readerBytes
	// callerBytes covers an idle client. The first freeCallersMax are not counted.
	callerBytes    = 128 << 10
	freeCallersMax = 16
)

var errNoMemory = pulsemq.ErrOverloaded.Errorf(
	"other requests are using all of the API's memory for large bodies and responses: try again")

// memory is the budget for request bodies and responses. As with a limit, one principal can use only
// its share.
type memory struct {
	max      int
	decoding sync.Mutex // see receiveBody

	mu          sync.Mutex
	total       int
	loan        core.Loan
	byPrincipal map[string]int
	freed       chan struct{} // closed by the next release; nil if nobody waits
}

// account is the memory of one request, which it keeps until its response has been written.
type account struct {
	memory    *memory
	principal string
	bytes     int
	decoding  bool // it holds memory.decoding

	// For administers. A nil caller is not an administrator.
	ctx                  context.Context
	caller               *caller
	asked, administrator bool
}

// administers is caller.administers, but asks the broker at most once.
func (a *account) administers() bool {
	if !a.asked && a.caller != nil {
		a.asked, a.administrator = true, a.caller.administers(a.ctx)
	}
	return a.administrator
}

type accountKey struct{}

func accountOf(ctx context.Context) *account { return ctx.Value(accountKey{}).(*account) }

// take adds to the account and returns nil, or returns a channel that is closed when there may be
// room. A first amount above the share takes the whole share, so that any one request can succeed.
// A principal can use a quarter of the budget even if others have emptied the pool. An
// administrator can use its whole share even if others have filled the budget.
func (a *account) take(bytes int) (retry <-chan struct{}) {
	if retry = a.takeAs(false, bytes); retry != nil && a.administers() {
		return a.takeAs(true, bytes)
	}
	return retry
}

func (a *account) takeAs(administrator bool, bytes int) (retry <-chan struct{}) {
	m := a.memory
	m.mu.Lock()
	defer m.mu.Unlock()
	share := shareOf(m.max)
	if a.bytes == 0 {
		bytes = min(bytes, share)
	}
	used := m.byPrincipal[a.principal]
	if administrator && used+bytes <= share {
		a.add(bytes)
		return nil
	}
	if used > 0 { // leave room for others even if the pool is nearly empty
		share = shareOf(min(m.max, m.loan.Limit()))
	}
	guaranteed := a.principal != "" && used+bytes <= m.max/4
	if m.total+bytes > m.max ||
		!guaranteed && (a.principal != "" && used+bytes > share || !m.loan.Fit(m.total+bytes)) {
		if m.freed == nil {
			m.freed = make(chan struct{})
		}
		return m.freed
	}
	a.add(bytes)
	return nil
}

func (m *memory) usedBy(principal string) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.byPrincipal[principal]
}

// force adds to the account even if there is no room, which makes other requests wait.
func (a *account) force(bytes int) {
	a.memory.mu.Lock()
	defer a.memory.mu.Unlock()
	a.add(bytes)
}

// add requires memory.mu.
func (a *account) add(bytes int) {
	m := a.memory
	a.bytes += bytes
	m.total += bytes
	m.loan.Use(m.total)
	if m.byPrincipal[a.principal] += bytes; m.byPrincipal[a.principal] == 0 {
		delete(m.byPrincipal, a.principal)
	}
}

// charge adds a cost to the account, and waits up to wait for room.
func (a *account) charge(ctx context.Context, cost int, wait time.Duration) error {
	if cost <= freeBytesMax {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for retry := a.take(cost); retry != nil; retry = a.take(cost) {
		select {
		case <-retry:
		case <-time.After(memoryRetry):
		case <-ctx.Done():
			return errNoMemory
		}
	}
	return nil
}

func (a *account) release() { a.keep(0) }

// keep returns to the budget whatever the account has above the given amount.
func (a *account) keep(bytes int) {
	surplus := a.bytes - bytes
	if surplus <= 0 {
		return
	}
	m := a.memory
	m.mu.Lock()
	defer m.mu.Unlock()
	if a.add(-surplus); m.freed != nil {
		close(m.freed)
		m.freed = nil
	}
}

// enterReader counts a search or a tail toward a limit, and charges for its buffers. If memory is
// short, it still lets in administrators, and principals that have none of it.
func (a *API) enterReader(ctx context.Context, c *caller, l *limit) error {
	if err := l.enterAs(ctx, c); err != nil {
		return err
	}
	account := accountOf(ctx)
	if account.take(readerBytes) != nil {
		if a.memory.usedBy(c.principal) > 0 && !account.administers() {
			l.leave(c.principal)
			return errNoMemory
		}
		account.force(readerBytes)
	}
	return nil
}

// reserveResponse charges for a response before it is built. A list can have all partitions or groups. The
// response to a change can list every partition of a topic, and can't be rejected once the change has
// taken effect. A few requests of each kind are free, so that they work when the budget is
// exhausted. The caller must call leave when the handler has returned.
func (a *API) reserveResponse(ctx context.Context, c *caller, op *huma.Operation) (leave func(), err error) {
	free, cost := &a.changes, changeBytes
	switch op.OperationID {
	case "leaseJobs", "produce": // see affordable; a produce response is covered by the charge for its body
		return func() {}, nil
	case "listTopics", "listGroups", "listQueues", "listReaders", "listReplicas", "listDeadLetterTopics",
		"listDeadJobs", "listTransactions", "getCluster", "getRemote":
		free, cost = &a.lists, 2*a.options.Pool.ListingBytes() // as the client decodes it, and as it is returned
	default:
		if op.Method == http.MethodGet {
			free, cost = &a.lookups, min(a.options.Pool.ListingBytes(), changeBytes)
		}
	}
	if free.enter(c.principal) == nil {
		return func() { free.leave(c.principal) }, nil
	}
	return func() {}, accountOf(ctx).charge(ctx, cost, memoryWait)
}

// chargeResponse replaces the account's charges with the cost of its response. Only a GET request
// fails for lack of memory, because other requests can't be safely repeated.
func (a *account) chargeResponse(ctx context.Context, op *huma.Operation, cost int) error {
	if op.Method == http.MethodGet {
		a.release()
		return a.charge(ctx, cost, 0)
	}
	if cost > max(a.bytes, freeBytesMax) {
		a.force(cost - a.bytes)
	}
	a.keep(cost)
	return nil
}

// bodyCost estimates the memory for reading and decoding a body. The length is -1 if it is unknown.
func bodyCost(length int64) int {
	if length < 0 || length > bodyBytesMax {
		length = bodyBytesMax
	}
	return bodyCopies * int(length)
}

// measureSmallBody sets the length of a chunked body that is small enough to be free. Many HTTP
// libraries send every body in chunks, and each would otherwise be charged as the largest possible.
func measureSmallBody(r *http.Request, deadlines *http.ResponseController) error {
	const freeLengthMax = freeBytesMax / bodyCopies
	if r.ContentLength >= 0 {
		return nil
	}
	_ = deadlines.SetReadDeadline(time.Now().Add(bodyTime))
	start, err := io.ReadAll(io.LimitReader(r.Body, freeLengthMax+1))
	if err != nil {
		return bodyProblem(err)
	}
	_ = deadlines.SetReadDeadline(time.Time{})
	if len(start) <= freeLengthMax {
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
	a.keep(bodyCost(int64(body.Len()))) // a chunked body was charged as the largest possible
	r.Body = io.NopCloser(body)
	if cost := denseCost(body.Bytes()); cost > 0 {
		if cost > a.bytes {
			a.keep(body.Len()) // so that waiting requests don't block each other
			if err := a.charge(r.Context(), cost-a.bytes, memoryWait); err != nil {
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
	cost := 0
	for i := range arrived.Items {
		if cost += responseCost(reflect.ValueOf(&arrived.Items[i])); cost <= freeBytesMax {
			continue
		}
		if a.take(cost) != nil {
			clear(arrived.Items[i:])
			arrived.Items, arrived.Sampled = arrived.Items[:i], true
			return
		}
		cost = 0
	}
}

// affordable returns the leased jobs whose response has memory, and releases the others.
func affordable(ctx context.Context, jobs []*pulsemq.QueueMessage) []*pulsemq.QueueMessage {
	account, cost := accountOf(ctx), 0
	account.release() // the body has been decoded
	for i, job := range jobs {
		cost += textCost(job.Key) + textCost(job.Value)
		for _, h := range job.Headers {
			cost += 3*fieldCost + textCost(h.Key) + textCost(h.Value)
		}
		if cost <= freeBytesMax {
			continue
		}
		if account.take(cost) != nil {
			for _, other := range jobs[i:] {
				other.Release()
			}
			return jobs[:i]
		}
		cost = 0
	}
	return jobs
}
