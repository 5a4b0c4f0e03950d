package mirror

import (
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func TestAStandbyRemembersItsChoicesThroughASwitchAndBack(t *testing.T) {
	const keyRetention = "retention.ms"
	home, away := startFixture(t), startFixture(t)
	home.create("t", 1)
	home.produce("t", 0, "a", "b", "c")
	copyOnce(home, away, Options{KeepHistory: true, Config: map[string]string{keyPolicy: "delete", keyRetention: "240h"}})
	home.trim("t", 2)
	home.switchTo(away)

	copyOnce(away, home, Options{})
	if keep, own := home.setting("t", keyKeepHistory), home.setting("t", keyOwnSettings); keep != "false" || own != "" {
		t.Errorf("the other site has got the choices %q and %q", keep, own)
	}
	away.switchTo(home)
	home.alter("t", pulsemq.TopicChange{Set: map[string]string{keyPolicy: "compact,delete", keyRetention: "720h"}})
	m := runMirror(home, away, Options{})
	m.awaitCheckpoint()
	m.awaitRounds(3)
	bounds, err := away.bounds("t")
	if must(t, err); bounds != "0-3" || away.setting("t", keyPolicy) != "delete" {
		t.Errorf("the standby has the offsets %s and %s=%s, want 0-3 and delete", bounds, keyPolicy, away.setting("t", keyPolicy))
	}
	if got, want := away.setting("t", keyRetention), home.setting("t", keyRetention); got != want {
		t.Errorf("the standby has %s=%s, want the source's longer %s", keyRetention, got, want)
	}
}

func TestAStandbyForgetsItsPolicyOnceThatCompacts(t *testing.T) {
	home, away := startFixture(t), startFixture(t)
	home.create("t", 1)
	home.produce("t", 0, "a")
	copyOnce(home, away, Options{KeepHistory: true, Config: map[string]string{keyPolicy: "delete"}})
	home.switchTo(away)
	away.alter("t", pulsemq.TopicChange{Set: map[string]string{keyPolicy: "compact"}})
	copyOnce(away, home, Options{})
	away.switchTo(home)
	home.alter("t", pulsemq.TopicChange{Set: map[string]string{keyPolicy: "delete"}})
	copyOnce(home, away, Options{})
	if got := away.setting("t", keyPolicy); got != "delete" {
		t.Errorf("the standby has %s=%s, want the source's delete", keyPolicy, got)
	}
}

func TestAMigrationsConfigDoesNotUndoALaterChangeInAFailback(t *testing.T) {
	const keyRetention = "retention.ms"
	old, home, away := startFixture(t), startFixture(t), startFixture(t)
	old.create("t", 1)
	old.produce("t", 0, "a")
	copyOnce(old, home, Options{Config: map[string]string{keyRetention: "24h"}})
	home.force()
	copyOnce(home, away, Options{})
	home.switchTo(away)
	away.alter("t", pulsemq.TopicChange{Set: map[string]string{keyRetention: "720h"}})
	copyOnce(away, home, Options{})
	if got, want := home.setting("t", keyRetention), away.setting("t", keyRetention); got != want {
		t.Errorf("the old site has %s=%s, want %s", keyRetention, got, want)
	}
}

func TestAChoiceThatLosesMessagesNeedsAConfirmation(t *testing.T) {
	const keyTTL, keySize = "message.ttl.ms", "max.message.bytes"
	home, away := startFixture(t), startFixture(t)
	home.create("t", 1)
	home.produce("t", 0, "a", "b", "c")
	copyOnce(home, away, Options{})
	policy, ttl := away.setting("t", keyPolicy), away.setting("t", keyTTL)

	o := Options{Config: map[string]string{keyPolicy: "compact", keyTTL: "1h", keySize: "2MiB"}}
	m := runMirror(home, away, o)
	m.awaitState("t", StateMirroring, "--allow-data-loss")
	home.produce("t", 0, "d")
	away.awaitBounds("t", "0-4")
	m.stop()
	want := func(policy, ttl, own string) {
		t.Helper()
		for key, value := range map[string]string{keyPolicy: policy, keyTTL: ttl, keySize: "2MiB", keyOwnSettings: own} {
			if got := away.setting("t", key); got != value {
				t.Errorf("the standby has %s=%s, want %s", key, got, value)
			}
		}
	}
	want(policy, ttl, keySize)

	o.AllowDataLoss = true
	copyOnce(home, away, o)
	want("compact", "1h", keySize+","+keyPolicy+","+keyTTL)
}
