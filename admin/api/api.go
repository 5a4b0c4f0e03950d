// Package api implements the HTTP API under /api/v1.
//
// The API is an ordinary client of the broker, which connects with its caller's credentials. It
// has no access to shards and no permissions of its own, finds a cluster's leaders itself, and runs
// in pulsectl console as well as in the broker. Its Go types are the source of
// docs/api/openapi.yaml and of the console's types.
package api

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/pulsemq/pulsemq/admin/sso"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
)

// Prefix is the path prefix of all routes.
const Prefix = "/api/v1"

const (
	requestTime  = 45 * time.Second // above the longest wait for jobs
	bodyTime     = 10 * time.Second // for receiving a body
	bodyBytesMax = 4 << 20

	// requestsMax limits concurrent requests. readsMax limits those that scan messages, which use
	// the broker's memory and CPU.
	requestsMax = 1024
	readsMax    = 8
	// signInsMax limits the requests that wait for their credentials to be verified.
	signInsMax = requestsMax / 2
	// strangersMax limits the requests to routes that read a body without authentication.
	strangersMax = requestsMax / 4
)

// Options configures an API.
type Options struct {
	// Connect opens a client with a caller's login, which is zero for a caller without one.
	Connect func(context.Context, Login) (*pulsemq.Client, error)
	// Certificate returns the login for a request without other credentials, or the zero Login. It
	// may be nil.
	Certificate func(*http.Request) (Login, error)
	// Policy returns the current ACLs, which decide whether addresses can share a client. It may be nil.
	Policy func() *access.Policy
	// SSO is the identity provider for single sign-on. It may be nil.
	SSO *sso.Provider
	// Anonymous bounds what callers without a login may do; the broker may allow them less.
	Anonymous core.AnonymousAccess
	// TraceURL is the console's link template for traces, with {trace} for the ID. Empty disables
	// the links.
	TraceURL string
	// Pool pays for the API's memory. If it is nil, that is unlimited.
	Pool *memory.Pool
}

// API is the handler.
type API struct {
	options Options

	// Routes and their schemas take megabytes, so they are built on the first request.
	made    sync.Once
	handler http.Handler
	routes  huma.API

	ctx     context.Context // canceled by Close
	cancel  context.CancelFunc
	running sync.WaitGroup

	callers      callers
	sessions     sessions
	replays      replays
	requests     limit // counted on arrival, before the caller is known
	admitted     limit // the same requests, by principal
	strangers    limit // see admitStranger
	reads, tails limit
	memory       *budgets
}

// New creates an API. The caller must close it.
func New(o Options) *API {
	a := &API{options: o, requests: limit{max: 2 * requestsMax}, admitted: limit{max: requestsMax},
		reads: limit{max: readsMax}, tails: limit{max: readsMax}, strangers: limit{max: strangersMax},
		memory: newBudgets(o.Pool)}
	a.ctx, a.cancel = context.WithCancel(context.Background())
	a.callers.connect, a.callers.policy, a.callers.signIns.max = o.Connect, o.Policy, signInsMax
	a.callers.memory, a.callers.leaseMemory = o.Pool.Budget(memory.APICallers), o.Pool.Shared(memory.APILeases)
	return a
}

func (a *API) makeRoutes() {
	config := huma.DefaultConfig("PulseMQ admin API", "1")
	config.Info.Description = "Manage PulseMQ, send and search messages, and process jobs. " +
		"Requests that delete or move data are dry runs unless you set execute to true."
	// Huma's documentation page is off, because it loads scripts from the internet.
	config.DocsPath, config.SchemasPath, config.CreateHooks = "", "", nil
	config.OpenAPIPath = Prefix + "/openapi"
	config.RejectUnknownQueryParameters = true
	config.Formats = map[string]huma.Format{"application/json": boundedJSON, "json": boundedJSON}
	config.Components.SecuritySchemes = map[string]*huma.SecurityScheme{
		"user": {Type: "http", Scheme: "basic"}, "token": {Type: "http", Scheme: "bearer"}}
	config.Security = []map[string][]string{{}, {"user": {}}, {"token": {}}}
	mux := http.NewServeMux()
	a.routes, a.handler = humago.New(mux, config), http.NewCrossOriginProtection().Handler(mux)
	a.brokerRoutes()
	a.clusterRoutes()
	a.topicRoutes()
	a.messageRoutes()
	a.scheduleRoutes()
	a.groupRoutes()
	a.queueRoutes()
	a.queueSettingRoutes()
	a.jobRoutes()
	a.deadLetterRoutes()
	a.transactionRoutes()
	a.remoteRoutes()
	a.sessionRoutes()
	a.ssoRoutes()
	a.accessRoutes()
	a.quotaRoutes()
}

