package access

import (
	"bytes"
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	// iterationsMax is Kafka's limit.
	iterationsMax = 16_384
	saltBytesMax  = 256
)

// WithoutExtraVerifiers returns changes in which each password has only its standard SCRAM-SHA-256
// verifier, which is all that can be stored below core.LevelSafeguards.
func WithoutExtraVerifiers(changes []proto.AccessChange) []proto.AccessChange {
	changes = slices.Clone(changes)
	for i, c := range changes {
		if c.Secret != nil && len(c.Secret.Salt) > 0 {
			standard := *c.Secret
			standard.Verifiers = nil
			changes[i].Secret = &standard
		}
	}
	return changes
}

// CheckVerifier returns an error if a verifier cannot be stored.
func CheckVerifier(v *proto.AccessVerifier) *proto.Error {
	newHash := proto.ScramHash(v.Mechanism)
	if newHash == nil {
		return errMechanism
	}
	switch size := newHash().Size(); {
	case v.Iterations < proto.ScramIterations || v.Iterations > iterationsMax:
		return invalid("invalid iteration count %d: must be %d to %d", v.Iterations,
			proto.ScramIterations, iterationsMax)
	case len(v.Salt) == 0 || len(v.Salt) > saltBytesMax:
		return invalid("the salt is %d bytes, but must be 1 to %d", len(v.Salt), saltBytesMax)
	case len(v.StoredKey) != size || len(v.ServerKey) != size:
		return invalid("a password for %s must be sent as a salt and two %d-byte keys", v.Mechanism,
			size)
	}
	return nil
}

var errMechanism = invalid("the mechanism must be %s or %s", proto.MechanismSCRAM,
	proto.MechanismSCRAM512)

func cloneVerifier(v proto.AccessVerifier) proto.AccessVerifier {
	v.Salt, v.StoredKey, v.ServerKey = bytes.Clone(v.Salt), bytes.Clone(v.StoredKey),
		bytes.Clone(v.ServerKey)
	return v
}

func (d *draft) setSecret(e *Entry, c *proto.AccessChange) *proto.Error {
	s, now := c.Secret, d.alteration.AtMs
	switch {
	case Kind(e.Name) != User:
		return invalid("only users have passwords, and %s is not a user", e.Name)
	case s == nil || len(s.AllVerifiers()) == 0 ||
		len(s.Salt) != 0 && len(s.Salt) != proto.ScramSaltBytes:
		return invalid("a password must be sent as a %d-byte salt and two 32-byte keys",
			proto.ScramSaltBytes)
	case c.KeepOldMs > keepOldMsMax:
		return invalid("the old password can be kept for at most a year, not %s",
			core.FormatMillis(int64(min(c.KeepOldMs, math.MaxInt64))))
	}
	secrets := []proto.AccessSecret{{CreatedMs: now}}
	for _, v := range s.AllVerifiers() {
		if err := CheckVerifier(&v); err != nil {
			return err
		}
		if secrets[0].Verifier(v.Mechanism) != nil {
			return invalid("the password has two verifiers for %s", v.Mechanism)
		}
		secrets[0].SetVerifier(cloneVerifier(v))
	}
	if c.KeepOldMs > 0 && len(e.Secrets) > 0 {
		old := e.Secrets[0]
		for _, v := range s.AllVerifiers() {
			was := old.Verifier(v.Mechanism)
			if was != nil && (!bytes.Equal(was.Salt, v.Salt) || was.Iterations != v.Iterations) {
				return invalid("the old and new passwords of %s must use the same salt and iteration count; get the current values with DESCRIBE_ACCESS",
					e.Name)
			}
		}
		old.ExpiresMs = now + c.KeepOldMs
		secrets = append(secrets, old)
	}
	e.Secrets = secrets
	return nil
}

// setVerifier sets or removes the password of one mechanism, as Kafka's tools do.
func (d *draft) setVerifier(e *Entry, v *proto.AccessVerifier) *proto.Error {
	switch {
	case Kind(e.Name) != User:
		return invalid("only users have passwords, and %s is not a user", e.Name)
	case v == nil:
		return invalid("set_verifier requires the verifier field")
	case proto.ScramHash(v.Mechanism) == nil:
		return errMechanism
	}
	var current proto.AccessSecret
	if len(e.Secrets) > 0 {
		current = e.Secrets[0]
	}
	if len(v.Salt)+len(v.StoredKey)+len(v.ServerKey) > 0 {
		if err := CheckVerifier(v); err != nil {
			return err
		}
		current.CreatedMs = d.alteration.AtMs
	}
	current.SetVerifier(cloneVerifier(*v))
	if e.Secrets = nil; len(current.AllVerifiers()) > 0 {
		e.Secrets = []proto.AccessSecret{current}
	}
	return nil
}

// withoutKeys returns a copy of a password that is safe to show.
func withoutKeys(s proto.AccessSecret) proto.AccessSecret {
	s.StoredKey, s.ServerKey, s.Verifiers = nil, nil, slices.Clone(s.Verifiers)
	for i := range s.Verifiers {
		s.Verifiers[i].StoredKey, s.Verifiers[i].ServerKey = nil, nil
	}
	return s
}

// hasKey reports whether a password has a verifier with this stored key.
func hasKey(s *proto.AccessSecret, storedKey []byte) bool {
	return len(s.Salt) > 0 && bytes.Equal(s.StoredKey, storedKey) ||
		slices.ContainsFunc(s.Verifiers,
			func(v proto.AccessVerifier) bool { return bytes.Equal(v.StoredKey, storedKey) })
}
