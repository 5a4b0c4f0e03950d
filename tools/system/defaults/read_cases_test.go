package defaults

// A listing is a set of calls whose output must name a fixture.
type listing struct {
	names call
	calls []call
}

// The open transaction comes last, because a backup would wait for it.
var listings = []listing{
	{"$log", []call{`pulsectl topic list`, `pulsectl export`, `pulsectl backup $path`, `pulsectl scrub status`, `pulsectl cluster partitions`,
		`GET /topics`, `GET /cluster/partitions?match=$log`, `Admin.Topics`, `Admin.ListTopics`, `Admin.DescribeReplicas`}},
	{"$log", []call{`pulsectl group list`, `pulsectl group lag`, `pulsectl group describe $log`, `GET /groups`, `GET /groups/$log`,
		`GET /topics/$log/groups`, `Admin.ListGroups`, `Admin.GroupOffsets "$log"`, `Admin.GroupOffsetsIn "$log", "$log"`}},
	{"$jobs", []call{`pulsectl queue list`, `pulsectl queue describe $jobs`, `pulsectl queue retries $jobs`, `pulsectl dlq list`,
		`GET /queues`, `GET /dead-letters`, `GET /groups/$jobs/retries`,
		`Admin.DescribeQueue "$jobs"`, `Admin.DescribeQueueIn "$jobs", "$jobs"`, `Admin.RetryingJobs "$jobs"`}},
	{"$plain", []call{`pulsectl queue failed $plain`, `GET /groups/$plain/dead`, `GET /groups/$plain/failed`}},
	{"$ordered", []call{`pulsectl queue config`, `Admin.ConfiguredQueues`}},
	{"nightly", []call{`pulsectl cron list $later`, `pulsectl export`, `GET /topics/$later/schedules`, `Admin.DescribeScheduled "$later", 10, null`}},
	{"reminder", []call{`pulsectl scheduled list $later`, `GET /topics/$later/scheduled`}},
	{"$role", []call{`pulsectl role list`}},
	{"$user", []call{`pulsectl user list`, `pulsectl quota list`, `pulsectl access list`, `pulsectl access acl list`, `pulsectl access export`,
		`pulsectl export`, `pulsectl access who see $log`, `GET /access`, `GET /acls`, `GET /quotas`,
		`Admin.ACLs`, `Admin.DescribeAccess`, `Admin.DescribeAccessWithACLs`, `Admin.DescribeAccessWithVerifiers`, `Admin.DescribeAccessForReview`}},
	{"$transaction", []call{`pulsectl transaction list`, `GET /transactions`, `Admin.ListTransactions true`}},
}

// descriptions are the other calls that change nothing. They must succeed for an administrator.
var descriptions = []call{
	`pulsectl consume $log`, `pulsectl topic describe $log`, `pulsectl topic damage $log`, `pulsectl topic keys $table`, `pulsectl topic offsets $log`,
	`pulsectl group members $log`, `pulsectl scheduled describe $later`, `pulsectl transaction describe $transaction`,
	`pulsectl dlq peek $jobs.dead`, `pulsectl queue job $jobs/0@2`, `pulsectl diff -f $clusterFile`,
	`pulsectl cluster info`, `pulsectl cluster nodes`, `pulsectl cluster preferences`, `pulsectl cluster voters`, `pulsectl upgrade status`,
	`pulsectl connections`, `pulsectl events`, `pulsectl top --count 1`, `pulsectl access whoami`, `pulsectl access explain ops consume $log`,

	`GET /brokers`, `GET /brokers/1/settings`, `GET /brokers/1/restart`, `GET /cluster`, `GET /connections`, `GET /events`, `GET /overview`, `GET /session`,
	`GET /dead-letters/$jobs.dead`, `GET /dead-letters/$jobs.dead/messages`, `GET /groups/$jobs/failed`, `GET /groups/$jobs/settings`,
	`GET /groups/$jobs/jobs/$jobs/0/2`, `GET /topics/$log`, `GET /topics/$table/keys`, `GET /topics/$log/messages`, `GET /topics/$log/messages/0/1`,
	`GET /topics/$later/schedules/nightly`, `GET /transactions/$escapedTransaction`,

	`Admin.DescribeTopic "$log"`, `Admin.AwaitLeaders "$log"`, `Admin.ListOffsets "$log", {}`, `Admin.ReadBatches "$log", 0, 0`, `Admin.ReadBatch "$log", 0, 0`,
	`Admin.DescribeGroup "$log"`, `Admin.ReadGroupOffsets "$log", {"$log": [0]}`, `Admin.QueueConfig "$jobs"`, `Admin.DescribeDeadLetters "$jobs.dead", 0`,
	`Admin.FindJob {"Topic": "$jobs", "Group": "$jobs", "Offset": 2}`, `Admin.DescribeTransaction "$transaction"`, `Admin.DescribeCaller`,
	`Admin.Brokers`, `Admin.DescribeCluster`, `Admin.DescribeBroker 1, "settings", null`, `Admin.CanImport`, `Admin.CheckSupported`,
	`Admin.TopicChangeLoss "$jobs", {"Set": {"message.ttl.ms": "1s"}}`, `Admin.QueueChangeLoss "$ordered", {"Unset": ["order"]}`,
	`Admin.PlanCluster "$single"`, `Admin.PreviewCluster "$single"`,
}

// checks change nothing either, but may report a finding or that there is nothing to show.
var checks = []call{
	`pulsectl health`, `pulsectl cluster health`, `pulsectl cluster can-stop 2`, `pulsectl upgrade check`, `pulsectl upgrade next --to 99.0`,
	`pulsectl access diff -f $accessFile`, `pulsectl remote status`,
	`GET /health`, `GET /history?series=produced`, `GET /remote`, `GET /topics/$log/remote`, `GET /sso`, `GET /replays/$new`, `GET /topics/$log/tail`,
	`GET /groups/$jobs/jobs/$jobs/id/$new`, `GET /groups/$jobs/jobs/$jobs/search/$new`,
	`Admin.DescribeRemote "$log"`, `Admin.WatchProducer 0, {}`,
}
