package proto

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/sha512"
	"hash"
	"slices"
)

// MechanismSCRAM512 is the SCRAM mechanism that many Kafka clients are configured for. PulseMQ's
// SDKs use MechanismSCRAM.
const MechanismSCRAM512 = "SCRAM-SHA-512"

// ScramHash returns the hash function of a SCRAM mechanism, or nil for any other name.
func ScramHash(mechanism string) func() hash.Hash {
	switch mechanism {
	case MechanismSCRAM:
		return sha256.New
	case MechanismSCRAM512:
		return sha512.New
	}
	return nil
}

// SetKeys derives the verifier's keys from the salted password (RFC 5802, section 3). The mechanism
// must be a SCRAM mechanism.
func (v *AccessVerifier) SetKeys(saltedPassword []byte) {
	newHash := ScramHash(v.Mechanism)
	sign := func(text string) []byte {
		mac := hmac.New(newHash, saltedPassword)
		mac.Write([]byte(text))
		return mac.Sum(nil)
	}
	stored := newHash()
	stored.Write(sign("Client Key"))
	v.StoredKey, v.ServerKey = stored.Sum(nil), sign("Server Key")
}

// AllVerifiers returns the password's verifiers, including the one in its fixed fields.
func (s *AccessSecret) AllVerifiers() []AccessVerifier {
	var all []AccessVerifier
	if len(s.Salt) > 0 {
		all = append(all, AccessVerifier{Mechanism: MechanismSCRAM, Iterations: ScramIterations,
			Salt: s.Salt, StoredKey: s.StoredKey, ServerKey: s.ServerKey})
	}
	return append(all, s.Verifiers...)
}

// Verifier returns the password's verifier for a mechanism, or nil.
func (s *AccessSecret) Verifier(mechanism string) *AccessVerifier {
	for _, v := range s.AllVerifiers() {
		if v.Mechanism == mechanism {
			return &v
		}
	}
	return nil
}

// SetVerifier replaces the verifier of a mechanism. A verifier without a salt removes it. Copies of
// the secret are not affected.
func (s *AccessSecret) SetVerifier(v AccessVerifier) {
	s.Verifiers = slices.DeleteFunc(slices.Clone(s.Verifiers),
		func(old AccessVerifier) bool { return old.Mechanism == v.Mechanism })
	if v.Mechanism == MechanismSCRAM {
		s.Salt, s.StoredKey, s.ServerKey = nil, nil, nil
		if len(v.Salt) == ScramSaltBytes && v.Iterations == ScramIterations {
			s.Salt, s.StoredKey, s.ServerKey = v.Salt, v.StoredKey, v.ServerKey
			return
		}
	}
	if len(v.Salt) > 0 {
		s.Verifiers = append(s.Verifiers, v)
	}
}
