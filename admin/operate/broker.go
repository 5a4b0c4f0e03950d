package operate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/admin/report"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

// stragglerWait is how long to wait for the remaining brokers after the first response.
const stragglerWait = 3 * time.Second

// response is one broker's report or error.
type response[T any] struct {
	pulsemq.Broker
	document T
	err      error
}

// askAll requests a report from every broker. It fails only if no broker returns one.
func askAll[T any](ctx context.Context, a *pulsemq.Admin, name string, query any) ([]response[T],
	error) {
	brokers, err := a.Brokers(ctx)
	if err != nil {
		return nil, err
	}
	encoded, err := json.Marshal(query)
	if err != nil {
		return nil, err
	}
	caller := ctx
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	responses := make([]response[T], len(brokers))
	var asking sync.WaitGroup
	for i, b := range brokers {
		asking.Go(func() {
			document, err := a.DescribeBroker(ctx, b.NodeID, name, encoded)
			if !pulsemq.Retriable(err) {
				time.AfterFunc(stragglerWait, cancel)
			}
			if err == nil {
				err = json.Unmarshal(document, &responses[i].document)
			}
			responses[i].Broker, responses[i].err = b, err
		})
	}
	asking.Wait()
	if errors.Is(caller.Err(), context.Canceled) {
		return nil, caller.Err()
	}
	if !slices.ContainsFunc(responses, func(one response[T]) bool { return one.err == nil }) {
		err = pulsemq.ErrUnreachable
		for _, one := range responses {
			if _, rejection := proto.CodeOf(err); !rejection {
				err = one.err
			}
		}
		return nil, err
	}
	for i := range responses {
		if errors.Is(responses[i].err, context.Canceled) {
			responses[i].err = fmt.Errorf("no response within %v after the first node responded", stragglerWait)
		} else if closesConnections(caller, a, responses[i].NodeID, responses[i].err) {
			responses[i].err = pulsemq.ErrTooManyConnections.Errorf(closedAtLimit)
		}
	}
	return responses, nil
}

// GetHistory returns the history of one node, or if node is 0, the sum over all brokers that
// respond. Missing has a sentence about each other broker.
func GetHistory(ctx context.Context, a *pulsemq.Admin, node uint32,
	q report.HistoryQuery) (report.History, error) {
	responses, err := askAll[report.History](ctx, a, report.OfHistory, q)
	sum := report.History{Series: make([]report.Series, len(q.Series))}
	for _, one := range responses {
		if one.err != nil && (node == 0 || node == one.NodeID) {
			sum.Missing = append(sum.Missing, one.notIncluded())
		}
	}
	for i, name := range q.Series {
		metric, _, _ := strings.Cut(name, ":")
		long := report.Series{Values: []float32{}}
		for _, one := range responses {
			if i >= len(one.document.Series) || node != 0 && node != one.NodeID {
				continue
			}
			short := one.document.Series[i]
			if len(short.Values) > len(long.Values) {
				short, long = long, short
			}
			newest := long.Values[len(long.Values)-len(short.Values):] // both end now
			for n, value := range short.Values {
				newest[n] = report.Combine(metric, newest[n], value)
			}
		}
		sum.Series[i] = long
	}
	return sum, err
}

func (r response[T]) notIncluded() string {
	return fmt.Sprintf("node %d is not included: %s", r.NodeID, failureText(r.err))
}

// ListEvents returns the events of the brokers that respond, newest first, and a sentence about each other broker.
func ListEvents(ctx context.Context, a *pulsemq.Admin) (events []report.Event, missing []string, err error) {
	responses, err := askAll[[]report.Event](ctx, a, report.OfEvents, nil)
	for _, one := range responses {
		for _, event := range one.document {
			event.Node = one.NodeID
			events = append(events, event)
		}
		if one.err != nil {
			missing = append(missing, one.notIncluded())
		}
	}
	slices.SortStableFunc(events, func(a, b report.Event) int { return b.Time.Compare(a.Time) })
	return events, missing, err
}

// SelectEvents returns at most limit events from a list that has the newest first. With slowOnly, it
// returns only slow requests. Otherwise, it leaves out the older slow requests, so that they take at
// most a tenth of the limit and cannot hide changes and errors.
func SelectEvents(events []report.Event, limit uint, slowOnly bool) (selected []report.Event) {
	slowLeft := limit / 10
	for _, e := range events {
		switch slow := e.Message == report.SlowRequestMessage; {
		case uint(len(selected)) == limit:
			return selected
		case slow == slowOnly:
			selected = append(selected, e)
		case slow && slowLeft > 0:
			selected = append(selected, e)
			slowLeft--
		}
	}
	return selected
}

// ListSettings returns the settings of the brokers that respond, by node.
func ListSettings(ctx context.Context, a *pulsemq.Admin) (map[uint32][]report.Setting, error) {
	responses, err := askAll[[]report.Setting](ctx, a, report.OfSettings, nil)
	settings := map[uint32][]report.Setting{}
	for _, one := range responses {
		if one.err == nil {
			settings[one.NodeID] = one.document
		}
	}
	return settings, err
}

// ListConnections returns the busiest connections of the brokers that respond.
func ListConnections(ctx context.Context, a *pulsemq.Admin,
	q report.ConnectionQuery) (report.Connections, error) {
	responses, err := askAll[report.Connections](ctx, a, report.OfConnections, q)
	list := report.Connections{Items: []report.Connection{}}
	for _, one := range responses {
		list.Items = append(list.Items, one.document.Items...)
		list.Total += one.document.Total
		if one.err != nil {
			list.Missing = append(list.Missing, one.notIncluded())
		}
	}
	list.KeepBusiest(q.Limit)
	return list, err
}

// ErrNoConnection means that the connection is not open.
var ErrNoConnection = errors.New("no such connection")

// CloseConnection finds a connection, and closes it when execute is set.
func CloseConnection(ctx context.Context, a *pulsemq.Admin, id string,
	execute bool) (report.Connection, error) {
	responses, err := askAll[report.Connections](ctx, a, report.OfConnections,
		report.ConnectionQuery{Text: id})
	for _, one := range responses {
		for _, c := range one.document.Items {
			if c.ID != id {
				continue
			}
			if execute {
				_, err = a.CloseConnection(ctx, one.NodeID, id)
			}
			return c, err
		}
	}
	return report.Connection{}, cmp.Or(err, fmt.Errorf("%.40q: %w", id, ErrNoConnection))
}
