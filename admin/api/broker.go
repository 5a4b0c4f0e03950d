package api

import (
	"context"
	"net/http"

	"github.com/pulsemq/pulsemq/admin/alert"
	"github.com/pulsemq/pulsemq/admin/operate"
	"github.com/pulsemq/pulsemq/admin/report"
)

// Health is the response for scripts and probes.
type Health struct {
	Healthy  bool            `json:"healthy" doc:"True if no alert is critical (severity act)."`
	Findings []alert.Finding `json:"findings" doc:"The active alerts."`
}

// Events is a list of recent events.
type Events struct {
	Items   []report.Event `json:"items"`
	Missing []string       `json:"missing,omitempty" doc:"Set if the list is incomplete. Each item names a node whose events are not included, and says why."`
}

// Closed is a connection that was closed, or would be.
type Closed struct {
	Connection report.Connection `json:"connection"`
	Executed   bool              `json:"executed"`
}

func (a *API) brokerRoutes() {
	route(a, view, operation("GET /overview", "getOverview",
		"Get node, topic and group metrics, along with alerts"), getOverview)
	register(a, view, alsoReturns[Health](a, operation("GET /health", "getHealth",
		"Get the active alerts (503 if any is critical)"), 503, "application/json"), getHealth)
	route(a, all, operation("POST /alerts/{alert}/ack", "acknowledgeAlert",
		"Clear an alert about lost data"), acknowledgeAlert)
	route(a, view, operation("GET /history", "getHistory", "Get the recent history of metrics"),
		getHistory)
	route(a, view, operation("GET /events", "listEvents",
		"List recent changes and errors, newest first"), listEvents)
	route(a, view, operation("GET /brokers", "listBrokers", "List the brokers"), listBrokers)
	route(a, view, operation("GET /brokers/{node}/settings", "listSettings",
		"List a node's effective settings"), listSettings)
	route(a, view, operation("GET /brokers/{node}/restart", "checkRestart",
		"Check whether it is safe to restart a node"), checkRestart)
	route(a, view, operation("GET /connections", "listConnections", "List client connections"),
		listConnections)
	route(a, all, operation("DELETE /connections/{id}", "closeConnection", "Close a connection"),
		closeConnection)
}

func getOverview(ctx context.Context, c *caller, _ *struct{}) (operate.Overview, error) {
	return operate.GetOverview(ctx, c.Admin())
}

func getHealth(ctx context.Context, c *caller, _ *struct{}) (*response[Health], error) {
	o, err := operate.GetOverview(ctx, c.Admin())
	if alert.Urgent(o.Findings) {
		return &response[Health]{http.StatusServiceUnavailable, Health{false, o.Findings}}, err
	}
	return &response[Health]{http.StatusOK, Health{true, o.Findings}}, err
}

func acknowledgeAlert(ctx context.Context, c *caller, in *struct {
	Alert   string `path:"alert" doc:"The name of the alert, such as JobsDeleted."`
	Subject string `query:"subject" doc:"Clear it only for this group or node ID."`
}) (List[alert.Finding], error) {
	cleared, err := operate.AcknowledgeAlert(ctx, c.Admin(), in.Alert, in.Subject)
	return listOf(cleared), err
}

func getHistory(ctx context.Context, c *caller, in *struct {
	Series  []string `query:"series,explode" required:"true" maxItems:"100" doc:"A metric name, optionally followed by a colon and a topic or group: pulsemq_group_lag_seconds:billing."`
	Seconds int      `query:"seconds" default:"600" minimum:"1" maximum:"86400" doc:"How far back to go."`
	Node    uint32   `query:"node" doc:"Return data for this node only. The default is the whole cluster."`
}) (report.History, error) {
	return operate.GetHistory(ctx, c.Admin(), in.Node,
		report.HistoryQuery{Series: in.Series, Seconds: in.Seconds})
}

func listEvents(ctx context.Context, c *caller, in *struct {
	Limit int  `query:"limit" default:"100" minimum:"1" maximum:"1000"`
	Slow  bool `query:"slow" doc:"List only slow requests. Otherwise, they take at most a tenth of the limit."`
}) (Events, error) {
	events, missing, err := operate.ListEvents(ctx, c.Admin())
	return Events{listOf(operate.SelectEvents(events, uint(in.Limit), in.Slow)).Items, missing}, err
}

func listBrokers(ctx context.Context, c *caller, _ *struct{}) (List[report.Broker], error) {
	o, err := operate.GetOverview(ctx, c.Admin())
	return listOf(o.Brokers), err
}

func listSettings(ctx context.Context, c *caller, in *struct {
	Node uint32 `path:"node"`
}) (List[report.Setting], error) {
	settings, err := operate.ListSettings(ctx, c.Admin())
	if err == nil && settings[in.Node] == nil {
		err = problemf(http.StatusNotFound, "node %d is down or does not exist", in.Node)
	}
	return listOf(settings[in.Node]), err
}

func checkRestart(ctx context.Context, c *caller, in *struct {
	Node uint32 `path:"node"`
}) (operate.Verdict, error) {
	m, err := operate.PrepareMaintenance(ctx, c.Admin())
	if err != nil {
		return operate.Verdict{}, err
	}
	if m.Cluster.Node(in.Node).ID == 0 {
		err = problemf(http.StatusNotFound, "node %d does not exist", in.Node)
	}
	return m.CheckRestart(in.Node), err
}

func listConnections(ctx context.Context, c *caller, in *struct {
	Match string `query:"match" doc:"List only connections whose client name, user, address or ID contains this text."`
	Topic string `query:"topic" doc:"List only connections that have produced to this topic."`
	Limit int    `query:"limit" default:"100" minimum:"1" maximum:"1000"`
}) (report.Connections, error) {
	return operate.ListConnections(ctx, c.Admin(),
		report.ConnectionQuery{Text: in.Match, Topic: in.Topic, Limit: in.Limit})
}

func closeConnection(ctx context.Context, c *caller, in *struct {
	ID      string `path:"id"`
	Execute bool   `query:"execute" doc:"Set to true to make the change. The default is a dry run."`
}) (Closed, error) {
	found, err := operate.CloseConnection(ctx, c.Admin(), in.ID, in.Execute)
	return Closed{found, in.Execute}, err
}