// OpenAPI describes the routes.
func (a *API) OpenAPI() *huma.OpenAPI {
	a.made.Do(a.makeRoutes)
	return a.routes.OpenAPI()
}

// exchange is the HTTP side of a request, for handlers that need more of it than their input.
type exchange struct {
	w http.ResponseWriter
	r *http.Request
}

func exchangeOf(ctx context.Context) exchange { return ctx.Value(exchange{}).(exchange) }

func (a *API) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	if err := a.requests.enter(""); err != nil {
		WriteProblem(w, err)
		return
	}
	defer a.requests.leave("")
	ctx, cancel := context.WithCancel(context.WithValue(r.Context(), exchange{}, exchange{w, r}))
	defer cancel()
	defer context.AfterFunc(a.ctx, cancel)()
	a.made.Do(a.makeRoutes)
	a.handler.ServeHTTP(w, r.WithContext(ctx))
}

// Close stops streams and replays, releases leased jobs, and closes every client.
func (a *API) Close() {
	a.replays.mu.Lock() // no replay starts after this point
	a.cancel()
	a.replays.mu.Unlock()
	a.running.Wait()
	a.callers.close()
}

// The level of admin.anonymous that a route requires of an unauthenticated caller.
const (
	view = core.AnonymousView
	all  = core.AnonymousAll
)

// operation describes a route such as "GET /topics".
func operation(pattern, id, summary string) huma.Operation {
	method, path, _ := strings.Cut(pattern, " ")
	return huma.Operation{Method: method, Path: Prefix + path, OperationID: id, Summary: summary,
		Tags: []string{strings.Split(path, "/")[1]}, MaxBodyBytes: bodyBytesMax}
}

// creation describes an operation that responds with 201.
func creation(pattern, id, summary string) huma.Operation {
	op := operation(pattern, id, summary)
	op.DefaultStatus = http.StatusCreated
	return op
}

// register adds a route whose handler acts through its caller's client.
func register[In, Out any](a *API, needs core.AnonymousAccess, op huma.Operation,
	handle func(context.Context, *caller, *In) (*Out, error)) {
	op.Middlewares = append(op.Middlewares, a.admitRequest(needs))
	huma.Register(a.routes, op, func(ctx context.Context, in *In) (*Out, error) {
		accountOf(ctx).decoded()
		e := exchangeOf(ctx)
		// The body has been read; a deadline that passed now would cancel the request.
		_ = http.NewResponseController(e.w).SetReadDeadline(time.Time{})
		ctx, cancel := context.WithTimeout(ctx, requestTime)
		defer cancel()
		c, err := a.admit(ctx, e.r, needs)
		if err != nil {
			return nil, problemOf(err)
		}
		defer c.release()
		out, err := handle(ctx, c, in)
		if err != nil {
			return nil, a.problemOf(err)
		}
		return out, nil
	})
}

// limitTime starts requestTime when a request arrives, so that it includes the wait for a connection to a busy
// broker. A request with a body has its time start later, because its client may send the body slowly.
func limitTime(ctx huma.Context, next func(huma.Context)) {
	limited, cancel := context.WithTimeout(ctx.Context(), requestTime)
	defer cancel()
	next(huma.WithContext(ctx, limited))
}

