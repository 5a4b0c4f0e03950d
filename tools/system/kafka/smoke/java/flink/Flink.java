import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/** A Flink job that copies topic smoke to topic copy, at least once: ADDRESS. */
public class Flink {
    public static void main(String[] arguments) throws Exception {
        var flink = StreamExecutionEnvironment.createLocalEnvironment(1).enableCheckpointing(500);
        var source = KafkaSource.<String>builder().setBootstrapServers(arguments[0])
            .setTopics("smoke").setGroupId("flink")
            .setValueOnlyDeserializer(new SimpleStringSchema()).build();
        var sink = KafkaSink.<String>builder().setBootstrapServers(arguments[0])
            .setDeliveryGuarantee(DeliveryGuarantee.AT_LEAST_ONCE)
            .setRecordSerializer(KafkaRecordSerializationSchema.<String>builder().setTopic("copy")
                .setValueSerializationSchema(new SimpleStringSchema()).build())
            .build();
        flink.fromSource(source, WatermarkStrategy.noWatermarks(), "smoke").sinkTo(sink);
        flink.execute();
    }
}
