package main

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"strconv"
	"time"

	"github.com/pulsemq/pulsemq/clients/conformance/line"
	"github.com/pulsemq/pulsemq/clients/conformance/proxy"
)

// do carries out a step. A verb that the runner does not know is the adapter's.
func (r *run) do(name, verb string, f line.Fields) (line.Fields, error) {
	switch name {
	case "broker":
		return nil, r.doBroker(verb, f)
	case "time":
		time.Sleep(f.Duration("for"))
		return nil, nil
	case "ref":
		return r.doWitness(verb, f)
	}
	o := r.object(name)
	switch verb {
	case "connect":
		r.client = name
		return r.connect(o, f)
	case "producer", "consumer", "group", "queue":
		f["client"] = r.object(cmp.Or(f["client"], r.client)).name
	case "transaction":
		f["client"] = r.object(cmp.Or(f["client"], r.client)).name
		f["transaction_timeout"] = cmp.Or(f["transaction_timeout"], "600000") // for slow machines
	case "ack", "handle":
		for _, field := range []string{"from", "via"} {
			if f.Has(field) {
				f[field] = r.object(f[field]).name
			}
		}
	case "begin_commit":
		o.pending = o.begin("commit", f)
		return nil, nil
	case "begin_close":
		o.pending = o.begin("close", f)
		return nil, nil
	case "outcome":
		return o.finish()
	case "fault", "cut", "down", "silent", "http", "heal", "release", "move", "ping", "seen", "idle":
		return r.doProxy(o, verb, f)
	case "submit":
		f = submission(f)
	case "begin_submit":
		o.pending = o.begin("submit", submission(f))
		return nil, nil
	case "send":
		return o.send(f, f["values"])
	case "send_singly":
		return o.send(f, expand(f.List("values"))...)
	case "results":
		c := columns{}
		err := o.results(f, c)
		return c.fields(), err
	case "ask":
		o.pending = o.begin("next", f)
		return nil, nil
	case "waits":
		return nil, o.waits(cmp.Or(f.Duration("for"), 300*time.Millisecond))
	case "read":
		return o.read(f)
	}
	return o.call(verb, f)
}

func (r *run) doBroker(verb string, f line.Fields) (err error) {
	switch {
	case verb == "own":
		r.broker, err = r.kit.startBroker()
	case verb == "secure":
		r.variables, err = r.kit.secure()
	case verb == "tokens":
		r.broker, r.variables, err = r.kit.startWithTokens()
	case verb == "cluster":
		err = r.startCluster()
	case verb == "kill" && r.cluster != nil:
		err = r.cluster.Nodes[f.Int("node")-1].Kill()
	case verb == "halt" && r.cluster != nil:
		err = r.cluster.Nodes[f.Int("node")-1].Halt()
	case verb == "restart" && r.broker != r.kit.shared:
		err = cmp.Or(r.broker.kill(), r.broker.start())
	case verb == "save" && r.broker != r.kit.shared:
		err = r.broker.save()
	case verb == "restore" && r.broker != r.kit.shared:
		err = r.broker.restore()
	default:
		err = fmt.Errorf("this broker does not support the step %q", verb)
	}
	return err
}

// doWitness is a step of the Go client that prepares and checks.
func (r *run) doWitness(verb string, f line.Fields) (line.Fields, error) {
	ref := r.object("ref")
	if !ref.connected {
		if got, err := r.connect(ref, line.Fields{}); !ref.connected {
			return got, err
		}
	}
	maker := map[string]string{"send": "producer", "log": "consumer"}[verb]
	if maker == "" {
		return ref.call(verb, f)
	}
	f["client"] = ref.name
	o := r.object("ref" + maker)
	if got, err := o.call(maker, f); err != nil || got.Has("error") {
		return got, err
	}
	defer o.call("close", nil)
	if verb == "send" {
		return o.send(f, f["values"])
	}
	ends, err := ref.call("offsets", f)
	if err != nil || ends.Has("error") {
		return ends, err
	}
	count := 0
	for _, end := range ends.List("offsets") {
		n, _ := strconv.Atoi(end)
		count += n
	}
	return o.read(line.Fields{"count": strconv.Itoa(count)})
}

