package mirror

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/proto"
)

// A source creates its schedule topic on first use. Until then, it has had none of the destination's scheduled messages.
// To discard those, the import names the source's topic instead of its schedule topic. The broker rejects it after a
// promotion, or if it has copied from a schedule topic before.

// clearScheduled reports or discards the destination's own scheduled messages if the source has no schedule topic. If
// there are only cron schedules, it does so only in a failback. Otherwise they were prepared for an unused topic's promotion.
func (m *Mirror) clearScheduled(ctx context.Context, t *topic) error {
	if t.scheduled.cleared {
		return nil
	}
	stored, err := m.scheduledAtDestination(ctx, t)
	if err == nil {
		if stored.EndOffset == 0 && !m.roleOf(t.name).returning {
			stored.Schedules = nil
		}
		err = m.checkOwn(ctx, t, stored, new(proto.ExportScheduledResponse))
	}
	if err == nil && m.options.DiscardScheduled && (stored.EndOffset > 0 || len(stored.Schedules) > 0) {
		err = m.importNothing(ctx, t)
	}
	if lasting(err) && !denied(err) { // it must not hold back the groups' offsets
		m.warn("keeping delayed messages or cron schedules that the source may lack; they run here after a promotion",
			err, "topic", t.name)
		err = nil
	}
	t.scheduled.cleared = err == nil
	return err
}

func (m *Mirror) importNothing(ctx context.Context, t *topic) error {
	if lacks, err := m.lacksScheduleTopic(ctx, t); err != nil {
		return err
	} else if !lacks {
		return errStillCopying
	}
	err := importScheduled(ctx, m.scheduleTopicOf(t), proto.ImportScheduledRequest{SourceID: t.sourceID})
	if err == nil {
		m.options.Log.Info("removed a topic's delayed messages and cron schedules, because the source has none", "topic", t.name)
	}
	return err
}

// lacksScheduleTopic reports whether the source is known to have no schedule topic for a topic. One broker that is
// in contact with its cluster must describe the topic itself, and must say that the schedule topic doesn't exist.
func (m *Mirror) lacksScheduleTopic(ctx context.Context, t *topic) (bool, error) {
	version, err := m.readVersion(ctx, sourceVersion{})
	if err != nil {
		return false, err
	}
	ctx, cancel := m.request(ctx)
	defer cancel()
	schedule, request := proto.ScheduleTopic(t.name), kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: &t.name}, {Topic: &schedule}}
	response, err := request.RequestWith(ctx, m.source.client.Broker(int(version.broker)))
	if err != nil {
		return false, err
	}
	var described, unknown bool
	for _, listed := range response.Topics {
		described = described || listed.ErrorCode == 0 && listed.TopicID == t.sourceID
		unknown = unknown || listed.ErrorCode == kerr.UnknownTopicOrPartition.Code && listed.Topic != nil && *listed.Topic == schedule
	}
	return described && unknown, nil
}
