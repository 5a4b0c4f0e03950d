package apply

import (
	"context"
	"crypto/pbkdf2"
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

// drift is a change that an administrator makes by hand. The broker may reject it. One of the functions is set.
type drift struct {
	text   string
	native func(context.Context, *pulsemq.Admin) error
	kafka  func(context.Context, kmsg.Requestor) error
}

func (g *generator) drift() drift {
	return pick(g, []func() drift{
		g.alterTopic, g.alterTopic, g.kafkaAlterTopic, g.createTopic, g.deleteTopic, g.growTopic, g.changeSchedule,
		g.alterGroup, g.alterGroup, g.startGroup,
		g.changePrincipal, g.changePrincipal, g.disable, g.createACL, g.createACL, g.createACL, g.kafkaDeleteACLs,
		g.kafkaSetQuota, g.kafkaSetPassword, g.changeAdministrator,
	})()
}

func (g *generator) alterTopic() drift {
	name, s := pick(g, topicNames), g.topicSetting()
	change := pulsemq.TopicChange{Set: map[string]string{s.key: pick(g, s.values)}}
	if config := g.sectionOf(name)[name].Config; len(config) > 0 && g.chance(25) {
		change = pulsemq.TopicChange{Unset: []string{pick(g, sortedKeys(config))}}
	}
	return drift{text: fmt.Sprintf("alter topic %s: set %v, unset %v", name, change.Set, change.Unset),
		native: func(ctx context.Context, a *pulsemq.Admin) error {
			change.AllowDataLoss = true
			_, err := a.AlterTopic(ctx, name, change)
			return err
		}}
}

func (g *generator) kafkaAlterTopic() drift {
	name, s := pick(g, topicNames), pick(g, []setting{cleanupPolicy,
		{"retention.ms", []string{"3600000", "604800000", "-1"}}, {"retention.bytes", []string{"16777216", "-1"}},
		{"min.insync.replicas", []string{"1"}}, {"compression.type", []string{"producer"}}})
	value := pick(g, s.values)
	return drift{text: fmt.Sprintf("alter topic %s: set %s=%s", name, s.key, value),
		kafka: func(ctx context.Context, k kmsg.Requestor) error {
			request := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
				ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name,
				Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: s.key, Value: &value}}}}}
			return kerr.ErrorForCode(must(request.RequestWith(ctx, k)).Resources[0].ErrorCode)
		}}
}

// eitherProtocol keeps one of a drift's two functions.
func (g *generator) eitherProtocol(d drift) drift {
	if g.chance(50) {
		d.native = nil
	} else {
		d.kafka = nil
	}
	return d
}

func (g *generator) createTopic() drift {
	return g.createTopicNamed(pick(g, append(slices.Clone(topicNames), "scratch", "scratch", deadLetterTopic)))
}

func (g *generator) createTopicNamed(name string) drift {
	return g.eitherProtocol(drift{"create topic " + name,
		func(ctx context.Context, a *pulsemq.Admin) error {
			_, err := a.CreateTopic(ctx, pulsemq.TopicSpec{Name: name, Partitions: 1})
			return err
		},
		func(ctx context.Context, k kmsg.Requestor) error {
			request := kmsg.NewPtrCreateTopicsRequest()
			request.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: 1, ReplicationFactor: -1}}
			return kerr.ErrorForCode(must(request.RequestWith(ctx, k)).Topics[0].ErrorCode)
		}})
}

func (g *generator) deleteTopic() drift {
	name := pick(g, topicNames)
	return g.eitherProtocol(drift{"delete topic " + name,
		func(ctx context.Context, a *pulsemq.Admin) error {
			_, err := a.DeleteTopic(ctx, name)
			return err
		},
		func(ctx context.Context, k kmsg.Requestor) error {
			request := kmsg.NewPtrDeleteTopicsRequest()
			request.TopicNames, request.Topics = []string{name}, []kmsg.DeleteTopicsRequestTopic{{Topic: &name}}
			return kerr.ErrorForCode(must(request.RequestWith(ctx, k)).Topics[0].ErrorCode)
		}})
}

func (g *generator) growTopic() drift {
	name := pick(g, topicNames)
	g.partitions[name]++
	count := g.partitions[name]
	return g.eitherProtocol(drift{fmt.Sprintf("grow topic %s to %d partitions", name, count),
		func(ctx context.Context, a *pulsemq.Admin) error {
			_, err := a.AlterTopic(ctx, name, pulsemq.TopicChange{Partitions: count, AllowDataLoss: true})
			return err
		},
		func(ctx context.Context, k kmsg.Requestor) error {
			request := kmsg.NewPtrCreatePartitionsRequest()
			request.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: name, Count: int32(count)}}
			return kerr.ErrorForCode(must(request.RequestWith(ctx, k)).Topics[0].ErrorCode)
		}})
}

