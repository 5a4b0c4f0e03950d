package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/admin/alert"
	"github.com/pulsemq/pulsemq/admin/history"
	"github.com/pulsemq/pulsemq/admin/report"
)

const root = "../../../"

func TestGeneratedFilesAreFreshAndNameRealMetrics(t *testing.T) {
	all, err := files()
	listed, listErr := os.ReadFile(root + "docs/operations/metrics.md") // is held against the page
	if err = errors.Join(err, listErr); err != nil {
		t.Fatal(err)
	}
	for name, want := range all {
		if got, _ := os.ReadFile(root + name); !bytes.Equal(got, want) {
			t.Errorf("%s is stale: run make generate", name)
		}
		for _, metric := range regexp.MustCompile(`pulsemq_\w+`).FindAllString(string(want), -1) {
			if !bytes.Contains(listed, []byte("`"+strings.TrimSuffix(metric, "_bucket")+"`")) {
				t.Errorf("%s names %s, which no broker has", name, metric)
			}
		}
	}
}

// Made-up series have a sample every 10 s for 70 minutes.
const samples = 420

// series begins at a value and changes by a step with each sample, up to sample number until.
type series struct {
	node        int
	name, label string // the label as name=value
	first, step float64
	until       int
}

func steady(name, label string, value float64) series { return series{1, name, label, value, 0, 0} }

// group has its lag on node 1 and its coordinator on node 2.
func group(name string, members, seconds, growth float64) []series {
	label := "group=" + name
	return []series{steady("group_size", label, 0), {2, "group_size", label, members, 0, 0},
		steady("group_lag_seconds", label, seconds), {2, "group_lag_seconds", label, seconds, 0, 0},
		{1, "group_lag_records", label, 5000, growth, samples},
		{1, "group_backlog_records", label, 5000, growth, samples}}
}