func (r *run) startProxy(o *object) (err error) {
	if o.proxy == nil {
		if o.proxy, err = proxy.Start(r.broker.address); err == nil {
			r.kit.atClose(o.proxy.Close)
		}
	}
	return err
}

func (r *run) connect(o *object, f line.Fields) (line.Fields, error) {
	if err := r.startProxy(o); err != nil {
		return nil, err
	}
	brokers := cmp.Or(r.variables["brokers"], "mq://"+o.proxy.Address())
	request := line.Fields{"brokers": brokers, "timeout": "50000"}
	maps.Copy(request, f)
	got, err := o.call("connect", request)
	o.connected = err == nil && !got.Has("error")
	return got, err
}

func (r *run) doProxy(o *object, verb string, f line.Fields) (line.Fields, error) {
	if err := r.startProxy(o); err != nil {
		return nil, err
	}
	switch verb {
	case "fault":
		return nil, o.proxy.Fault(f)
	case "heal":
		// A response fault is triggered only when the broker responds, which can take a while.
		deadline := time.Now().Add(stepTimeout)
		for o.proxy.FaultsPending() && time.Now().Before(deadline) {
			time.Sleep(10 * time.Millisecond)
		}
		return nil, o.proxy.Heal()
	case "seen":
		return o.proxy.Seen(f["command"])
	case "idle":
		began, before := time.Now(), o.proxy.Requests()
		time.Sleep(f.Duration("for"))
		rate := float64(o.proxy.Requests()-before) / time.Since(began).Seconds()
		return line.Fields{"rate": strconv.Itoa(int(math.Ceil(rate)))}, nil
	case "release":
		o.proxy.Release()
	case "cut":
		o.proxy.Cut()
	case "ping":
		o.proxy.Ping()
	case "move":
		o.proxy.Move(proxy.Move{Node: uint32(f.Int("leader")), Told: proxy.Told(f["told"]),
			AllRequests: f["requests"] == "all", Outdated: uint32(f.Int("outdated"))})
	default:
		o.proxy.Enter(verb)
	}
	return nil, nil
}

// send submits lists of values, and waits for the results of each before the next.
func (o *object) send(f line.Fields, lists ...string) (line.Fields, error) {
	c := columns{}
	for _, values := range lists {
		f["values"] = values
		o.pending = o.begin("submit", submission(f))
		if err := o.results(f, c); err != nil {
			return nil, err
		}
	}
	return c.fields(), nil
}

// results adds those of all that was submitted.
func (o *object) results(f line.Fields, c columns) error {
	if o.pending != nil {
		if got, err := o.finish(); err != nil || got.Has("error") {
			return cmp.Or(err, fmt.Errorf("the whole submit failed: %v", got))
		}
	}
	got, err := o.call("results", line.Fields{"topic": f["topic"]})
	c.addResults(got.List("results"))
	return cmp.Or(err, check(got, nil))
}

// waits fails when the request that was begun is answered within a time.
func (o *object) waits(d time.Duration) error {
	if o.pending == nil {
		return fmt.Errorf("%s has no pending request", o.name)
	}
	select {
	case got := <-o.pending:
		return fmt.Errorf("expected the request to be pending, got %v", got)
	case <-time.After(d):
		return nil
	}
}

// read takes count records, or one, and stops at an error. The first may have been asked for.
func (o *object) read(f line.Fields) (line.Fields, error) {
	c, count := columns{"values": nil}, 1
	if f.Has("count") {
		count = f.Int("count")
	}
	for range count {
		if o.pending == nil {
			o.pending = o.begin("next", f)
		}
		got, err := o.finish()
		if err != nil {
			return nil, fmt.Errorf("after %d records: %w", len(c["values"]), err)
		}
		if got.Has("error") {
			maps.Copy(got, c.fields())
			return got, nil
		}
		c.addRecord(got)
	}
	return c.fields(), nil
}
