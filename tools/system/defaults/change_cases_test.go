package defaults

// A change is one thing that a user can do, with a call for each interface that offers it.
type change struct {
	calls []call
	done  effect // checked if a call succeeds

	deletes []string // the states of the messages that the call explicitly deletes or skips
	reveals bool     // the call returns or copies messages, so an administrator may make them readable with it

	// refusal says why the call may fail for an administrator. Without one, the call must succeed.
	refusal string
	// risky is set if the call may instead be refused until the caller confirms that it loses data.
	risky bool
	// flood sends more to $jobs or $plain after the call than the smallest size limit allows.
	flood bool
}

var everything = []string{finished, unread, failed, retrying, delayed, poison}

const (
	noBucket = "the site has no bucket"
	noSSO    = "the site has no identity provider"
	isUp     = "the node is running, and its replicas have nowhere to go"
)

var (
	topicExists = effect{`Admin.DescribeTopic "$new"`, `"Name":"$new"`}
	noLetters   = effect{`Admin.DescribeDeadLetters "$jobs.dead", 0`, `"Waiting":0`}
	noDeadJobs  = effect{`Admin.DescribeQueue "$plain"`, `"Dead":0`}
	noRetries   = effect{`Admin.DescribeQueue "$jobs"`, `"Delayed":0`}
	nothingDue  = effect{`Admin.DescribeScheduled "$later", 10, null`, `"Messages":null`}
	logHasMore  = effect{`Admin.DescribeTopic "$log"`, `"HighWatermark":[4-9]`}
)

var topicChanges = []change{
	{done: topicExists, calls: []call{
		`pulsectl topic create $new`, `apply {"topics": {"$new": {}}}`, `POST /topics {"name": "$new"}`, `Admin.CreateTopic {"Name": "$new"}`,
		`Admin.ApplyChanges {"Items": [{"Op": 0, "Name": "$new"}]}`}},
	{deletes: everything, done: effect{`Admin.DescribeTopic "$jobs"`, "UNKNOWN_TOPIC"}, calls: []call{
		`pulsectl topic delete $jobs`, `DELETE /topics/$jobs?execute=true`, `Admin.DeleteTopic "$jobs"`, `Admin.DeleteTopicID $jobsID`}},
	{deletes: []string{finished}, done: effect{`Admin.DescribeTopic "$log"`, `"LogStartOffset":1`}, calls: []call{
		`pulsectl topic trim $log -p 0 --before 1`, `POST /topics/$log/trim {"partition": 0, "before": "1", "execute": true}`,
		`Admin.DeleteRecords "$log", 0, 1`}},
	{done: logHasMore, calls: []call{
		`pulsectl produce $log < more`, `POST /topics/$log/messages {"messages": [{"value": "more"}]}`, `Admin.AppendBatch "$log", 0, "$log"`}},
	{refusal: "the topic is not a mirror", calls: []call{`Admin.MirrorBatches "$jobs", $jobsID, 0, []`}},
	{refusal: "nobody replies", calls: []call{`pulsectl request $log --reply-to $scratch --value ping --timeout 1s`}},
	{calls: []call{`pulsectl scrub start $log --wait`, `POST /topics/$log/verify`, `Admin.VerifyTopic "$log"`}},
	{done: effect{`Admin.DescribeTopic "$log"`, `"Key":"mirror","Value":"true"`}, calls: []call{`pulsectl mirror demote --topic $log --execute`}},
	{refusal: "the topic exists", calls: []call{`pulsectl restore $backup`}},
	{refusal: noBucket, calls: []call{
		`pulsectl remote flush $log`, `pulsectl remote verify $log`, `pulsectl remote resume $log --execute`,
		`POST /topics/$log/remote/flush {}`, `POST /topics/$log/remote/verify {}`, `POST /topics/$log/remote/resume {"execute": true}`,
		`POST /remote/flush {}`, `POST /remote/resume {"execute": true}`,
		`Admin.FlushRemote "$log"`, `Admin.VerifyRemote "$log"`, `Admin.ResumeRemote "$log"`}},
}

