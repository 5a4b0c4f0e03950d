package kafka

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

// scramMechanisms are indexed by Kafka's number for them.
var scramMechanisms = []string{1: proto.MechanismSCRAM, 2: proto.MechanismSCRAM512}

// verifiersOf returns the verifiers of a user's current password. The user may be nil.
func verifiersOf(user *access.Entry) []proto.AccessVerifier {
	if user == nil || len(user.Secrets) == 0 {
		return nil
	}
	return user.Secrets[0].AllVerifiers()
}

// allowUsers is allowAccess for the SCRAM requests, which have no code for disabled security.
func (s *session) allowUsers(permission proto.Right) (int16, *string) {
	e := s.allowAccess(permission)
	if e != nil {
		return int16(codeClusterNotAllowed), &e.Text
	}
	return errorOf(nil)
}

func (s *session) describeSCRAMUsers(m *kmsg.DescribeUserSCRAMCredentialsRequest) {
	response, policy := &kmsg.DescribeUserSCRAMCredentialsResponse{}, s.policy()
	if response.ErrorCode, response.ErrorMessage = s.allowUsers(access.ListACLs); response.ErrorCode != 0 {
		s.respond(response)
		return
	}
	var names []string
	for _, user := range m.Users {
		names = append(names, user.Name)
	}
	for _, e := range policy.Entries() {
		if len(m.Users) == 0 && len(e.Secrets) > 0 {
			names = append(names, strings.TrimPrefix(e.Name, access.User))
		}
	}
	for _, name := range distinct(names, itself) {
		result := kmsg.DescribeUserSCRAMCredentialsResponseResult{User: name}
		for _, v := range verifiersOf(policy.Entry(access.User + name)) {
			result.CredentialInfos = append(result.CredentialInfos,
				kmsg.DescribeUserSCRAMCredentialsResponseResultCredentialInfo{
					Mechanism:  int8(slices.Index(scramMechanisms, v.Mechanism)),
					Iterations: int32(v.Iterations)})
		}
		if result.CredentialInfos == nil {
			result.ErrorCode = int16(codeResourceNotFound)
			result.ErrorMessage = new("the user does not exist or has no password")
		}
		response.Results = append(response.Results, result)
	}
	s.respond(response)
}

// userChange holds a request's changes to one user, which are applied atomically.
type userChange struct {
	result    kmsg.AlterUserSCRAMCredentialsResponseResult
	verifiers []proto.AccessVerifier // one without a salt is a deletion
}

// reject keeps the first error.
func (u *userChange) reject(c code, why string) {
	if u.result.ErrorCode == 0 {
		u.result.ErrorCode, u.result.ErrorMessage = int16(c), &why
	}
}

// verifier adds a verifier for a mechanism. It returns nil if the user's change is rejected.
func (u *userChange) verifier(number int8) *proto.AccessVerifier {
	switch problem := access.NameProblem(access.User + u.result.User); {
	case problem != "":
		u.reject(codeUnacceptableCredential, problem)
	case number < 1 || int(number) >= len(scramMechanisms):
		u.reject(codeUnsupportedMechanism, "the mechanism must be SCRAM-SHA-256 or SCRAM-SHA-512")
	case hasMechanism(u.verifiers, scramMechanisms[number]):
		u.reject(codeDuplicateResource, "the request changes the same credential twice")
	}
	if u.result.ErrorCode != 0 {
		return nil
	}
	u.verifiers = append(u.verifiers, proto.AccessVerifier{Mechanism: scramMechanisms[number]})
	return &u.verifiers[len(u.verifiers)-1]
}

func hasMechanism(verifiers []proto.AccessVerifier, mechanism string) bool {
	return slices.ContainsFunc(verifiers,
		func(v proto.AccessVerifier) bool { return v.Mechanism == mechanism })
}

func (u *userChange) upsert(m *kmsg.AlterUserSCRAMCredentialsRequestUpsertion) {
	v := u.verifier(m.Mechanism)
	if v == nil {
		return
	}
	v.Salt, v.Iterations = m.Salt, uint32(max(m.Iterations, 0))
	v.SetKeys(m.SaltedPassword)
	if e := access.CheckVerifier(v); e != nil {
		u.reject(codeUnacceptableCredential, e.Text)
	} else if len(m.SaltedPassword) != len(v.StoredKey) {
		u.reject(codeUnacceptableCredential,
			"the salted password has the wrong length: derive it with PBKDF2 and the mechanism's hash")
	}
}

// removesAll reports whether the change deletes all of a user's current SCRAM verifiers, which
// would leave the user without a password.
func (u *userChange) removesAll(current []proto.AccessVerifier) bool {
	return len(u.verifiers) == len(current) && !slices.ContainsFunc(u.verifiers,
		func(v proto.AccessVerifier) bool { return len(v.Salt) > 0 })
}

func (s *session) alterSCRAMUsers(m *kmsg.AlterUserSCRAMCredentialsRequest) {
	denied, why := s.allowUsers(proto.RightSecure)
	var users []*userChange
	byName, policy := make(map[string]*userChange), s.policy()
	user := func(name string) *userChange {
		if byName[name] == nil {
			byName[name] = &userChange{result: kmsg.AlterUserSCRAMCredentialsResponseResult{
				User: name, ErrorCode: denied, ErrorMessage: why}}
			users = append(users, byName[name])
		}
		return byName[name]
	}
	for _, d := range m.Deletions {
		u, current := user(d.Name), verifiersOf(policy.Entry(access.User+d.Name))
		if v := u.verifier(d.Mechanism); v != nil && !hasMechanism(current, v.Mechanism) {
			u.reject(codeResourceNotFound, "the user has no "+v.Mechanism+" credential")
		}
	}
	for i := range m.Upsertions {
		user(m.Upsertions[i].Name).upsert(&m.Upsertions[i])
	}
	var edit accessEdit
	for _, u := range users {
		name := access.User + u.result.User
		if name == s.conn.Principal.Name && u.removesAll(verifiersOf(policy.Entry(name))) {
			u.reject(codeInvalidRequest, "you cannot delete your own last credential: ask another administrator")
		}
		for i := 0; u.result.ErrorCode == 0 && i < len(u.verifiers); i++ {
			edit.add(proto.AccessChange{Op: proto.AccessOpSetVerifier, Principal: name,
				Verifier: &u.verifiers[i]})
		}
	}
	s.applyEdit(&edit, func(failed map[string]*proto.Error) {
		response := &kmsg.AlterUserSCRAMCredentialsResponse{}
		for _, u := range users {
			if e := failed[access.User+u.result.User]; e != nil {
				u.reject(codeOf(e), e.Text)
			}
			response.Results = append(response.Results, u.result)
		}
		s.respond(response)
	})
}
