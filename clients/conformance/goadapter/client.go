package goadapter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/pulsemq/pulsemq/clients/conformance/line"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

type client struct{ *pulsemq.Client }

func connect(ctx context.Context, _ *pulsemq.Client, f line.Fields) (object, error) {
	token := func(context.Context) (string, error) { return f["token"], nil }
	c, err := pulsemq.Connect(ctx, f["brokers"], given(f, map[string]pulsemq.ClientOption{
		"keepalive":       pulsemq.ClientKeepalive(f.Duration("keepalive")),
		"request_timeout": pulsemq.ClientRequestTimeout(f.Duration("request_timeout")),
		"ca":              pulsemq.ClientCA(f["ca"]),
		"cert":            pulsemq.ClientCertificate(f["cert"], f["cert_key"]),
		"user":            pulsemq.ClientUser(f["user"], f["secret"]),
		"token":           pulsemq.ClientToken(token),

		"heartbeat_connection": pulsemq.ClientHeartbeatConnection(),
	})...)
	return client{c}, err
}

func (c client) call(ctx context.Context, verb string, f line.Fields) (line.Fields, error) {
	admin, topic, partitions := c.Admin(), f["topic"], uint32(f.Int("partitions"))
	config := map[string]string{}
	for _, pair := range f.List("config") {
		key, value, _ := strings.Cut(pair, ":")
		config[key] = value
	}
	var err error
	switch verb {
	case "close":
		err = c.Close()
	case "create_topic":
		_, err = admin.CreateTopic(ctx, pulsemq.TopicSpec{Name: topic, Partitions: partitions,
			Replicas: uint16(f.Int("replicas")), Config: config})
	case "create_queue":
		_, err = admin.CreateQueue(ctx, pulsemq.QueueSpec{Name: topic, Group: f["group"],
			Partitions: partitions, Config: config, Update: f.Has("update")})
	case "alter_topic":
		_, err = admin.AlterTopic(ctx, topic,
			pulsemq.TopicChange{Partitions: partitions, Set: config, AllowDataLoss: f.Has("allow_data_loss")})
	case "delete_topic":
		_, err = admin.DeleteTopic(ctx, topic)
	case "delete_records":
		_, err = admin.DeleteRecords(ctx, topic, uint32(f.Int("partition")), int64(f.Int("before")))
	case "describe_topic":
		found, err := admin.DescribeTopic(ctx, topic)
		for _, entry := range found.Config {
			config[entry.Key] = entry.Value
		}
		return line.Fields{"partitions": fmt.Sprint(len(found.Partitions)),
			"setting": config[f["setting"]]}, err
	case "mark_memory":
		MarkMemory()
	case "retained_memory":
		return RetainedMemory(), nil
	case "request":
		return c.request(ctx, f)
	case "transactions":
		return c.transactions(ctx, f)
	case "topics":
		found, err := admin.ListTopics(ctx)
		return list("names", found, func(t pulsemq.Topic) any { return t.Name }), err
	case "offsets":
		at := pulsemq.OffsetLatest()
		if f["at"] == "earliest" {
			at = pulsemq.OffsetEarliest()
		}
		found, err := admin.ListOffsets(ctx, topic, at)
		for _, o := range found {
			err = cmp.Or(err, o.Err)
		}
		return list("offsets", found, func(o pulsemq.PartitionOffset) any { return o.Offset }), err
	default:
		return c.groups(ctx, verb, f)
	}
	return nil, err
}

func (c client) request(ctx context.Context, f line.Fields) (line.Fields, error) {
	requester, err := c.NewRequester(context.WithoutCancel(ctx), f["reply_to"])
	if err != nil {
		return nil, err
	}
	defer requester.Close()
	reply, err := requester.Request(ctx, &pulsemq.Message{Topic: f["topic"], Value: []byte(f["value"])})
	if failure, ok := errors.AsType[*pulsemq.ReplyError](err); ok {
		return line.Fields{"refused": fmt.Sprint(strings.Contains(failure.Text, "refused"))}, nil
	}
	return line.Fields{"value": string(reply.Value)}, err
}

func (c client) groups(ctx context.Context, verb string, f line.Fields) (line.Fields, error) {
	admin, group := c.Admin(), f["group"]
	switch verb {
	case "groups":
		var names []string
		for found, err := range admin.ListGroups(ctx) {
			if err != nil {
				return nil, err
			}
			names = append(names, found.Group)
		}
		return line.Fields{"names": strings.Join(names, ",")}, nil
	case "describe_group":
		found, err := admin.DescribeGroup(ctx, group)
		return line.Fields{"members": fmt.Sprint(len(found.Members))}, err
	case "group_offsets":
		found, err := admin.GroupOffsets(ctx, group)
		return list("offsets", found, func(o pulsemq.GroupOffset) any { return o.Committed }), err
	case "seek_group":
		offsets := map[uint32]int64{uint32(f.Int("partition")): int64(f.Int("offset"))}
		return nil, admin.SeekGroup(ctx, group, f["topic"], offsets, f.Has("force"))
	case "delete_group":
		return nil, admin.DeleteGroup(ctx, group)
	}
	return c.queues(ctx, verb, f)
}

// list is a response with one field, which has something of each item.
func list[T any](name string, items []T, of func(T) any) line.Fields {
	texts := make([]string, len(items))
	for i, item := range items {
		texts[i] = fmt.Sprint(of(item))
	}
	return line.Fields{name: strings.Join(texts, ",")}
}