func (g *generator) changeSchedule() drift {
	topic, name, s := pick(g, topicNames), pick(g, scheduleNames), g.schedule()
	if g.chance(30) {
		return drift{text: fmt.Sprintf("delete schedule %s of topic %s", name, topic),
			native: func(ctx context.Context, a *pulsemq.Admin) error {
				_, err := a.DeleteSchedule(ctx, topic, name)
				return err
			}}
	}
	return drift{text: fmt.Sprintf("set schedule %s of topic %s: %s", name, topic, describeSchedule(s.native(topic, name))),
		native: func(ctx context.Context, a *pulsemq.Admin) error {
			_, err := a.SetSchedule(ctx, s.native(topic, name))
			return err
		}}
}

func (g *generator) alterGroup() drift {
	name, s := pick(g, groupNames), g.groupSetting()
	if g.chance(15) {
		s = pick(g, temporaryGroupSettings)
	}
	change := pulsemq.QueueChange{Set: map[string]string{s.key: pick(g, s.values)}}
	if g.chance(20) {
		change = pulsemq.QueueChange{Unset: []string{s.key}}
	}
	change.AllowDataLoss = true
	return drift{text: fmt.Sprintf("alter group %s: set %v, unset %v", name, change.Set, change.Unset),
		native: func(ctx context.Context, a *pulsemq.Admin) error { return a.AlterQueue(ctx, name, change) }}
}

func (g *generator) startGroup() drift {
	name, topic := pick(g, groupNames), pick(g, topicNames)
	return drift{text: fmt.Sprintf("start group %s on topic %s", name, topic),
		native: func(ctx context.Context, a *pulsemq.Admin) error {
			_, err := a.CreateQueue(ctx, pulsemq.QueueSpec{Name: topic, Group: name, KeepTopic: true})
			return err
		}}
}

func accessDrift(changes ...proto.AccessChange) drift {
	var texts []string
	for _, c := range changes {
		texts = append(texts, strings.TrimPrefix(c.Principal+": "+access.ChangeText(&c), ": "))
	}
	return drift{text: strings.Join(texts, "; "),
		native: func(ctx context.Context, a *pulsemq.Admin) error { return a.AlterAccess(ctx, changes...) }}
}

func (g *generator) changePrincipal() drift {
	grant, role := must(access.ParseGrant(pick(g, grants))), pick(g, append(slices.Clone(roleNames), "role:operator"))
	c := pick(g, []proto.AccessChange{
		{Op: proto.AccessOpCreate}, {Op: proto.AccessOpDelete}, {Op: proto.AccessOpEnable},
		{Op: proto.AccessOpGrant, Grant: grant}, {Op: proto.AccessOpGrant, Grant: grant}, {Op: proto.AccessOpRevoke, Grant: grant},
		{Op: proto.AccessOpAssign, Role: role}, {Op: proto.AccessOpUnassign, Role: role},
		{Op: proto.AccessOpSetQuota, Quota: &proto.AccessQuota{Connections: 3000}},
	})
	c.Principal = pick(g, slices.Concat(clientNames, roleNames))
	return accessDrift(c)
}

func (g *generator) disable() drift {
	return accessDrift(proto.AccessChange{Op: proto.AccessOpDisable, Principal: pick(g, append(slices.Clone(userNames), tokenName))})
}

func (g *generator) createACL() drift {
	return g.addACL(g.acl(pick(g, []string{"allow", "deny", "deny"})).native(pick(g, aclPrincipals)))
}

// deployerACLForAHost returns a deny for the deployer's host, or an allow for other hosts.
func (g *generator) deployerACLForAHost() drift {
	a := pick(g, []acl{{Effect: "deny", Host: "127.0.0.0/8"}, {Effect: "allow", Host: "10.0.0.0/8"}})
	a.Operation, a.Resource, a.Name = pick(g, []string{"read", "write"}), pick(g, []string{"topic", "topic", "group"}), "*"
	return g.addACL(a.native("User:" + shortName(deployer)))
}

// inheritDeny lets a client read all topics, and returns the changes that deny it one topic and a dead-letter topic.
// The file may leave that dead-letter topic out, or ask for another one, as it does for a queue.
func (g *generator) inheritDeny() []drift {
	const readAll = "consume on topic:*"
	name, topic, group := pick(g, clientNames), pick(g, topicNames), pick(g, groupNames)
	if p := g.file.Access[name]; !slices.Contains(p.Grants, readAll) {
		p.Grants = append(p.Grants, readAll)
		g.file.Access[name] = p
	}
	if _, hasQueue := g.file.Queues[queueName]; hasQueue && g.chance(50) {
		topic = queueName
	}
	set := map[string]string{deadLetterKey: deadLetterTopic}
	route := drift{text: fmt.Sprintf("alter topic %s: set %v", topic, set), native: func(ctx context.Context, a *pulsemq.Admin) error {
		_, err := a.AlterTopic(ctx, topic, pulsemq.TopicChange{Set: set})
		return err
	}}
	if g.chance(30) {
		route = drift{text: fmt.Sprintf("alter group %s: set %v", group, set), native: func(ctx context.Context, a *pulsemq.Admin) error {
			return a.AlterQueue(ctx, group, pulsemq.QueueChange{Set: set})
		}}
	}
	deny := acl{Effect: "deny", Operation: "read", Resource: "topic", Name: topic, Host: pick(g, []string{"*", "127.0.0.0/8"})}
	// A deny for another host doesn't replace the inherited one.
	elsewhere := acl{Effect: "deny", Operation: "read", Resource: "topic", Name: deadLetterTopic, Host: "192.0.2.1"}
	spelling := strings.ToUpper(name[:1]) + name[1:]
	return []drift{g.createTopicNamed(deadLetterTopic), route, g.addACL(deny.native(spelling)), g.addACL(elsewhere.native(spelling)),
		accessDrift(proto.AccessChange{Op: proto.AccessOpGrant, Principal: name, Grant: must(access.ParseGrant(readAll))})}
}

