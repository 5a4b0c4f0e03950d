package goadapter

import (
	"context"
	"fmt"
	"strings"

	"github.com/pulsemq/pulsemq/clients/conformance/line"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// queues has the verbs about the state and the settings of a queue group.
func (c client) queues(ctx context.Context, verb string, f line.Fields) (line.Fields, error) {
	admin, group := c.Admin(), f["group"]
	switch verb {
	case "describe_queue":
		found, err := admin.DescribeQueue(ctx, group)
		var available, leased, hold, delayed, dead uint64
		for _, p := range found {
			available, leased, hold = available+p.Available, leased+p.Leased, hold+uint64(p.Hold)
			delayed, dead = delayed+p.Delayed, dead+p.Dead
		}
		return line.Fields{"available": fmt.Sprint(available), "leased": fmt.Sprint(leased),
			"hold": fmt.Sprint(hold), "delayed": fmt.Sprint(delayed), "dead": fmt.Sprint(dead)}, err
	case "pause_queue":
		return nil, admin.PauseQueue(ctx, group)
	case "resume_queue":
		return nil, admin.ResumeQueue(ctx, group)
	case "alter_queue":
		change := pulsemq.QueueChange{Set: map[string]string{}, AllowDataLoss: f.Has("allow_data_loss")}
		for _, pair := range f.List("config") {
			if key, value, _ := strings.Cut(pair, ":"); value == "" {
				change.Unset = append(change.Unset, key)
			} else {
				change.Set[key] = value
			}
		}
		return nil, admin.AlterQueue(ctx, group, change)
	case "queue_config":
		found, err := admin.QueueConfig(ctx, group)
		for _, entry := range found {
			if entry.Key == f["setting"] {
				return line.Fields{"setting": entry.Value}, nil
			}
		}
		return nil, err
	}
	return c.schedules(ctx, verb, f)
}

var catchUps = map[string]pulsemq.CatchUp{"all": pulsemq.CatchUpAll, "none": pulsemq.CatchUpNone}

// schedules has the verbs about what waits for a topic.
func (c client) schedules(ctx context.Context, verb string, f line.Fields) (line.Fields, error) {
	admin, topic := c.Admin(), f["topic"]
	switch verb {
	case "cancel_by_key":
		var keys [][]byte
		for _, key := range f.List("values") {
			keys = append(keys, []byte(key))
		}
		return nil, admin.CancelByKey(ctx, topic, keys...)
	case "cancel_by_id":
		return nil, admin.CancelByID(ctx, topic, f.List("values")...)
	case "set_schedule":
		m := message(f, "null")
		m.Key, m.Value = []byte(f["key"]), []byte(f["value"])
		next, err := admin.SetSchedule(ctx, pulsemq.Schedule{Name: f["name"], Message: *m,
			Cron: strings.ReplaceAll(f["cron"], "_", " "), TimeZone: f["time_zone"],
			CatchUp: catchUps[f["catch_up"]]})
		return line.Fields{"minute": fmt.Sprint(next.UTC().Minute())}, err
	case "delete_schedule":
		existed, err := admin.DeleteSchedule(ctx, topic, f["name"])
		return line.Fields{"existed": fmt.Sprint(existed)}, err
	case "scheduled":
		all, err := admin.DescribeScheduled(ctx, topic, f.Int("limit"), nil)
		for page := all; len(page.Cursor) > 0; {
			page, err = admin.DescribeScheduled(ctx, topic, f.Int("limit"), page.Cursor)
			all.Messages = append(all.Messages, page.Messages...)
		}
		response := list("values", all.Messages,
			func(m pulsemq.Message) any { return string(m.Value) })
		response["waiting"] = fmt.Sprint(all.Waiting)
		response["schedules"] = list("", all.Schedules, func(s pulsemq.Schedule) any {
			return fmt.Sprintf("%s:%s:%v", s.Name, s.TimeZone, s.CatchUp)
		})[""]
		return response, err
	}
	return nil, errUnsupported
}
