import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.sink.TransactionNamingStrategy;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.runtime.state.StateInitializationContext;
import org.apache.flink.runtime.state.StateSnapshotContext;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.operators.AbstractStreamOperator;
import org.apache.flink.streaming.api.operators.OneInputStreamOperator;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;

/**
 * A Flink job that copies topic input to topic output, exactly once:
 * ADDRESSES NAMING_STRATEGY CHECKPOINT_DIRECTORY PARALLELISM [CHECKPOINT_TO_RESTORE].
 */
public class ExactlyOnceFlink {
    public static void main(String[] arguments) throws Exception {
        var settings = Configuration.fromMap(Map.of(
            "execution.checkpointing.interval", "1s",
            "execution.checkpointing.dir", Path.of(arguments[2]).toUri().toString()));
        if (arguments.length > 4) {
            settings.setString("execution.state-recovery.path", arguments[4]);
        }
        var flink = StreamExecutionEnvironment.createLocalEnvironment(Integer.parseInt(arguments[3]), settings);
        var source = KafkaSource.<String>builder().setBootstrapServers(arguments[0])
            .setTopics("input").setGroupId("pipeline")
            .setValueOnlyDeserializer(new SimpleStringSchema()).build();
        var sink = KafkaSink.<String>builder().setBootstrapServers(arguments[0])
            .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
            .setTransactionalIdPrefix("pipeline")
            .setTransactionNamingStrategy(TransactionNamingStrategy.valueOf(arguments[1]))
            .setRecordSerializer(KafkaRecordSerializationSchema.<String>builder().setTopic("output")
                .setKeySerializationSchema(new SimpleStringSchema())
                .setValueSerializationSchema(new SimpleStringSchema()).build())
            .build();
        flink.fromSource(source, WatermarkStrategy.noWatermarks(), "input")
            .transform("probe", Types.STRING, new Probe(arguments[2] + "/hold"))
            .sinkTo(sink);
        flink.execute();
    }

    /**
     * Passes records through, and prints "restored=N" when the job starts from checkpoint N. If the
     * hold file exists, it prints "held=N" at the next checkpoint with records and blocks the task.
     * That checkpoint still completes, but the sink never commits its transaction.
     */
    static class Probe extends AbstractStreamOperator<String> implements OneInputStreamOperator<String, String> {
        private static final long serialVersionUID = 1;
        private final String holdFile;
        private boolean hasRecords;

        Probe(String holdFile) {
            this.holdFile = holdFile;
        }

        @Override
        public void initializeState(StateInitializationContext context) {
            context.getRestoredCheckpointId().ifPresent(id -> System.out.println("restored=" + id));
        }

        @Override
        public void processElement(StreamRecord<String> record) {
            hasRecords = true;
            output.collect(record);
        }

        @Override
        public void snapshotState(StateSnapshotContext context) {
            if (hasRecords && Files.exists(Path.of(holdFile))) {
                // The sink runs in the same task, whose mailbox has this before the checkpoint's completion.
                getContainingTask().getMailboxExecutorFactory().createExecutor(0)
                    .execute(() -> Thread.sleep(Long.MAX_VALUE), "hold");
                System.out.println("held=" + context.getCheckpointId());
            }
            hasRecords = false;
        }
    }
}