// scenarios are named by the one alert that fires, or say why none does.
var scenarios = map[string][]series{
	"DiskFull":             {steady("storage_full", "", 1)},
	"DiskFailing":          {{1, "storage_failures_total", "", 0, 1, 100}},
	"DiskUnreadable":       {steady("disk_reads_failing", "", 1)},
	"Damage":               {steady("topic_damages", "topic=t", 2)},
	"PartitionUnavailable": {steady("topic_partitions_unavailable", "topic=t", 1)},
	"NoLeader":             {steady("leaderless_partitions", "", 1)},
	"ReplicaSetAside":      {steady("set_aside_replicas", "", 1)},
	"ShardStalled":         {steady("shard_stalled_seconds", "", 30)},
	"ReplicationStalled":   {steady("replication_stalled_seconds", "", 30)},
	"DiskStalled":          {steady("disk_stalled_shards", "", 1)},
	"ClockSkew":            {steady("clock_skew_seconds", "", 3600)},
	"ConnectionLimit":      {{1, "connections_refused_total", "", 0, 1, samples}},
	"NodeSlow":             {steady("node_slow", "", 1), steady("node_slow_seconds", "cause=reads", 2)},
	"FailureTimeoutRaised": {steady("failure_unsteady_nodes", "", 1), steady("failure_timeout_seconds", "", 1), steady("failure_unsteady_node", "", 3)},
	"LinkCut":              {steady("cut_links", "", 1), steady("cut_link_node", "", 3)},
	"UnderReplicated":      {steady("under_replicated_partitions", "", 1)},
	"GroupWithoutMembers":  group("g", 0, 300, 5),
	"GroupFallsBehind":     group("g", 2, 300, 5),
	"QueueBlocked":         {steady("group_queue_windows_full", "group=g", 1)},
	"InternalError":        {{1, "request_failures_total", "code=INTERNAL", 0, 1, samples}},
	"Overloaded":           {{1, "request_failures_total", "code=OVERLOADED", 0, 1, samples}},
	"DiskFillsUp":          {{1, "disk_free_bytes", "", 1500, -1, samples}},
	"DeadLetters": {{1, "topic_dead_letters_total", "topic=t", 0, 1, samples - 30},
		{2, "topic_dead_letters_total", "topic=t", 0, 1, samples}},
	"DeadRecords":           {steady("group_queue_dead_records", "group=g", 1)},
	"CertificateExpires":    {steady("certificate_expiring", "", 1)},
	"CertificateExpired":    {steady("certificate_expired", "", 1)},
	"IssuerKeysUnavailable": {steady("oidc_keys_failing", "", 1)},
	"Unprotected": {steady("unprotected", "", 1),
		steady("certificate_expires_seconds", "", 0)},
	"ClockJumped":     {steady("clock_jumped", "", 1)},
	"UringRefused":    {steady("disk_io_uring_refused", "", 1)},
	"MemoryFull":      {steady("state_memory_full", "", 1)},
	"ScrubLate":       {steady("scrub_late", "", 1)},
	"UpgradeNotFinal": {steady("feature_levels_ahead", "", 1)},
	"NodeDown":        {{2, "info", "", 1, 0, 0}},

	// A group that is held back falls behind, and more members would not help.
	"BreakerOpen": append(group("g", 2, 300, 5),
		steady("group_queue_breaker_open_partitions", "group=g", 1)),
	"QueuePaused": append(group("g", 2, 300, 5),
		steady("group_queue_paused_partitions", "group=g", 1)),
	"GroupBlocked": append(group("g", 2, 300, 5),
		steady("group_blocked_seconds", "group=g", 300)),
	"ScheduledLate":   {steady("scheduled_late_seconds", "topic=t", 90)},
	"ScheduledDamage": {steady("unacknowledged_scheduled_corruptions", "", 100)},

	"TransactionStuck":                 {steady("transaction_overdue_seconds", "", 90)},
	"TransactionLoss":                  {steady("unacknowledged_transaction_losses", "", 1)},
	"a transaction has just timed out": {steady("transaction_overdue_seconds", "", 40)},

	"RemoteFenced":          {steady("remote_fenced", "", 1), {2, "remote_fenced", "", 1, 0, 0}},
	"RemotePartitionFenced": {steady("topic_remote_fenced_partitions", "topic=t", 1)},
	"RemoteObjectsMissing":  {steady("topic_remote_missing_objects", "topic=t", 2)},
	"RemoteReadsFailing":    {{1, "remote_read_failures_total", "", 0, 1, samples}},
	"RemoteCorruption":      {steady("unacknowledged_remote_corruptions", "", 100)},
	"BucketUnavailable":     {steady("remote_unavailable", "", 1)},
	"RestorePointLate":      {steady("topic_remote_overdue_seconds", "topic=t", 1000)},
	"a restore point is due": {steady("topic_remote_unprotected_seconds", "topic=t", 400),
		steady("topic_remote_overdue_seconds", "topic=t", 0)},

	"TopicWithoutFailover": {steady("topic_partitions_without_failover", "topic=t", 1)},
	"MirrorProblem":        {steady("topic_mirror_problem_partitions", "topic=t", 1)},
	"QueueWithoutGroup":    {steady("topic_partitions_without_queue_group", "topic=t", 1)},
	"GroupSettingsLimit":   {steady("queue_settings_near_limit", "", 1)},
	"GroupSkipsTopics":     {steady("group_topics_left_out", "", 1)},
	"GroupAtLimit":         {steady("group_limit_reached", "group=g", 2)},
	"TopicMissing":         {steady("topic_missing", "topic=t", 1)},

	"ShardSaturated":                         {steady("shard_load", "shard=0", 0.2), steady("shard_load", "shard=1", 0.95)},
	"loads are not added up":                 {steady("shard_load", "shard=0", 0.6), steady("shard_load", "shard=1", 0.6)},
	"a shard has only just become saturated": {{1, "shard_load", "shard=0", 0.49, 0.001, samples}},

	"ScheduleUnauthorized": {steady("schedules_unauthorized", "topic=t", 1)},
	"GroupStopped":         append(group("g", 1, 90, 0), steady("group_stopped_seconds", "group=g", 90)),
	"GroupNotReading":      append(group("g", 1, 400, 0), steady("group_stalled_seconds", "group=g", 400)),
	"a group is busy on another node": append(group("g", 1, 400, 0), steady("group_stalled_seconds", "group=g", 400),
		series{2, "group_active_partitions", "group=g", 1, 0, 0}),
	"a stalled group has no members": {steady("group_stalled_seconds", "group=g", 400),
		steady("group_stopped_seconds", "group=g", 400), steady("group_size", "group=g", 0)},

	"a group catches up":        group("g", 2, 300, -5),
	"a job waits for its retry": group("g", 2, 300, 5)[:5], // without the backlog
	"ages are not added up":     group("g", 2, 40, 5),
	"a replay has no members":   group(alert.ReplayGroupPrefix+"t.1", 0, 300, 5),
	"the disk lasts five hours": {{1, "disk_free_bytes", "", 2220, -1, samples}},
	"RetriesUseUpDisk":          {{1, "group_queue_oversized_partitions", "group=g", 1, 0, samples}},
	"JobsAtRisk":                {{1, "group_queue_at_risk_partitions", "group=g", 1, 0, samples}},
	"JobsDeleted":               {steady("group_unacknowledged_deleted_jobs", "group=g", 20)},
	"QueueHoldsData": {{1, "group_queue_abandoned_partitions", "group=g", 1, 0, samples},
		{2, "group_size", "group=g", 1, 0, samples}},
	"JobsFailing": {{1, "group_queue_failed_total", "group=g", 0, 1, samples},
		steady("group_queue_acked_total", "group=g", 50)},
	"some jobs succeed": {{1, "group_queue_failed_total", "group=g", 0, 1, samples},
		{2, "group_queue_acked_total", "group=g", 0, 1, samples}},
	"workers are on old jobs": {{1, "group_queue_retaining_partitions", "group=g", 1, 0, samples},
		{2, "group_size", "group=g", 1, 0, samples}},
	"dead letters came earlier": {{1, "topic_dead_letters_total", "topic=t", 0, 1,
		samples - 70}},
	"a standby has no workers": append(group("g", 0, 300, 5), steady("group_mirrored_partitions", "group=g", 1),
		steady("group_queue_retaining_partitions", "group=g", 1)),
	"other errors are normal": {{1, "request_failures_total", "code=NOT_LEADER", 0, 1, samples}},
}