var groupChanges = []change{
	{done: effect{`Admin.GroupOffsets "$log"`, `"Committed":0`}, calls: []call{
		`pulsectl group seek $log --topic $log --to start --execute`, `POST /groups/$log/seek {"topic": "$log", "to": "start", "execute": true}`,
		`Admin.ReplaceGroupOffsets "$log", $offsetsJSON`, `Admin.ForceGroupOffsets "$log", $offsetsJSON`}},
	{deletes: []string{unread}, done: effect{`Admin.GroupOffsets "$log"`, `"Committed":3`}, calls: []call{
		`pulsectl group seek $log --topic $log --to end --execute`, `POST /groups/$log/seek {"topic": "$log", "to": "end", "execute": true}`,
		`Admin.SeekGroup "$log", "$log", {"0": 3}, false`, `pulsectl consume $log --group $log -n 2`}},
	{deletes: everything, done: effect{`Admin.ListGroups`, `!"$jobs"`}, calls: []call{
		`pulsectl group delete $jobs`, `DELETE /groups/$jobs?execute=true`, `Admin.DeleteGroup "$jobs"`}},
	{done: effect{`Admin.GroupOffsets "$log"`, `!"Committed":1`}, calls: []call{
		`pulsectl group leave $log --topic $log --execute`, `Admin.DeleteGroupOffsets "$log", "$log"`}},
	{done: effect{`Admin.DescribeTransaction "$transaction"`, `!"PartitionCount":1`}, calls: []call{
		`pulsectl transaction abort $transaction --execute`, `POST /transactions/$escapedTransaction/abort {"execute": true}`}},
	{done: effect{`Admin.ListTransactions true`, `!$scratch`}, calls: []call{`Admin.AbortTransaction $transactionJSON`}},
}

var queueChanges = []change{
	{done: effect{`Admin.DescribeQueue "$new"`, `"Topic":"$new"`}, calls: []call{
		`pulsectl queue create $new`, `apply {"queues": {"$new": {}}}`, `POST /queues {"name": "$new"}`, `Admin.CreateQueue {"Name": "$new"}`}},
	{risky: true, refusal: "the settings tests cover the confirmation", done: effect{`Admin.DescribeTopic "$jobs"`, `"Key":"message.ttl.ms","Value":"1(000|s)"`}, calls: []call{
		`pulsectl queue create $jobs --update --config message.ttl.ms=1s`,
		`POST /queues {"name": "$jobs", "update": true, "settings": {"message.ttl.ms": "1s"}}`,
		`Admin.CreateQueue {"Name": "$jobs", "Update": true, "Config": {"message.ttl.ms": "1s"}}`}},
	{refusal: "the queue exists with another setting", done: effect{`Admin.DescribeTopic "$jobs"`, `"Key":"queue.window.max","Value":"500"`}, calls: []call{
		`pulsectl queue create $jobs --config queue.window.max=500`, `POST /queues {"name": "$jobs", "settings": {"queue.window.max": "500"}}`,
		`Admin.CreateQueue {"Name": "$jobs", "Config": {"queue.window.max": "500"}}`}},
	{done: effect{`Admin.QueueConfig "$jobs"`, `"paused","Value":"true"`}, calls: []call{
		`pulsectl queue pause $jobs`, `POST /groups/$jobs/pause`, `Admin.PauseQueue "$jobs"`}},
	{done: effect{`Admin.QueueConfig "$paused"`, `"paused","Value":"false"`}, calls: []call{
		`pulsectl queue resume $paused`, `POST /groups/$paused/resume`, `Admin.ResumeQueue "$paused"`}},
	{deletes: everything, done: effect{`Admin.DescribeQueue "$jobs"`, `"Available":0`}, calls: []call{`pulsectl queue purge $jobs --execute`}},
	{deletes: everything, done: noDeadJobs, calls: []call{
		`pulsectl group seek $plain --topic $plain --to end --execute`, `Admin.PurgeQueue "$plain", "$plain", {"0": 3}, false`}},
	{done: noRetries, calls: []call{
		`pulsectl queue retry $jobs --all --execute`, `POST /groups/$jobs/retry {"all": true, "execute": true}`, `Admin.RetryNow "$jobs", "$jobs", 0, 0, 9`}},
	{deletes: []string{retrying}, done: noRetries, calls: []call{
		`pulsectl queue cancel $jobs --all --execute`, `POST /groups/$jobs/cancel {"all": true, "execute": true}`,
		`Admin.CancelRetries "$jobs", "$jobs", 0, 0, 9`}},
	{done: noDeadJobs, calls: []call{
		`pulsectl queue requeue $plain --execute`, `POST /groups/$plain/requeue {"execute": true}`,
		`POST /groups/$plain/failed/retry {"all": true, "execute": true}`, `Admin.RequeueDead "$plain", "$plain", 0, 0, 9`}},
	{deletes: []string{failed}, done: noDeadJobs, calls: []call{
		`pulsectl queue discard $plain --execute`, `POST /groups/$plain/discard {"execute": true}`,
		`POST /groups/$plain/failed/discard {"all": true, "execute": true}`, `Admin.DiscardDead "$plain", "$plain", 0, 0, 9`}},
	{calls: []call{
		`POST /groups/$jobs/lease {"topic": "$jobs", "lease_seconds": 1}`,
		`POST /groups/$jobs/settle {"jobs": [{"receipt": "$receipt", "outcome": "release"}]}`}},
	{refusal: "the job is finished", calls: []call{`Admin.Settle $receiptJSON`}},
}

