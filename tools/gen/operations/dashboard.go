package main

import (
	"fmt"
	"strings"
)

type panel struct {
	title, unit string
	queries     []query
}

// query has NODES, TOPICS or GROUPS where the dashboard's variables choose series.
type query struct{ legend, expression string }

func rateBy(label, series string) string {
	return fmt.Sprintf("sum by (%s) (rate(pulsemq_%s[$__rate_interval]))", label, series)
}

func sumBy(label, series string) string {
	return fmt.Sprintf("sum by (%s) (pulsemq_%s)", label, series)
}

func each(label, expression string) []query {
	return []query{{"{{" + label + "}}", "topk(20, " + expression + ")"}}
}

func quantile(q, stages string) string {
	return fmt.Sprintf("histogram_quantile(%s, %s)", q,
		rateBy("le, stage", `stage_seconds_bucket{NODES,stage=~"`+stages+`"}`))
}

var panels = []panel{
	{"Message rate", "cps", []query{{"in", rateBy("job", "messages_produced_total{NODES}")},
		{"out", rateBy("job", "messages_consumed_total{NODES}")}}},
	{"Throughput", "binBps", []query{{"in", rateBy("job", "bytes_produced_total{NODES}")},
		{"out", rateBy("job", "bytes_consumed_total{NODES}")}}},
	{"Errors sent to clients", "cps",
		each("code", rateBy("code", "request_failures_total{NODES}"))},
	{"Produce latency", "s", []query{{"p50", quantile("0.5", "produce")},
		{"p99", quantile("0.99", "produce")}}},
	{"Latency by stage (p99)", "s", each("stage", quantile("0.99", "ring|write|sync|shard"))},
	{"Thread utilization", "percentunit", []query{
		{"{{instance}} shard {{shard}}", rateBy("instance, shard",
			"shard_busy_seconds_total{NODES}")},
		{"{{instance}} reactor {{reactor}}",
			rateBy("instance, reactor", "reactor_busy_seconds_total{NODES}")},
		{"{{instance}} replication", rateBy("instance", "replication_busy_seconds_total{NODES}")}}},
	{"Group lag (time)", "s", each("group",
		"max by (group) (pulsemq_group_lag_seconds{GROUPS})")},
	{"Group lag (messages)", "short", each("group", sumBy("group", "group_lag_records{GROUPS}"))},
	{"Consumers per group", "short", each("group", sumBy("group", "group_size{GROUPS}"))},
	{"Messages produced per topic", "cps",
		each("topic", rateBy("topic", "topic_messages_produced_total{TOPICS}"))},
	{"Topic size", "bytes", each("topic", sumBy("topic", "topic_size_bytes{TOPICS}"))},
	{"Queue jobs", "cps", []query{{"acknowledged", rateBy("job", "queue_acked_total{NODES}")},
		{"redelivered", rateBy("job", "queue_redelivered_total{NODES}")},
		{"dead-lettered", rateBy("job", "dead_letters_total{NODES}")}}},
	{"Ready jobs", "short", each("group", sumBy("group", "group_queue_ready_records{GROUPS}"))},
	{"Failed attempts", "cps", each("group", rateBy("group", "group_queue_failed_total{GROUPS}"))},
	{"Free disk space", "bytes", each("instance", "pulsemq_disk_free_bytes{NODES}")},
	{"Data waiting for fsync", "bytes",
		each("instance", sumBy("instance", "at_risk_bytes{NODES}"))},
	{"Payload memory in use", "bytes", each("instance", "pulsemq_arena_in_use_bytes{NODES}")},
	{"Connections", "short", each("instance", "pulsemq_connections{NODES}")},
	{"Unhealthy partitions", "short", []query{
		{"under-replicated", sumBy("job", "under_replicated_partitions{NODES}")},
		{"without a leader", sumBy("job", "leaderless_partitions{NODES}")}}},
	{"Replication lag", "s",
		each("instance", "max by (instance) (pulsemq_replication_lag_seconds{NODES})")},
	{"Transactions by outcome", "cps", each("outcome", rateBy("outcome", "transactions_total{NODES}"))},
	{"Open transactions", "short", []query{{"open", sumBy("job", "transactions_open{NODES}")},
		{"pending markers", sumBy("job", "transaction_markers_pending{NODES}")}}},
	{"Oldest transaction", "s", []query{
		{"age", "max by (job) (pulsemq_transaction_oldest_seconds{NODES})"},
		{"overdue", "max by (job) (pulsemq_transaction_overdue_seconds{NODES})"}}},
	{"Messages blocked by transactions", "short", each("topic", sumBy("topic", "topic_blocked_records{TOPICS}"))},
	{"Transaction commit latency", "s", []query{{"mean", rateBy("job", "transaction_commit_seconds_total{NODES}") +
		" / " + rateBy("job", `transactions_total{NODES,outcome="committed"}`)}}},
	{"Size of tiered topics", "bytes", []query{{"in the bucket", sumBy("job", "remote_bytes{NODES}")},
		{"on the leaders' disks", sumBy("job", "remote_local_bytes{NODES}")},
		{"waiting for upload", sumBy("job", "remote_pending_bytes{NODES}")}}},
	{"Time not covered by a restore point", "s",
		each("topic", "max by (topic) (pulsemq_topic_remote_unprotected_seconds{TOPICS})")},
	{"Bucket throughput", "binBps",
		each("operation", rateBy("operation", `remote_transferred_bytes_total{NODES,operation=~"put|get"}`))},
	{"Bucket requests", "cps", []query{{"{{operation}}", rateBy("operation", "remote_requests_total{NODES}")},
		{"{{operation}} errors", rateBy("operation", "remote_errors_total{NODES}")}}},
	{"Reads of offloaded messages", "cps", []query{{"from the cache", rateBy("job", "remote_cache_hits_total{NODES}")},
		{"waited for a download", rateBy("job", "remote_cache_misses_total{NODES}")},
		{"failed", rateBy("job", "remote_read_failures_total{NODES}")}}},
	{"Bucket latency (mean)", "s", []query{{"{{operation}}", rateBy("operation", "remote_request_seconds_total{NODES}") +
		" / " + rateBy("operation", "remote_requests_total{NODES}")}}},
	{"Busiest partitions", "percentunit", []query{{"{{topic}}/{{partition}} on {{instance}} shard {{shard}}",
		"topk(20, pulsemq_shard_partition_load{TOPICS})"}}},
}