func TestEachAlertFiresOnlyForItsOwnCondition(t *testing.T) {
	for _, a := range alert.Table {
		if scenarios[a.Name] == nil {
			t.Errorf("%s has no scenario", a.Name)
		}
	}
	for name, all := range scenarios {
		brokers := []report.Status{measure(1, all), measure(2, all)}
		if name == "NodeDown" {
			brokers[1].Broker.Error = "refused"
		}
		found := alert.Judge(brokers)
		if quiet := strings.Contains(name, " "); quiet && len(found) > 0 ||
			!quiet && (len(found) != 1 || found[0].Alert != name) {
			t.Errorf("%s: %+v", name, found)
		}
	}
}

func measure(node int, all []series) report.Status {
	h := history.New(func(key history.Key) []history.Resolution {
		if alert.NeedsHistory(key) {
			return history.Day
		}
		return nil
	})
	for i := 1; i <= samples; i++ {
		values := map[history.Key]float64{}
		for _, s := range all {
			if _, subject, _ := strings.Cut(s.label, "="); s.node == node {
				key := history.Key{Metric: "pulsemq_" + s.name, Subject: subject}
				values[key] = s.first + s.step*float64(min(i, s.until))
			}
		}
		h.Add(time.Duration(i)*10*time.Second, values)
	}
	return report.Status{Broker: report.Broker{Node: uint32(node)}, Signals: alert.Measure(h)}
}

func TestPrometheusRulesFireLikeBuiltInAlerts(t *testing.T) {
	var tests []object
	for name, all := range scenarios {
		var input, firing []object
		for _, s := range all {
			label, value, _ := strings.Cut(cmp.Or(s.label, "shard=0"), "=")
			input = append(input, object{
				"series": fmt.Sprintf(`pulsemq_%s{job="mq",instance="%d",%s=%q}`, s.name, s.node,
					label, value),
				"values": fmt.Sprintf("%g%+gx%d %g+0x%d", s.first, s.step, s.until,
					s.first+s.step*float64(s.until), samples)})
		}
		// Only in the scenario NodeDown has this target ever been a broker.
		input = append(input, object{"series": `up{job="mq",instance="2"}`, "values": "0+0x420"})
		if !strings.Contains(name, " ") {
			firing = []object{{"labels": `{alertname="PulseMQ` + name + `"}`, "value": 1}}
		}
		tests = append(tests, object{"name": name, "interval": "10s", "input_series": input,
			"promql_expr_test": []object{{"expr": "count by (alertname) (ALERTS)",
				"eval_time":   "70m",
				"exp_samples": firing}}})
	}
	file, _ := filepath.Abs(root + "deploy/prometheus/rules.yaml")
	promtool(t, "test", object{"rule_files": []string{file}, "evaluation_interval": "10m",
		"tests": tests})
}