var deadLetterChanges = []change{
	{done: noLetters, calls: []call{
		`pulsectl dlq replay $jobs.dead --execute`, `POST /dead-letters/$jobs.dead/replay {"execute": true}`,
		`POST /groups/$jobs/failed/retry {"all": true, "execute": true}`, `Admin.ReplayDeadLetter "$jobs.dead", 0, 0, false`}},
	{deletes: []string{failed}, reveals: true, done: noLetters, calls: []call{
		`pulsectl dlq replay $jobs.dead --to $scratch --execute`, `POST /dead-letters/$jobs.dead/replay {"to": "$scratch", "execute": true}`,
		`Admin.ReplayDeadLettersAs "$jobs.dead", 0, {"0": {"Topic": "$scratch"}}, false`,
		`Admin.ReplayDeadLettersWith "$jobs.dead", 0, {"0": {"Topic": "$scratch"}}, {}`}},
	{deletes: []string{failed}, done: noLetters, calls: []call{
		`pulsectl dlq discard $jobs.dead --filter reason=rejected --execute`, `POST /dead-letters/$jobs.dead/discard {"execute": true}`,
		`Admin.DiscardDeadLetter "$jobs.dead", 0, 0`, `Admin.MarkDeadLetters "$jobs.dead", 0, {"NextOffset": 1, "State": 2}`}},
	{deletes: []string{failed}, calls: []call{`pulsectl dlq purge $jobs.dead --execute`, `POST /dead-letters/$jobs.dead/purge {"execute": true}`}},
}

var scheduleChanges = []change{
	{done: effect{`Admin.DescribeScheduled "$later", 10, null`, `"Name":"yearly"`}, calls: []call{
		`pulsectl cron set $later yearly @yearly --value report`,
		`apply {"topics": {"$later": {"schedules": {"yearly": {"cron": "@yearly"}}}}}`,
		`POST /topics/$later/schedules {"name": "yearly", "cron": "@yearly", "message": {"value": "report"}}`,
		`Admin.SetSchedule {"Name": "yearly", "Cron": "@yearly", "Message": {"Topic": "$later"}}`}},
	{done: effect{`Admin.DescribeScheduled "$later", 10, null`, `!"Name":"nightly"`}, calls: []call{
		`pulsectl cron delete $later nightly`, `DELETE /topics/$later/schedules/nightly?execute=true`, `Admin.DeleteSchedule "$later", "nightly"`}},
	{deletes: []string{delayed}, done: nothingDue, calls: []call{
		`pulsectl scheduled cancel $later --all --execute`, `POST /topics/$later/scheduled/cancel {"key": "k", "execute": true}`,
		`Admin.CancelByKey "$later", "aw=="`, `Admin.CancelByID "$later", "reminder"`, `Admin.CancelAllScheduled "$later"`, `Admin.CancelScheduled $delayedJSON`}},
	{done: effect{`Admin.DescribeTopic "$later"`, `"HighWatermark":[1-9]`}, calls: []call{
		`POST /topics/$later/scheduled/run {"id": "reminder", "execute": true}`, `Admin.DeliverScheduled $delayedJSON`}},
}

