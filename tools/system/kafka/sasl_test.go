package kafka

import (
	"encoding/binary"
	"errors"
	"io"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// loginBare authenticates with SCRAM after SaslHandshake version 0, without request headers.
func (c conn) loginBare(user, password string) error {
	handshake := c.ask(&kmsg.SASLHandshakeRequest{Mechanism: "SCRAM-SHA-256"})
	must(c.t, kerr.ErrorForCode(handshake.(*kmsg.SASLHandshakeResponse).ErrorCode))
	session, message, err := scram.Auth{User: user, Pass: password}.AsSha256Mechanism().
		Authenticate(within(c.t), "")
	for done := false; !done && err == nil; {
		_, err = c.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(message))), message...))
		must(c.t, err)
		var size uint32
		if err := binary.Read(c, binary.BigEndian, &size); err != nil {
			return err
		}
		reply := make([]byte, size)
		_, err = io.ReadFull(c, reply)
		must(c.t, err)
		done, message, err = session.Challenge(reply)
	}
	return err
}

func TestSASLHandshakeVersion0(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	c := s.dial()
	must(t, c.loginBare("app", s.secret))
	c.ask(&kmsg.MetadataRequest{Version: 1})
	if err := s.dial().loginBare("app", "not-the-password"); err == nil {
		t.Error("a wrong password is accepted")
	}
}

// Clients get their credentials before authentication becomes required, and then keep running.
func TestEnableAuthenticationWithoutDowntime(t *testing.T) {
	t.Parallel()
	s := startSecured(t, "security.login=none")
	s.dial().ask(&kmsg.MetadataRequest{Version: 1})
	app := s.as(kgo.DialTLSConfig(s.tls),
		kgo.SASL(scram.Auth{User: "app", Pass: s.secret}.AsSha512Mechanism()))
	producer, consumer := newClient(t, app), newMember(t, app, "app")
	createTopic(t, producer, "orders", 1) // without a grant
	err := newClient(t, s.as(s.login("app", "not-the-password")...)).Ping(within(t))
	if !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("a wrong password: %v", err)
	}
	s.pulsectl("", "grant", "produce", "orders", "--to", "app")
	s.pulsectl("", "grant", "consume", "orders", "--as", "billing", "--to", "app")
	pass := func(value string) {
		must(t, producer.ProduceSync(within(t),
			&kgo.Record{Topic: "orders", Value: []byte(value)}).FirstErr())
		consume(t, consumer, value)
	}
	pass("before")

	s.Set("security.login=required")
	s.restart()
	pass("after")
	if _, err := s.dial().try(&kmsg.MetadataRequest{Version: 1}); err == nil {
		t.Error("a client without credentials is still served")
	}
}