func (g *generator) addACL(a pulsemq.ACL) drift {
	d := accessDrift(proto.AccessChange{Op: proto.AccessOpAddACL, ACL: &a})
	d.kafka = func(ctx context.Context, k kmsg.Requestor) error {
		creation := kmsg.CreateACLsRequestCreation{Principal: a.Principal, Host: a.Host, ResourceName: a.Name,
			ResourceType: kmsg.ACLResourceType(a.Resource), Operation: kmsg.ACLOperation(a.Operation),
			ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral, PermissionType: kmsg.ACLPermissionTypeAllow}
		if a.Prefix {
			creation.ResourcePatternType = kmsg.ACLResourcePatternTypePrefixed
		}
		if a.Deny {
			creation.PermissionType = kmsg.ACLPermissionTypeDeny
		}
		request := kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{creation}}
		return kerr.ErrorForCode(must(request.RequestWith(ctx, k)).Results[0].ErrorCode)
	}
	return g.eitherProtocol(d)
}

// kafkaDeleteACLs also deletes grants, which Kafka's tools see as ACLs.
func (g *generator) kafkaDeleteACLs() drift {
	name, operation := pick(g, aclPrincipals), pick(g, []kmsg.ACLOperation{kmsg.ACLOperationRead, kmsg.ACLOperationWrite})
	return drift{text: fmt.Sprintf("delete the %v ACLs of %s", operation, name),
		kafka: func(ctx context.Context, k kmsg.Requestor) error {
			request := kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{{Principal: &name, Operation: operation,
				ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
				PermissionType: kmsg.ACLPermissionTypeAny}}}
			return kerr.ErrorForCode(must(request.RequestWith(ctx, k)).Results[0].ErrorCode)
		}}
}

func (g *generator) kafkaSetQuota() drift {
	user, key := shortName(pick(g, userNames)), pick(g, []string{"producer_byte_rate", "consumer_byte_rate"})
	const bytesPerSecond = 123456789
	return drift{text: "set the quota " + key + "=" + strconv.Itoa(bytesPerSecond) + " of user " + user,
		kafka: func(ctx context.Context, k kmsg.Requestor) error {
			request := kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
				Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user", Name: &user}},
				Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: key, Value: bytesPerSecond}}}}}
			return kerr.ErrorForCode(must(request.RequestWith(ctx, k)).Entries[0].ErrorCode)
		}}
}

// These are Kafka's numbers for the SCRAM mechanisms.
const (
	kafkaScramSHA256 = 1
	kafkaScramSHA512 = 2
)

// kafkaSetPassword creates the user if there is none.
func (g *generator) kafkaSetPassword() drift {
	user := shortName(pick(g, userNames))
	return drift{text: "set the password of user " + user,
		kafka: func(ctx context.Context, k kmsg.Requestor) error {
			const iterations = 4096
			salt := []byte("the salt of " + user + " in tests")
			request := kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{{
				Name: user, Mechanism: kafkaScramSHA256, Iterations: iterations, Salt: salt,
				SaltedPassword: must(pbkdf2.Key(sha256.New, password, salt, iterations, sha256.Size))}}}
			return kerr.ErrorForCode(must(request.RequestWith(ctx, k)).Results[0].ErrorCode)
		}}
}

// changeAdministrator often concerns the only administrator who can sign in.
func (g *generator) changeAdministrator() drift {
	i := g.IntN(len(adminNames))
	name, other := adminNames[i], adminNames[1-i]
	remove := pick(g, []proto.AccessChange{{Op: proto.AccessOpDelete}, {Op: proto.AccessOpDisable},
		{Op: proto.AccessOpUnassign, Role: "role:admin"}})
	remove.Principal = name
	return pick(g, []drift{
		accessDrift(remove),
		accessDrift(proto.AccessChange{Op: proto.AccessOpCreate, Principal: other},
			proto.AccessChange{Op: proto.AccessOpAssign, Principal: other, Role: "role:admin"}, remove),
		{text: "delete the password of " + name, kafka: func(ctx context.Context, k kmsg.Requestor) (err error) {
			for _, mechanism := range []int8{kafkaScramSHA512, kafkaScramSHA256} { // the connection uses the last one
				request := kmsg.AlterUserSCRAMCredentialsRequest{Deletions: []kmsg.AlterUserSCRAMCredentialsRequestDeletion{
					{Name: shortName(name), Mechanism: mechanism}}}
				err = kerr.ErrorForCode(must(request.RequestWith(ctx, k)).Results[0].ErrorCode)
			}
			return err
		}},
	})
}