// admitRequest counts a request toward its caller's limits, from before its body is read until its
// response has been written. A slow client therefore uses only its own share.
func (a *API) admitRequest(needs core.AnonymousAccess) func(huma.Context, func(huma.Context)) {
	return func(ctx huma.Context, next func(huma.Context)) {
		e := exchangeOf(ctx.Context())
		deadlines := http.NewResponseController(e.w)
		_ = deadlines.SetReadDeadline(time.Time{}) // the waits below are not the client's fault
		reject := func(err error) {
			_ = deadlines.SetReadDeadline(time.Now().Add(bodyTime))
			WriteProblem(e.w, err)
		}
		c, err := a.admit(ctx.Context(), e.r, needs)
		if err != nil {
			reject(err)
			return
		}
		defer c.release()
		if err := a.admitted.enterAs(ctx.Context(), c); err != nil {
			reject(err)
			return
		}
		defer a.admitted.leave(c.principal)
		account := a.memory.newAccount(c.principal, sync.OnceValue(func() bool { return c.administers(ctx.Context()) }))
		defer account.release()
		r, _ := humago.Unwrap(ctx)
		if err := measureSmallBody(r, deadlines); err != nil {
			WriteProblem(e.w, err)
			return
		}
		if err := account.charge(ctx.Context(), bodyCost(r.ContentLength), memoryWait); err != nil {
			reject(err)
			return
		}
		_ = deadlines.SetReadDeadline(time.Now().Add(bodyTime))
		defer account.decoded()
		if err := account.receiveBody(r); err != nil {
			WriteProblem(e.w, err)
			return
		}
		next(turnContext{huma.WithValue(ctx, accountKey{}, account), account})
	}
}

// signInOperation describes a route that needs no authentication and has a small body.
func (a *API) signInOperation(pattern, id, summary string) huma.Operation {
	op := operation(pattern, id, summary)
	op.MaxBodyBytes, op.Middlewares = loginBytesMax, huma.Middlewares{a.admitStranger}
	return op
}

// admitStranger counts an unauthenticated request toward the share of its address, so that slow
// bodies cannot use up the requests that authenticated callers need.
func (a *API) admitStranger(ctx huma.Context, next func(huma.Context)) {
	host, _, _ := net.SplitHostPort(ctx.RemoteAddr())
	if err := a.strangers.enter(host); err != nil {
		w := exchangeOf(ctx.Context()).w
		w.Header().Set("Connection", "close") // or the server would wait for the body
		WriteProblem(w, err)
		return
	}
	defer a.strangers.leave(host)
	next(ctx)
}

// response is a response with a JSON body.
type response[T any] struct {
	Status int
	Body   T
}

// route is register for the usual handler, which has one status when it succeeds.
func route[In, Out any](a *API, needs core.AnonymousAccess, op huma.Operation,
	handle func(context.Context, *caller, *In) (Out, error)) {
	if op.Method == http.MethodGet {
		op.Middlewares = append(op.Middlewares, limitTime)
	}
	register(a, needs, op, func(ctx context.Context, c *caller, in *In) (*response[Out], error) {
		if err := a.reserveResponse(ctx, &op); err != nil {
			return nil, err
		}
		defer accountOf(ctx).response.Release()
		body, err := handle(ctx, c, in)
		if err == nil {
			err = accountOf(ctx).chargeResponse(ctx, &op, responseCost(reflect.ValueOf(body)))
		}
		return &response[Out]{cmp.Or(op.DefaultStatus, http.StatusOK), body}, err
	})
}

// alsoReturns documents another status with a body of type T.
func alsoReturns[T any](a *API, op huma.Operation, status int, mediaType string) huma.Operation {
	describe := func(text, mediaType string, t reflect.Type) *huma.Response {
		return &huma.Response{Description: text, Content: map[string]*huma.MediaType{
			mediaType: {Schema: a.routes.OpenAPI().Components.Schemas.Schema(t, true, "")}}}
	}
	op.Responses = map[string]*huma.Response{
		strconv.Itoa(status): describe(http.StatusText(status), mediaType, reflect.TypeFor[T]()),
		"default":            describe("Error", problemType, reflect.TypeFor[Problem]()),
	}
	return op
}
