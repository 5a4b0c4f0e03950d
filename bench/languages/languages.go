package main

// A language has shell commands, which run in the repository's root. $WORK is the directory that
// they install into, and $KAFKA holds the programs that use Kafka clients.
type language struct {
	name    string
	records int // enough for a few seconds
	build   string
	clients []client // the SDK first; the others speak Kafka's protocol
}

// A client's command is given BROKERS TOPIC COUNT SIZE, and prints "produce SECONDS" and
// "consume SECONDS".
type client struct{ name, command string }

// dotnet is the system's installation, or the one from `make sdks`.
const dotnet = `PATH="$PATH:$PWD/clients/dotnet/.sdk/lib/dotnet" DOTNET_LTTNG=0 dotnet `

var languages = []language{
	{"python", 1e6, `python3 -m venv "$WORK" &&
		"$WORK/bin/pip" install -q ./clients/python confluent-kafka==2.16.2`, []client{
		{"PulseMQ", `"$WORK/bin/python" clients/python/examples/speed.py`},
		{"confluent-kafka 2.16.2", `"$WORK/bin/python" "$KAFKA/speed.py"`},
	}},
	{"node", 1e6, `(cd clients/node && npm install --no-audit && npx tsc) &&
		npm install --no-audit --prefix "$WORK" @platformatic/kafka@1.35.0 &&
		cp "$KAFKA/speed.mjs" "$WORK"`, []client{
		{"PulseMQ", `node clients/node/build/examples/speed.js`},
		{"@platformatic/kafka 1.35.0", `node "$WORK/speed.mjs"`},
	}},
	{"rust", 4e6, `cd clients/rust &&
		cargo build --quiet --locked --release --no-default-features --example speed &&
		cd "$KAFKA" && cargo build --quiet --locked --release --target-dir "$WORK"`, []client{
		{"PulseMQ", `clients/rust/target/release/examples/speed`},
		{"rdkafka 0.40.0", `"$WORK/release/kafka-speed"`},
	}},
	{"java", 4e6, `mvn -B -q -f clients/java package -DskipTests &&
		for jar in org.apache.kafka:kafka-clients:4.4.0 org.slf4j:slf4j-api:2.0.20; do
			mvn -B -q org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy \
				-Dartifact=$jar -DoutputDirectory="$WORK" || exit
		done && javac -cp "$WORK/*" -d "$WORK" "$KAFKA/Speed.java"`, []client{
		{"PulseMQ", `cd clients/java/conformance/target &&
			java -cp 'classes:dependency/*' io.pulsemq.conformance.Speed`},
		{"kafka-clients 4.4.0",
			`java -Dslf4j.internal.verbosity=ERROR -cp "$WORK:$WORK/*" Speed`},
	}},
	{"dotnet", 4e6, dotnet + `build --disable-build-servers -c Release -o "$WORK" \
		clients/dotnet/tests/PulseMQ.Conformance`, []client{
		{"PulseMQ", dotnet + `"$WORK/PulseMQ.Conformance.dll"`},
	}},
}
