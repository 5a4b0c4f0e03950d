package main

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/clients/conformance/goadapter"
	"github.com/pulsemq/pulsemq/clients/conformance/line"
	"github.com/pulsemq/pulsemq/clients/conformance/proxy"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

// stepTimeout only ends what hangs: no step is meant to come near it.
const stepTimeout = time.Minute

var errUnsupported = errors.New("the SDK does not support this")

// run is one scenario at work.
type run struct {
	kit        *kit
	broker     *broker
	cluster    *process.Cluster
	variables  line.Fields // of a secure broker or a cluster
	tested     adapter
	witness    goadapter.Adapter
	id         string // keeps its names from those of other scenarios
	objects    map[string]*object
	client     string // the one that was connected last
	transcript strings.Builder
}

// object is a client, or something that was made from one.
type object struct {
	name      string
	adapter   adapter
	proxy     *proxy.Proxy // of a client
	connected bool
	pending   chan line.Fields // the response to a request that was begun
}

func newRun(k *kit, tested adapter, number int) *run {
	return &run{kit: k, broker: k.shared, tested: tested, id: strconv.Itoa(number),
		objects: map[string]*object{}}
}

func (r *run) note(format string, arguments ...any) {
	fmt.Fprintf(&r.transcript, "    %.400s\n", fmt.Sprintf(format, arguments...))
}

func (r *run) run(s scenario) (err error) {
	for _, text := range s.steps {
		r.note("%s", text)
		if err = r.step(parseStep(os.Expand(text, r.variable))); err != nil {
			break
		}
	}
	for _, o := range r.objects {
		if o.proxy != nil {
			err = errors.Join(err, o.proxy.Heal())
		}
		if o.connected {
			_, hangs := o.call("close", line.Fields{"timeout": "100"})
			err = errors.Join(err, hangs)
		}
	}
	return err
}

// variable is the value of $NAME: the address or port of a client's proxy, or a name of this run's own.
func (r *run) variable(name string) string {
	if name == "in_an_hour" {
		return fmt.Sprint(time.Now().Add(time.Hour).UnixMilli())
	}
	client, portOnly := strings.CutSuffix(name, "_port")
	if o := r.objects[client]; o != nil && o.proxy != nil {
		if _, port, _ := net.SplitHostPort(o.proxy.Address()); portOnly {
			return port
		}
		return o.proxy.Address()
	}
	return cmp.Or(r.variables[name], name+r.id)
}

func (r *run) step(s step) error {
	if s.until {
		if err := s.checkRepeatable(); err != nil {
			return err
		}
	}
	deadline := time.Now().Add(stepTimeout)
	for {
		f := line.Fields{"topic": r.variable("topic"), "group": r.variable("group")}
		maps.Copy(f, s.fields)
		began := time.Now()
		got, err := r.do(s.object, s.verb, f)
		if err != nil {
			return err
		}
		timed := line.Fields{"took": fmt.Sprint(time.Since(began).Milliseconds())}
		maps.Copy(timed, got)
		if err = check(timed, s.want); err == nil || !s.mayRepeat(timed) || time.Now().After(deadline) {
			if len(got) > 0 {
				r.note("    %v", timed)
			}
			return err
		}
		if s.verb != "read" || got.Has("error") { // a read waits for its record anyway
			time.Sleep(50 * time.Millisecond)
		}
	}
}

// object finds or makes one. Names that begin with ref are the Go client's, whatever is tested.
func (r *run) object(name string) *object {
	if r.objects[name] == nil {
		r.objects[name] = &object{name: name + "_" + r.id, adapter: r.tested}
		if strings.HasPrefix(name, "ref") {
			r.objects[name].adapter = &r.witness
		}
	}
	return r.objects[name]
}

func (o *object) begin(verb string, f line.Fields) chan line.Fields {
	response := make(chan line.Fields, 1)
	go func() { response <- o.adapter.Call(o.name, verb, f) }()
	return response
}

func (o *object) call(verb string, f line.Fields) (line.Fields, error) {
	return await(o.begin(verb, f))
}

// finish waits for the request that was begun.
func (o *object) finish() (line.Fields, error) {
	defer func() { o.pending = nil }()
	return await(o.pending)
}

func await(response chan line.Fields) (line.Fields, error) {
	select {
	case got := <-response:
		switch got["error"] {
		case "UNSUPPORTED":
			return nil, errUnsupported
		case adapterEnded:
			return nil, errors.New("the adapter exited")
		}
		return got, nil
	case <-time.After(stepTimeout):
		return nil, fmt.Errorf("no response within %v", stepTimeout)
	}
}