var accessChanges = []change{
	{done: effect{`Admin.DescribeAccess`, `"user:$new"`}, calls: []call{
		`pulsectl user create $new`, `pulsectl access apply -f $accessFile`, `apply {"access": {"user:$new": {}}}`,
		`POST /users {"name": "$new"}`, `Admin.CreateUser "$new", "a-password-that-is-long-enough"`}},
	{done: effect{`Admin.DescribeAccess`, `!"user:$user"`}, calls: []call{`pulsectl user delete $user`, `DELETE /principals/user:$user?execute=true`}},
	{done: effect{`Admin.DescribeAccess`, `"role:$new"`}, calls: []call{
		`pulsectl role create $new`, `POST /roles {"name": "$new"}`, `Admin.AlterAccess {"Op": 0, "Principal": "role:$new"}`}},
	{done: effect{`Admin.DescribeAccess`, `!"role:$role"`}, calls: []call{`pulsectl role delete $role`}},
	{done: effect{`Admin.DescribeAccess`, `"Name":"$scratch"`}, calls: []call{
		`pulsectl grant produce $scratch --to $user`, `PATCH /principals/user:$user {"grant": ["produce on topic:$scratch"]}`}},
	{done: effect{`pulsectl user list`, `!$user .*viewer`}, calls: []call{
		`pulsectl revoke role:viewer --from $user`, `PATCH /principals/user:$user {"revoke": ["role:viewer"]}`}},
	{done: effect{`pulsectl user list`, `$user .*disabled`}, calls: []call{`pulsectl user disable $user`, `PATCH /principals/user:$user {"disabled": true}`}},
	{refusal: "there may be nothing to undo", calls: []call{`pulsectl user enable $user`, `pulsectl user drop-old-secret $user`}},
	{calls: []call{
		`pulsectl user rotate $user`, `POST /users/$user/rotate {"execute": true}`, `Admin.RotateSecret "$user", "a-password-that-is-long-enough", 0`}},
	{done: effect{`pulsectl quota list`, `$user .* 99\b`}, calls: []call{`pulsectl quota set $user --connections 99`, `PUT /quotas/user:$user {"connections": 99}`}},
	{done: effect{`Admin.ACLs`, `"Name":"$scratch"`}, calls: []call{
		`pulsectl access acl create deny User:$user write topic $scratch`, `Admin.CreateACLs "deny User:$user write on topic:$scratch"`,
		`PATCH /acls {"create": [{"effect": "deny", "principal": "User:$user", "operation": "write", "resource": "topic", "name": "$scratch"}]}`}},
	{done: effect{`Admin.ACLs`, `!"Name":"$user"`}, calls: []call{
		`pulsectl access acl delete deny User:$user write topic $user`, `Admin.DeleteACLs "deny User:$user write on topic:$user"`}},
	{calls: []call{`POST /session {"user": "$user", "secret": "` + password + `"}`, `DELETE /session`}},
	{refusal: noSSO, calls: []call{
		`POST /sso/attempts {"redirect_uri": "http://127.0.0.1/"}`,
		`POST /sso/session {"code": "c", "redirect_uri": "http://127.0.0.1/", "state": "s", "verifier": "v"}`}},
}

var brokerChanges = []change{
	{done: effect{`GET /connections`, `!"id":"$connection"`}, calls: []call{
		`pulsectl connections close $connection --execute`, `DELETE /connections/$connection?execute=true`, `Admin.CloseConnection 1, "$connection"`}},
	{refusal: "the alert is not raised", calls: []call{
		`pulsectl health ack JobsDeleted $jobs`, `POST /alerts/JobsDeleted/ack?subject=$jobs`, `Admin.AcknowledgeAlert 1, "JobsDeleted", "$jobs"`}},
	{calls: []call{
		`pulsectl cluster balance-shards reset --execute`, `POST /cluster/balance-shards {"action": "reset", "execute": true}`, `Admin.BalanceShards 1, 2, false`}},
}

// balancingChanges keep moving partitions after they have returned, so they run after clusterChanges.
var balancingChanges = []change{
	{calls: []call{
		`pulsectl cluster unpin $jobs --execute`, `pulsectl cluster prefer-racks --undo --execute --no-wait`,
		`pulsectl cluster balance --execute --no-wait`, `POST /cluster/balance {"execute": true}`, `pulsectl upgrade finalize --execute`}},
	{refusal: isUp, calls: []call{
		`pulsectl cluster drain 2 --execute --no-wait`, `POST /brokers/2/drain {"execute": true}`, `POST /brokers/2/undrain {"execute": true}`}},
}

// clusterChanges run one at a time, because they can conflict.
var clusterChanges = []change{
	{done: effect{`Admin.DescribeTopic "$jobs"`, `"Leader":2`}, calls: []call{
		`pulsectl cluster transfer-leader $jobs 0 --to 2`, `POST /topics/$jobs/partitions/0/transfer-leader {"to": 2, "execute": true}`}},
	{done: effect{`Admin.DescribeTopic "$single"`, `"Replicas":\[3\]`}, calls: []call{
		`pulsectl cluster move $single 0 --to 3 --execute`, `POST /topics/$single/partitions/0/move {"to": [3], "execute": true}`,
		`Admin.AlterCluster "$single"`}},
	{risky: true, refusal: "it deletes copies", done: effect{`Admin.DescribeTopic "$jobs"`, `"Replicas":1,`}, calls: []call{
		`pulsectl topic alter $jobs --replicas 1`, `POST /topics/$jobs/replicas {"replicas": 1, "execute": true}`}},
	{refusal: isUp, calls: []call{
		`pulsectl cluster abandon 2 --execute`, `pulsectl cluster replace 2 --execute`, `POST /brokers/2/replace {"execute": true}`,
		`pulsectl cluster decommission 2 --execute`, `POST /brokers/2/decommission {"execute": true}`,
		`pulsectl cluster maintenance 2 --undo --execute --no-wait`}},
}
