import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.DescribeClusterOptions;
import org.apache.kafka.clients.admin.DescribeConfigsOptions;
import org.apache.kafka.clients.admin.ListTopicsOptions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.common.KafkaFuture;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.storage.internals.log.LogConfig;

/** Asks what the pages of web consoles are made of, about topic "orders" and group "billing". */
public final class Console {
    public static void main(String[] arguments) throws Exception {
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", arguments[0]))) {
            var cluster = admin.describeCluster(
                    new DescribeClusterOptions().includeAuthorizedOperations(true));
            show("controller", cluster.controller().thenApply(node -> node.id()));
            show("operations", cluster.authorizedOperations().thenApply(all -> all.size()));
            show("features", admin.describeFeatures().featureMetadata()
                    .thenApply(all -> all.finalizedFeatures().entrySet().stream()
                            .map(each -> each.getKey() + ":" + each.getValue().maxVersionLevel())
                            .toList()));
            show("quorum", admin.describeMetadataQuorum().quorumInfo());
            show("acls", admin.describeAcls(AclBindingFilter.ANY).values());
            show("topics", admin.listTopics(new ListTopicsOptions().listInternal(true)).names());
            show("in-sync", admin.describeTopics(List.of("orders")).allTopicNames()
                    .thenApply(all -> all.get("orders").partitions().get(0).isr().size()));
            show("sizes", admin.describeLogDirs(List.of(1)).descriptions().get(1)
                    .thenApply(all -> all.values().iterator().next().replicaInfos().keySet()));
            var first = new TopicPartition("orders", 0);
            show("end", admin.listOffsets(Map.of(first, OffsetSpec.latest()))
                    .partitionResult(first).thenApply(end -> end.offset()));
            show("groups", admin.listGroups().all().thenApply(all -> all.size()));
            show("members", admin.describeConsumerGroups(List.of("billing")).all()
                    .thenApply(all -> all.get("billing").members().size()));
            show("committed", admin.listConsumerGroupOffsets("billing")
                    .partitionsToOffsetAndMetadata().thenApply(all -> all.get(first).offset()));
            System.out.println("deletion="
                    + settings(admin, ConfigResource.Type.BROKER, "1").get("delete.topic.enable"));
            copy(admin, "clone", settings(admin, ConfigResource.Type.TOPIC, "orders"));
            copy(admin, "from-kafka", defaultsOfKafka());
        }
    }

    private static Map<String, String> settings(Admin admin, ConfigResource.Type type, String name)
            throws Exception {
        var resource = new ConfigResource(type, name);
        var options = new DescribeConfigsOptions().includeSynonyms(true).includeDocumentation(true);
        var settings = new HashMap<String, String>();
        admin.describeConfigs(List.of(resource), options).all().get().get(resource).entries()
                .forEach(entry -> settings.put(entry.name(), entry.value()));
        return settings;
    }

    private static Map<String, String> defaultsOfKafka() {
        var settings = new HashMap<String, String>();
        for (var key : LogConfig.configKeys().values()) {
            if (!key.internalConfig) {
                settings.put(key.name, ConfigDef.convertToString(key.defaultValue, key.type));
            }
        }
        return settings;
    }

    private static void copy(Admin admin, String name, Map<String, String> settings)
            throws InterruptedException {
        show(name, admin.createTopics(List.of(new NewTopic(name, 1, (short) 1).configs(settings)))
                .numPartitions(name));
    }

    private static void show(String name, KafkaFuture<?> answer) throws InterruptedException {
        try {
            System.out.println(name + "=" + answer.get());
        } catch (ExecutionException e) {
            System.out.println(name + "=" + e.getCause().getClass().getSimpleName());
            System.err.println(e.getCause());
        }
    }
}