// The built-in alert matches clients to members in admin/operate, so this rule has its own scenarios.
func TestGroupStoppedFiresInPrometheusOnlyForAMembersError(t *testing.T) {
	var tests []object
	for _, c := range []struct {
		name, member string
		fires        bool
	}{{"a member's error", "a", true}, {"another client's error", "b", false}, {"members that aren't listed", "", true}} {
		input := []object{
			{"series": `pulsemq_group_stopped_seconds{job="mq",instance="1",group="g",client="a"}`, "values": "90"},
			{"series": `pulsemq_group_size{job="mq",instance="2",group="g"}`, "values": "1"},
			{"series": `pulsemq_group_client_info{job="mq",instance="2",group="other",client="a"}`, "values": "1"}}
		if c.member != "" {
			input = append(input, object{"values": "1",
				"series": fmt.Sprintf(`pulsemq_group_client_info{job="mq",instance="2",group="g",client=%q}`, c.member)})
		}
		var firing []object
		if c.fires {
			firing = []object{{"labels": `{alertname="PulseMQGroupStopped",group="g"}`, "value": 1}}
		}
		tests = append(tests, object{"name": c.name, "interval": "1m", "input_series": input,
			"promql_expr_test": []object{{"expr": "count by (alertname, group) (ALERTS)", "eval_time": "1m", "exp_samples": firing}}})
	}
	file, _ := filepath.Abs(root + "deploy/prometheus/rules.yaml")
	promtool(t, "test", object{"rule_files": []string{file}, "tests": tests})
}

func TestPrometheusNamesASaturatedShardAndItsBusiestPartition(t *testing.T) {
	var input []object
	for labels, load := range map[string]float64{
		`shard_load{shard="0"`: 0.8,
		`shard_load{shard="1"`: 0.95,
		`shard_partition_load{shard="0",topic="visits",partition="0"`: 0.8,
		`shard_partition_load{shard="1",topic="emails",partition="0"`: 0.2,
		`shard_partition_load{shard="1",topic="orders",partition="3"`: 0.7,
	} {
		input = append(input, object{"series": "pulsemq_" + labels + `,job="mq",instance="2"}`, "values": fmt.Sprintf("%g+0x10", load)})
	}
	a := alert.Table[slices.IndexFunc(alert.Table, func(a *alert.Alert) bool { return a.Name == "ShardSaturated" })]
	want := object{
		"exp_labels": object{"job": "mq", "instance": "2", "shard": "1", "severity": "warning"},
		"exp_annotations": object{"summary": a.SummaryOf("2"),
			"description": sentence(a.Meaning) + " This is shard 1. Its busiest partition is orders/3. " + a.Next}}
	file, _ := filepath.Abs(root + "deploy/prometheus/rules.yaml")
	promtool(t, "test", object{"rule_files": []string{file}, "tests": []object{{"interval": "1m", "input_series": input,
		"alert_rule_test": []object{{"eval_time": "10m", "alertname": "PulseMQShardSaturated", "exp_alerts": []object{want}}}}}})
}

func TestPrometheusReadsTheDashboardsQueries(t *testing.T) {
	var records []object
	for _, p := range panels {
		for _, q := range p.queries {
			records = append(records, object{"record": fmt.Sprint("query", len(records)),
				"expr": strings.ReplaceAll(selectors.Replace(q.expression), "$__rate_interval",
					"1m")})
		}
	}
	promtool(t, "check", object{"groups": []object{{"name": "dashboard", "rules": records}}})
}

func promtool(t *testing.T, verb string, input object) {
	if _, err := exec.LookPath("promtool"); err != nil {
		t.Skip("promtool is not installed; make deploy-check brings it")
	}
	name := filepath.Join(t.TempDir(), "input.yaml")
	text, err := json.Marshal(input)
	if err = errors.Join(err, os.WriteFile(name, text, 0o600)); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("promtool", verb, "rules", name).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
