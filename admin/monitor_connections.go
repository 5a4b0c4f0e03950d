package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/admin/alert"
	"github.com/pulsemq/pulsemq/admin/history"
	"github.com/pulsemq/pulsemq/admin/report"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
)

// connectionID is the format of a connection ID: node, reactor, slot and serial number.
const connectionID = "%d.%d.%d.%d"

// connectionList keeps two earlier snapshots of the connections. Rates cover the time since the
// older snapshot.
type connectionList struct {
	older, newer map[netio.ConnID]connectionCount
	taken        time.Time // when newer was taken
}

type connectionCount struct {
	age            time.Duration
	received, sent int64
}

func (l *connectionList) note(infos []netio.ConnInfo) {
	if time.Since(l.taken) < rateWindow/2 {
		return
	}
	l.older, l.newer, l.taken = l.newer, map[netio.ConnID]connectionCount{}, time.Now()
	for _, c := range infos {
		l.newer[c.ID] = connectionCount{c.Age, c.BytesReceived, c.BytesSent}
	}
}

func (m *Monitor) listConnections(ctx context.Context,
	q report.ConnectionQuery) (list report.Connections, err error) {
	infos, err := m.Server.Connections(ctx)
	if err != nil {
		return list, err
	}
	m.connections.note(infos)
	for _, info := range infos {
		before := m.connections.older[info.ID]
		in := info.Age - before.age
		c := report.Connection{
			ID:   m.connectionID(info.ID),
			Name: info.Name, Version: info.Version, User: info.Principal, Address: info.Remote,
			AgeSeconds: info.Age.Seconds(), IdleSeconds: info.Idle.Seconds(),
			BlockedSeconds: info.Blocked.Seconds(),
			BytesIn:        history.PerSecond(float64(info.BytesReceived-before.received), in),
			BytesOut:       history.PerSecond(float64(info.BytesSent-before.sent), in),
			BytesReceived:  info.BytesReceived, BytesSent: info.BytesSent,
			BytesWaiting: info.BytesWaiting, Failures: info.Failures, Writes: info.Writes,
		}
		if info.Failures > 0 {
			c.LastFailure = info.LastFailure.String()
		}
		if q.Matches(&c) {
			list.Items = append(list.Items, c)
		}
	}
	list.Total = len(list.Items)
	list.KeepBusiest(cmp.Or(q.Limit, report.ConnectionsMax))
	return list, nil
}

// holdersMax is how many connections the Overloaded alert names.
const holdersMax = 3

// memoryHolders returns the connections with the most unsent bytes, if the Overloaded alert is firing.
func (m *Monitor) memoryHolders(ctx context.Context) []report.Connection {
	if !alert.IsOverloaded(m.history) {
		return nil
	}
	infos, _ := m.Server.Connections(ctx) // the alert must fire even if a reactor is too busy to respond
	infos = slices.DeleteFunc(infos, func(c netio.ConnInfo) bool { return c.BytesWaiting == 0 })
	slices.SortStableFunc(infos, func(a, b netio.ConnInfo) int { return cmp.Compare(b.BytesWaiting, a.BytesWaiting) })
	var holders []report.Connection
	for _, c := range infos[:min(len(infos), holdersMax)] {
		holders = append(holders, report.Connection{ID: m.connectionID(c.ID), Name: c.Name, Address: c.Remote,
			BytesWaiting: c.BytesWaiting})
	}
	return holders
}

func (m *Monitor) connectionID(id netio.ConnID) string {
	return fmt.Sprintf(connectionID, m.Config.Broker.NodeID, id.Reactor, id.Slot, id.Serial)
}

// commandClientsMax bounds the names of one report.CommandUse.
const commandClientsMax = 5

func (m *Monitor) listCommands(ctx context.Context) ([]report.CommandUse, error) {
	infos, err := m.Server.Connections(ctx)
	list := []report.CommandUse{}
	for _, c := range proto.Commands() {
		for version := c.VersionMin; c.Request && version <= c.VersionMax; version++ {
			use := report.CommandUse{Command: c.Name, Version: version}
			for i := range infos {
				if infos[i].Commands[c.Command] != version {
					continue
				}
				use.Connections++
				name := cmp.Or(infos[i].Name, infos[i].Remote)
				if len(use.Clients) < commandClientsMax && !slices.Contains(use.Clients, name) {
					use.Clients = append(use.Clients, name)
				}
			}
			if use.Connections > 0 {
				list = append(list, use)
			}
		}
	}
	return list, err
}

// CloseConnection serves CLOSE_CONNECTION.
func (m *Monitor) CloseConnection(text string) (*netio.ConnInfo, error) {
	<-m.ready
	ctx, cancel := context.WithTimeout(context.Background(), reactorWait)
	defer cancel()
	var node core.NodeID
	var id netio.ConnID
	_, err := fmt.Sscanf(text, connectionID+"\n", &node, &id.Reactor, &id.Slot, &id.Serial)
	if err != nil || node != m.Config.Broker.NodeID {
		return nil, proto.CodeInvalidRequest.Errorf(
			"invalid connection ID %.40q: IDs on this broker look like %d.0.7.1", text,
			m.Config.Broker.NodeID)
	}
	return m.Server.CloseConnection(ctx, id)
}
