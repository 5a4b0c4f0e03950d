import io.pulsemq.MqClient;

/** A consumer group with a handler, which a shutdown hook closes. */
class PROGRAM {
  public static void main(String[] args) throws Exception {
    try (MqClient client = Sink.connect()) {
      var consumer = Sink.group(client.newGroupConsumer("work")).topics("work").build();
      Runtime.getRuntime().addShutdownHook(new Thread(consumer::close));
      consumer.handle(record -> Sink.work(record.text()));
    }
  }
}