const nodes = `job=~"$job",instance=~"$instance"`

var selectors = strings.NewReplacer("NODES", nodes, "TOPICS", nodes+`,topic=~"$topic"`,
	"GROUPS", nodes+`,group=~"$group"`)

type object = map[string]any

func dashboard() object {
	source := object{"type": "prometheus", "uid": "${datasource}"}
	variables := []object{{"name": "datasource", "type": "datasource", "query": "prometheus"},
		{"name": "job", "type": "query", "datasource": source, "refresh": 2,
			"query": "label_values(pulsemq_info, job)"}}
	for _, v := range [][2]string{{"instance", "pulsemq_info"},
		{"topic", "pulsemq_topic_partitions"},
		{"group", "pulsemq_group_size"}} {
		variables = append(variables, object{"name": v[0], "type": "query", "datasource": source,
			"query":   fmt.Sprintf(`label_values(%s{job=~"$job"}, %s)`, v[1], v[0]),
			"refresh": 2, "multi": true, "includeAll": true, "allValue": ".*"})
	}
	var drawn []object
	for i, p := range panels {
		var targets []object
		for n, q := range p.queries {
			targets = append(targets, object{"refId": string(rune('A' + n)),
				"legendFormat": q.legend,
				"expr":         selectors.Replace(q.expression)})
		}
		drawn = append(drawn, object{"id": i + 1, "type": "timeseries", "title": p.title,
			"datasource": source, "targets": targets,
			"gridPos":     object{"x": i % 3 * 8, "y": i / 3 * 8, "w": 8, "h": 8},
			"fieldConfig": object{"defaults": object{"unit": p.unit, "min": 0}}})
	}
	return object{"uid": "pulsemq", "title": "PulseMQ", "description": notice, "schemaVersion": 39,
		"refresh": "30s", "graphTooltip": 1, "time": object{"from": "now-1h", "to": "now"},
		"templating": object{"list": variables}, "panels": drawn}
}
