package mirror

import (
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func TestAStandbyRemembersItsChoicesThroughASwitchAndBack(t *testing.T) {
	const keySize = "max.message.bytes"
	home, away := startFixture(t), startFixture(t)
	home.create("t", 1)
	home.produce("t", 0, "a", "b", "c")
	copyOnce(home, away, Options{KeepHistory: true, Config: map[string]string{keySize: "200KiB"}})
	home.trim("t", 2)
	home.switchTo(away)

	copyOnce(away, home, Options{})
	if keep, own := home.setting("t", keyKeepHistory), home.setting("t", keyOwnSettings); keep != "false" || own != "" {
		t.Errorf("the other site has got the choices %q and %q", keep, own)
	}
	away.switchTo(home)
	home.alter("t", pulsemq.TopicChange{Set: map[string]string{keySize: "100KiB"}})
	home.produce("t", 0, "d")
	m := runMirror(home, away, Options{})
	m.awaitCheckpoint()
	m.awaitRounds(3)
	bounds, err := away.bounds("t")
	if must(t, err); bounds != "0-4" || away.setting("t", keySize) != "200KiB" {
		t.Errorf("the standby has the offsets %s and %s=%s, want 0-4 and 200KiB", bounds, keySize, away.setting("t", keySize))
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
