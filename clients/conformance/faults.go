package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/clients/conformance/goadapter"
	"github.com/pulsemq/pulsemq/clients/conformance/line"
	"github.com/pulsemq/pulsemq/clients/conformance/proxy"
)

// faultsSideBySide is how many fault cases run at a time. They spend nearly all of their time in backoffs.
const faultsSideBySide = 64

// topicChangesMax keeps the cases' setup well below the broker's limit of 64 metadata changes in flight.
const topicChangesMax = 16

// All requesters share these topics, and one responder.
const requestTopic, replyTopic = "requests", "replies"

// faultKit is what the fault cases share.
type faultKit struct {
	token     string
	reference *object // a Go client without a proxy
	uncovered []string
	changes   chan struct{} // a slot for each topic that is being created or deleted
}

// testFaults runs the cases that the flags -faults and -run select.
func testFaults(sdk string, command []string, size, only string, verbose bool) error {
	if size != "sample" && size != "all" {
		return fmt.Errorf("-faults must be sample or all, not %q", size)
	}
	pattern, err := regexp.Compile(only)
	if err != nil {
		return err
	}
	cases := slices.DeleteFunc(faultCases(size == "sample"), func(c faultCase) bool { return !pattern.MatchString(c.name()) })
	if len(cases) == 0 {
		return fmt.Errorf("no fault case matches %q", only)
	}
	return withAdapter(sdk, command, func(k *kit, tested adapter) error {
		return k.runFaults(tested, cases, os.Stdout, verbose)
	})
}

// newFaultKit connects the reference client, and starts the responder.
func newFaultKit(address, token string) (*faultKit, error) {
	reference := &object{name: "reference", adapter: new(goadapter.Adapter)}
	responder := &object{name: "responder", adapter: reference.adapter}
	for _, step := range []struct {
		object       *object
		verb, fields string
	}{
		{reference, "connect", "timeout=50000 brokers=mq://" + address + " token=" + token},
		{reference, "create_topic", "partitions=1 topic=" + requestTopic},
		{reference, "create_topic", "partitions=16 topic=" + replyTopic},
		{responder, "queue", "client=reference group=responders topic=" + requestTopic},
		{responder, "handle", "reply_to=" + replyTopic},
	} {
		got, err := step.object.call(step.verb, line.Parse(step.fields))
		if err = errors.Join(err, check(got, nil)); err != nil {
			return nil, fmt.Errorf("%s: %w", step.verb, err)
		}
	}
	return &faultKit{token: token, reference: reference, uncovered: uncoveredCommands(),
		changes: make(chan struct{}, topicChangesMax)}, nil
}

// runFaults runs fault cases side by side, and reports on them.
func (k *kit) runFaults(tested adapter, cases []faultCase, out io.Writer, verbose bool) error {
	b, variables, err := k.startWithTokens("memory.limit=2GiB")
	if err != nil {
		return err
	}
	shared, err := newFaultKit(b.address(), variables["token"])
	if err != nil {
		return err
	}
	defer shared.reference.call("close", line.Fields{"timeout": "100"})
	var (
		running sync.WaitGroup
		mu      sync.Mutex
		counts  = map[string]int{}
		slots   = make(chan struct{}, faultsSideBySide)
	)
	for i, c := range cases {
		slots <- struct{}{}
		p, err := proxy.Start(b.address)
		if err != nil {
			return err
		}
		k.atClose(p.Close)
		id := fmt.Sprint("fault", i)
		r := &faultRun{faultCase: c, faultKit: shared, id: id, proxy: p, began: time.Now(),
			client:  &object{name: "a_" + id, adapter: tested},
			subject: &object{name: "k_" + id, adapter: tested},
			feeder:  &object{name: "p_" + id, adapter: shared.reference.adapter},
			done:    make(chan struct{}), seen: progress{received: map[string]bool{}}}
		running.Go(func() {
			defer func() { <-slots }()
			outcome, err := r.run()
			if err != nil {
				outcome = failed
				r.note("%v", err)
			}
			mu.Lock()
			defer mu.Unlock()
			counts[outcome]++
			if verbose || err != nil {
				r.mu.Lock()
				defer r.mu.Unlock()
				fmt.Fprintf(out, "--- %s %s\n%s", outcome, c.name(), strings.Join(r.log, ""))
			}
		})
	}
	running.Wait()
	fmt.Fprintf(out, "%d resumed, %d ended, %d failed, %d with a request that this SDK did not send\n",
		counts[resumed], counts[ended], counts[failed], counts[notSent])
	if counts[failed] > 0 {
		return errors.New("some fault cases failed")
	}
	return nil
}
