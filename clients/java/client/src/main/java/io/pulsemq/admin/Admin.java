package io.pulsemq.admin;

import static java.util.concurrent.CompletableFuture.failedFuture;

import io.pulsemq.MqException;
import io.pulsemq.MqException.Kind;
import io.pulsemq.Partition;
import io.pulsemq.Position;
import io.pulsemq.internal.Address;
import io.pulsemq.internal.Backoff;
import io.pulsemq.internal.Call;
import io.pulsemq.internal.Cluster;
import io.pulsemq.internal.Connection;
import io.pulsemq.internal.Deadline;
import io.pulsemq.internal.Declarations;
import io.pulsemq.internal.Lane;
import io.pulsemq.internal.Loop;
import io.pulsemq.internal.Membership;
import io.pulsemq.internal.Membership.Ownership;
import io.pulsemq.internal.Payloads;
import io.pulsemq.internal.Require;
import io.pulsemq.internal.Topic;
import io.pulsemq.producer.Partitioner;
import io.pulsemq.protocol.AlterQueueRequest;
import io.pulsemq.protocol.AlterQueueResponse;
import io.pulsemq.protocol.AlterTopicRequest;
import io.pulsemq.protocol.AlterTopicResponse;
import io.pulsemq.protocol.Code;
import io.pulsemq.protocol.Command;
import io.pulsemq.protocol.CommitOffsetItem;
import io.pulsemq.protocol.CommitOffsetRequest;
import io.pulsemq.protocol.CommitOffsetResponse;
import io.pulsemq.protocol.Coverage;
import io.pulsemq.protocol.CreateTopicRequest;
import io.pulsemq.protocol.CreateTopicResponse;
import io.pulsemq.protocol.DeleteGroupRequest;
import io.pulsemq.protocol.DeleteGroupResponse;
import io.pulsemq.protocol.DeleteRecordsRequest;
import io.pulsemq.protocol.DeleteRecordsResponse;
import io.pulsemq.protocol.DeleteTopicRequest;
import io.pulsemq.protocol.DeleteTopicResponse;
import io.pulsemq.protocol.DescribeGroupRequest;
import io.pulsemq.protocol.DescribeGroupResponse;
import io.pulsemq.protocol.DescribeQueueConfigRequest;
import io.pulsemq.protocol.DescribeQueueConfigResponse;
import io.pulsemq.protocol.DescribeQueueRequest;
import io.pulsemq.protocol.DescribeQueueResponse;
import io.pulsemq.protocol.DescribeTopicRequest;
import io.pulsemq.protocol.DescribeTopicResponse;
import io.pulsemq.protocol.FenceGroupRequest;
import io.pulsemq.protocol.FenceGroupResponse;
import io.pulsemq.protocol.FetchOffsetsRequest;
import io.pulsemq.protocol.FetchOffsetsResponse;
import io.pulsemq.protocol.FetchOffsetsResult;
import io.pulsemq.protocol.FindJobRequest;
import io.pulsemq.protocol.FindJobResponse;
import io.pulsemq.protocol.GroupKind;
import io.pulsemq.protocol.GroupMember;
import io.pulsemq.protocol.GroupState;
import io.pulsemq.protocol.ListGroupsRequest;
import io.pulsemq.protocol.ListGroupsResponse;
import io.pulsemq.protocol.MetadataResponse;
import io.pulsemq.protocol.MetadataTopic;
import io.pulsemq.protocol.QueueConfigEntry;
import io.pulsemq.protocol.QueuePartition;
import io.pulsemq.protocol.TopicConfig;
import io.pulsemq.protocol.TopicSelection;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.function.BiConsumer;
import java.util.function.Function;
import java.util.function.LongConsumer;
import java.util.function.Supplier;
import java.util.stream.Collectors;
import java.util.stream.IntStream;

/**
 * The admin API for topics and groups. All methods block.
 *
 * <p>Read requests are retried while a partition has no leader. If a broker is shutting down, a
 * request goes to another one. Otherwise a topic change is sent only once, so it may have taken
 * effect even if it fails with a retriable error.
 */
public class Admin {
  private static final ByteBuffer FIRST_PAGE = ByteBuffer.allocate(0);

  private final Cluster cluster;
  private final Duration timeout;
  private final boolean allowDataLoss;

  /** Creates an instance for internal use. Applications call {@link io.pulsemq.MqClient#admin}. */
  public Admin(Cluster cluster, Duration timeout) {
    this(cluster, timeout, false);
  }

  private Admin(Cluster cluster, Duration timeout, boolean allowDataLoss) {
    this.cluster = cluster;
    this.timeout = Require.positive("timeout", timeout);
    this.allowDataLoss = allowDataLoss;
  }

  /** Returns a copy that uses a different timeout for each request. */
  public Admin withTimeout(Duration limit) {
    return new Admin(cluster, limit, allowDataLoss);
  }

  /**
   * Returns a copy whose changes of topics and queue groups may lose or reorder messages. By
   * default, such a change fails with {@code UNCONFIRMED_DATA_LOSS}, and the error has the counts.
   */
  public Admin allowingDataLoss() {
    return new Admin(cluster, timeout, true);
  }

  /** Returns the cluster ID and the addresses of its brokers. */
  public ClusterInfo describeCluster() {
    return clusterInfo(metadata(List.of()));
  }

  /**
   * Works like {@link #describeCluster}, but fails unless at least half of the brokers respond. It
   * needs no permission, so any application can use it as a health check.
   */
  public ClusterInfo checkCluster() {
    return clusterInfo(cluster.probeBrokers(deadline()));
  }

  private static ClusterInfo clusterInfo(MetadataResponse answer) {
    Map<Long, String> brokers = new TreeMap<>();
    answer
        .brokers()
        .forEach(
            each -> brokers.put(each.nodeId(), new Address(each.host(), each.port()).toString()));
    return new ClusterInfo(answer.clusterId(), brokers);
  }

  /** Creates a topic with the broker's default settings. */
  public void createTopic(String name, int partitions) {
    createTopic(new NewTopic(name, partitions));
  }

  /**
   * Creates a topic, which accepts messages as soon as this method returns. It fails with {@code
   * TOPIC_EXISTS} if the name is taken.
   */
  public void createTopic(NewTopic topic) {
    createTopic(topic, false);
  }

  /** Creates a work queue whose topic and queue group both have this name. */
  public void createQueue(String name) {
    createQueue(new NewTopic(name, 0), name);
  }

  /**
   * Creates a work queue, like {@code pulsectl queue create}: the topic, the queue group and the
   * dead-letter topic {@code NAME.dead}, which keeps messages for 30 days. A job gets 10 attempts,
   * with a backoff from 1 second to 1 hour. The topic's settings override these defaults.
   *
   * <p>You can call this method at every startup. An existing topic gets a dead-letter topic if it
   * has none. If a setting or count in {@code topic} differs from the existing one, the call fails
   * with {@code TOPIC_EXISTS} and changes nothing.
   *
   * <p>A queue accepts only the groups that were created on it. To add one, call this method again
   * with that group, which needs the {@code manage} permission on the topic.
   */
  public void createQueue(NewTopic topic, String group) {
    new QueueCreation(cluster, this, topic, group, Map.of()).run(false);
  }

  /**
   * Works like {@link #createQueue(NewTopic, String)}, and applies the given settings to an
   * existing topic. That needs the {@code manage} permission if a setting differs. A different
   * partition or replica count is still an error.
   */
  public void createOrUpdateQueue(NewTopic topic, String group) {
    new QueueCreation(cluster, this, topic, group, Map.of()).run(true);
  }

  /**
   * Works like {@link #createQueue(NewTopic, String)}, and applies the queue group's settings
   * before the group starts. An existing group gets them too, and keeps its other settings. That
   * needs the {@code manage} permission on the group if a setting differs.
   */
  public void declareQueue(NewQueue queue) {
    new QueueCreation(cluster, this, queue.topic(), queue.group(), queue.settings()).run(false);
  }

  /** For internal use by {@link io.pulsemq.reply.Requester}. */
  public Payloads payloads() {
    return cluster.settings().payloads();
  }

  /** For internal use by the Spring integration. */
  public Declarations declarations() {
    return cluster.declarations();
  }

  void createTopic(NewTopic topic, boolean validateOnly) {
    var request =
        new CreateTopicRequest(
            topic.name(),
            topic.partitions(),
            topic.replicas(),
            configs(topic.settings()),
            validateOnly,
            timeout.toMillis());
    change(
        topic.name(), new Call<>(Command.CREATE_TOPIC, request::write, CreateTopicResponse::read));
  }

  /**
   * Atomically applies the topic settings in {@code set} and resets those in {@code unset} to the
   * broker's defaults.
   */
  public void alterTopic(String name, Map<String, String> set, String... unset) {
    alter(
        new AlterTopicRequest(
            name, Topic.NO_ID, configs(set), List.of(unset), false, timeout.toMillis()));
  }

  /**
   * Increases a topic's partition count. Existing messages stay where they are, but a key may map
   * to a different partition from then on.
   */
  public void growTopic(String name, int partitions) {
    alter(
        new AlterTopicRequest(name, Topic.NO_ID, List.of(), List.of(), false, timeout.toMillis())
            .withPartitions(Require.positive("partitions", partitions)));
  }

  /** Deletes a topic and all of its messages. */
  public void deleteTopic(String name) {
    var request = new DeleteTopicRequest(name, Topic.NO_ID, timeout.toMillis());
    guarded(
        epoch -> {
          var sent = request.withMetadataEpoch(epoch);
          change(name, new Call<>(Command.DELETE_TOPIC, sent::write, DeleteTopicResponse::read));
        });
  }

  /** Returns the names of all topics, sorted. */
  public List<String> topics() {
    return topicNames(true);
  }

  /** For internal use by the Spring integration, which must start without a controller. */
  public List<String> knownTopics() {
    return topicNames(false);
  }

  private List<String> topicNames(boolean complete) {
    return topicPages(complete).stream()
        .flatMap(page -> page.topics().stream())
        .map(MetadataTopic::name)
        .toList();
  }

  /**
   * Returns the partitions of a topic. It fails with {@code UNKNOWN_TOPIC} if the topic does not
   * exist.
   */
  public List<Partition> partitions(String topic) {
    return IntStream.range(0, lookUp(topic).size()).mapToObj(n -> new Partition(topic, n)).toList();
  }

  /** Returns a topic's partition count, replica count and settings. */
  public TopicInfo describeTopic(String name) {
    DescribeTopicResponse answer = describe(name);
    Map<String, String> settings = new TreeMap<>();
    answer.configs().forEach(entry -> settings.put(entry.key(), entry.value()));
    return new TopicInfo(
        name, answer.topicId(), answer.partitions().size(), answer.replicas(), settings);
  }

  /** Resolves a position to an offset. */
  public long offset(Partition partition, Position position) {
    return cluster.retry(partition, deadline(), () -> cluster.offset(partition, position));
  }

  /**
   * Permanently deletes the messages before an offset, and returns the partition's new start
   * offset.
   */
  public long deleteRecords(Partition partition, long before) {
    Require.range("before", before, 0, Long.MAX_VALUE);
    var request =
        new DeleteRecordsRequest(
            lookUp(partition.topic()).id(),
            partition.number(),
            Cluster.NO_EPOCH,
            before,
            timeout.toMillis());
    var call = new Call<>(Command.DELETE_RECORDS, request::write, DeleteRecordsResponse::read);
    return cluster
        .retry(partition, deadline(), () -> cluster.callLeader(partition, Lane.PRODUCE, call))
        .logStartOffset();
  }

  /** Returns the API for a topic's delayed messages and cron schedules. */
  public Scheduler scheduler(String topic) {
    cluster.declarations().beforeUse(topic);
    return new Scheduler(cluster, this, topic);
  }

  /** Returns the names of all groups, sorted. */
  public List<String> groups() {
    return retry(this::readGroups);
  }

  private List<String> readGroups() {
    Set<String> names = new TreeSet<>();
    List<MetadataTopic> topics = metadata(List.of(Cluster.GROUPS_TOPIC)).topics();
    for (long node : Leaders.of(topics)) {
      List<Coverage> pages = new ArrayList<>();
      ByteBuffer cursor = FIRST_PAGE;
      do {
        ListGroupsResponse page =
            askNode(
                node,
                new Call<>(
                    Command.LIST_GROUPS,
                    new ListGroupsRequest(cursor, 0)::write,
                    ListGroupsResponse::read));
        page.groups().forEach(group -> names.add(group.group()));
        pages.add(page.coverage());
        cursor = page.cursor();
      } while (cursor.hasRemaining());
      Leaders.checkCoverage(topics, node, pages);
    }
    return List.copyOf(names);
  }

  /** Returns a group's state, its consumers and their partitions. */
  public GroupInfo describeGroup(String group) {
    DescribeGroupResponse answer =
        cluster.retryCoordinator(
            group,
            deadline(),
            new Call<>(
                Command.DESCRIBE_GROUP,
                new DescribeGroupRequest(group)::write,
                DescribeGroupResponse::read));
    List<GroupInfo.Member> members = new ArrayList<>();
    for (GroupMember each : answer.members()) {
      List<Partition> partitions =
          Membership.partitions(each.assignment()).stream().map(Ownership::partition).toList();
      members.add(
          new GroupInfo.Member(
              each.memberId(), each.instanceId(), each.clientName(), each.host(), partitions));
    }
    return new GroupInfo(
        group, answer.kind() == GroupKind.QUEUE, answer.state() == GroupState.MOVING, members);
  }

  /** Returns a group's committed offsets, sorted by topic and partition. */
  public List<GroupOffset> groupOffsets(String group) {
    var newest = new NewestTopics();
    return retry(() -> readGroupOffsets(group, newest.update(topicPages(true))));
  }

  private List<GroupOffset> readGroupOffsets(String group, List<MetadataTopic> topics) {
    var request = new FetchOffsetsRequest(group, true, List.of());
    List<GroupOffset> offsets = new ArrayList<>();
    askLeaders(
        topics,
        new Call<>(Command.FETCH_OFFSETS, request::write, FetchOffsetsResponse::read),
        FetchOffsetsResponse::coverage,
        (answer, names) -> {
          for (FetchOffsetsResult item : answer.items()) {
            if (item.committed() < 0) {
              Require.success(item.error());
            } else if (names.containsKey(item.topicId())) {
              offsets.add(
                  new GroupOffset(
                      new Partition(names.get(item.topicId()), (int) item.partition()),
                      item.committed(),
                      item.highWatermark()));
            }
          }
        });
    offsets.sort(Comparator.comparing(GroupOffset::partition));
    return offsets;
  }

  /** Returns a queue group's job counts, sorted by topic and partition. */
  public List<QueueInfo> describeQueue(String group) {
    return describeQueue(group, true);
  }

  /** Unless {@code complete} is true, this needs no controller and can omit the newest topics. */
  List<QueueInfo> describeQueue(String group, boolean complete) {
    var newest = new NewestTopics();
    return retry(() -> readQueue(group, newest.update(topicPages(complete))));
  }

  private List<QueueInfo> readQueue(String group, List<MetadataTopic> topics) {
    var request = new DescribeQueueRequest(group, true, List.of());
    List<QueueInfo> found = new ArrayList<>();
    askLeaders(
        topics,
        new Call<>(Command.DESCRIBE_QUEUE, request::write, DescribeQueueResponse::read),
        DescribeQueueResponse::coverage,
        (answer, names) -> {
          for (QueuePartition item : answer.items()) {
            Require.success(item.error());
            if (names.containsKey(item.topicId())) {
              found.add(
                  new QueueInfo(
                      new Partition(names.get(item.topicId()), (int) item.partition()),
                      item.available(),
                      item.leased(),
                      item.delayed(),
                      item.dying(),
                      item.dead(),
                      item.keyWaiting(),
                      item.hold()));
            }
          }
        });
    found.sort(Comparator.comparing(QueueInfo::partition));
    return found;
  }

  /**
   * Resets a group's committed offsets, forward or backward. If the group has active consumers,
   * this fails with {@code GROUP_NOT_EMPTY} unless {@code force} is true, which removes them. A
   * queue group must already consume the topics.
   */
  public void seekGroup(String group, Map<Partition, Position> positions, boolean force) {
    if (isQueueGroup(group)) {
      positions.keySet().stream()
          .map(Partition::topic)
          .distinct()
          .forEach(topic -> requireConsumed(group, topic));
    }
    resetOffsets(group, positions, force);
  }

  private boolean isQueueGroup(String group) {
    try {
      return describeGroup(group).queue();
    } catch (MqException e) {
      if (e.code() != Code.UNKNOWN_GROUP) {
        throw e;
      }
      return false;
    }
  }

  /** An offset alone doesn't attach a queue group, so retention could delete its jobs. */
  private void requireConsumed(String group, String topic) {
    var newest = new NewestTopics();
    Supplier<List<MetadataTopic>> named =
        () ->
            newest.update(topicPages(false)).stream()
                .filter(each -> each.name().equals(topic))
                .toList();
    if (retry(() -> readQueue(group, named.get())).isEmpty()) {
      throw new MqException(
          Code.INVALID_REQUEST,
          "queue group '%s' does not consume topic '%s'; add it first with createQueue"
              .formatted(group, topic));
    }
  }

  void resetOffsets(String group, Map<Partition, Position> positions, boolean force) {
    Map<Partition, Long> offsets = new TreeMap<>();
    positions.forEach((partition, position) -> offsets.put(partition, offset(partition, position)));
    long epoch =
        cluster
            .retryCoordinator(
                group,
                deadline(),
                new Call<>(
                    Command.FENCE_GROUP,
                    new FenceGroupRequest(group, force)::write,
                    FenceGroupResponse::read))
            .epoch();
    offsets.forEach(
        (partition, offset) -> {
          var item =
              new CommitOffsetItem(
                  lookUp(partition.topic()).id(),
                  partition.number(),
                  epoch,
                  offset,
                  Cluster.NO_EPOCH,
                  "");
          var call =
              new Call<>(
                  Command.COMMIT_OFFSET,
                  new CommitOffsetRequest(group, true, List.of(item))::write,
                  CommitOffsetResponse::read);
          cluster.retry(
              partition,
              deadline(),
              () ->
                  cluster
                      .callLeader(partition, Lane.GROUP, call)
                      .thenAccept(answer -> Require.success(answer.items().get(0).error())));
        });
  }

  /**
   * Applies the queue group settings in {@code set}, such as {@code order} or {@code max.rate}, and
   * resets those in {@code unset} to their defaults.
   */
  public void alterQueue(String group, Map<String, String> set, String... unset) {
    var request =
        new AlterQueueRequest(group, configs(set), List.of(unset), false, timeout.toMillis());
    guarded(
        epoch -> {
          var sent = request.withMetadataEpoch(epoch).withAllowDataLoss(allowDataLoss);
          var call = new Call<>(Command.ALTER_QUEUE, sent::write, AlterQueueResponse::read);
          cluster.anyBroker(deadline()).change(call);
        });
  }

  /**
   * Pauses delivery to all workers of a queue group. Workers can still ack or nack the jobs they
   * have.
   */
  public void pauseQueue(String group) {
    alterQueue(group, Map.of("paused", "true"));
  }

  /** Resumes delivery for a paused queue group. */
  public void resumeQueue(String group) {
    alterQueue(group, Map.of(), "paused");
  }

  /** Returns all settings of a queue group. */
  public Map<String, String> queueConfig(String group) {
    var call =
        new Call<>(
            Command.DESCRIBE_QUEUE_CONFIG,
            new DescribeQueueConfigRequest(group)::write,
            DescribeQueueConfigResponse::read);
    return askAny(broker -> broker.call(call)).configs().stream()
        .collect(Collectors.toMap(QueueConfigEntry::key, QueueConfigEntry::value));
  }

  /** Deletes a group and its committed offsets. The group must have no active consumers. */
  public void deleteGroup(String group) {
    cluster.retryCoordinator(
        group,
        deadline(),
        new Call<>(
            Command.DELETE_GROUP, new DeleteGroupRequest(group)::write, DeleteGroupResponse::read));
  }

  /**
   * Sends the messages in a dead-letter topic back to their original topics, and returns how many
   * it sent. It skips those that have been replayed or discarded, including by {@code pulsectl},
   * and sends the others exactly once. Below feature level 9, run only one replay at a time.
   *
   * <p>A job keeps its ID and priority, and runs only in the queue group in which it failed.
   * Consumer groups receive it again, and so does every queue group below feature level 5.
   *
   * @throws MqException at the first message whose original topic does not use this dead-letter
   *     topic, or that could delete other messages in a full or compacted topic
   */
  public long replayDeadLetters(String topic) {
    return new DeadLetterReplay(cluster, this, topic, false).replayAll();
  }

  /**
   * Works like {@link #replayDeadLetters}, but every queue group runs the jobs, including groups
   * that already finished them. The jobs lose their IDs.
   */
  public long replayDeadLettersToAllGroups(String topic) {
    return new DeadLetterReplay(cluster, this, topic, true).replayAll();
  }

  /**
   * Sends one message in a dead-letter topic back to the group in which it failed, exactly once. It
   * returns false if the message has been replayed or discarded, unless {@code again} is true. The
   * broker must be at feature level 9.
   *
   * @throws MqException if neither its topic nor its group uses this topic, or the group no
   *     longer consumes that topic
   */
  public boolean replayDeadLetter(Partition partition, long offset, boolean again) {
    return new DeadLetterReplay(cluster, this, partition.topic(), false)
        .replayOne(partition, offset, again);
  }

  /**
   * Makes replays skip one message in a dead-letter topic. It returns false if the message has
   * already been replayed or discarded. The broker must be at feature level 9.
   */
  public boolean discardDeadLetter(Partition partition, long offset) {
    return new DeadLetterStates(cluster, this, partition).discard(offset);
  }

  /**
   * Reports what has happened to the job at the position that {@code send} returned. This may
   * search the dead-letter topic, so do not use it to poll for a result.
   */
  public JobInfo findJob(String group, Partition partition, long offset) {
    return findJob(group, partition, offset, new byte[0]);
  }

  /**
   * Looks up a job by its ID. The broker knows an ID while the job is scheduled, and for the
   * topic's {@code dedup.window.ms} after that.
   */
  public JobInfo findJob(String group, String topic, String id) {
    byte[] bytes = id.getBytes(StandardCharsets.UTF_8);
    Require.range("the ID's length in bytes", bytes.length, 1, 255);
    int likeliest = Partitioner.MURMUR2.partition(bytes, lookUp(topic).size());
    return findJob(group, new Partition(topic, likeliest), 0, bytes);
  }

  private JobInfo findJob(String group, Partition first, long offset, byte[] id) {
    Partition next = first;
    ByteBuffer cursor = FIRST_PAGE;
    while (true) {
      int number = next.number();
      ByteBuffer from = cursor;
      FindJobResponse response =
          askLeader(
              next,
              topicId -> {
                var request =
                    new FindJobRequest(
                        group, topicId, number, offset, ByteBuffer.wrap(id), from, false);
                return new Call<>(Command.FIND_JOB, request::write, FindJobResponse::read);
              });
      if (response.nextTopic().isEmpty()) {
        return JobInfo.of(first.topic(), response.job());
      }
      next = new Partition(response.nextTopic(), (int) response.nextPartition());
      cursor = response.cursor();
    }
  }

  /** Sends a request that needs the topic's ID to a partition's leader, with retries. */
  <T> T askLeader(Partition partition, Function<UUID, Call<T>> request) {
    return cluster.retry(
        partition,
        deadline(),
        () ->
            cluster
                .leader(partition, Lane.PRODUCE)
                .thenCompose(route -> route.connection().call(request.apply(route.topicId()))));
  }

  DescribeTopicResponse describe(String name) {
    var request = new DescribeTopicRequest(name, Topic.NO_ID);
    var call = new Call<>(Command.DESCRIBE_TOPIC, request::write, DescribeTopicResponse::read);
    return askAny(broker -> broker.call(call));
  }

  Deadline deadline() {
    return Deadline.after(timeout);
  }

  /**
   * Sets a topic setting to the result of {@code next}, unless that is empty. If another client
   * changes the topic meanwhile, {@code next} is called again.
   */
  void updateSetting(String name, String key, Function<TopicInfo, Optional<String>> next) {
    while (true) {
      long epoch = metadataEpoch();
      Optional<String> value = next.apply(describeTopic(name));
      if (value.isEmpty()) {
        return;
      }
      var set = configs(Map.of(key, value.get()));
      try {
        alter(
            new AlterTopicRequest(name, Topic.NO_ID, set, List.of(), false, timeout.toMillis()),
            epoch);
        return;
      } catch (MqException e) {
        if (e.code() != Code.STALE_EPOCH) {
          throw e;
        }
      }
    }
  }

  private long metadataEpoch() {
    return metadata(List.of()).metadataEpoch();
  }

  private MetadataResponse metadata(List<String> names) {
    return askAny(
        broker -> cluster.metadata().ask(broker, TopicSelection.NAMES, names, FIRST_PAGE));
  }

  private void alter(AlterTopicRequest request) {
    guarded(epoch -> alter(request, epoch));
  }

  private void alter(AlterTopicRequest request, long epoch) {
    var sent = request.withMetadataEpoch(epoch).withAllowDataLoss(allowDataLoss);
    change(request.name(), new Call<>(Command.ALTER_TOPIC, sent::write, AlterTopicResponse::read));
  }

  /** Sends a change with the metadata epoch, so that a delayed request can't undo a later one. */
  private void guarded(LongConsumer send) {
    long epoch = metadataEpoch();
    while (true) {
      try {
        send.accept(epoch);
        return;
      } catch (MqException e) {
        if (e.code() != Code.STALE_EPOCH || e.details().limit() <= epoch) {
          throw e;
        }
        epoch = e.details().limit(); // The caller still wants the change.
      }
    }
  }

  private void change(String topic, Call<?> call) {
    try {
      cluster.anyBroker(deadline()).change(call);
    } finally {
      cluster.metadata().forget(topic);
    }
  }

  /** Repeats a read that involves several leaders, until the timeout, if one is unavailable. */
  private <T> T retry(Supplier<T> read) {
    Deadline deadline = deadline();
    Backoff backoff = Backoff.retry();
    while (true) {
      try {
        return read.get();
      } catch (MqException e) {
        if (!e.retriable() || deadline.passed()) {
          throw e;
        }
        deadline.atMost(backoff.next(e)).sleep();
      }
    }
  }

  private <T> T askAny(Function<Connection, CompletableFuture<T>> request) {
    return cluster.anyBroker(deadline()).read(request);
  }

  /** Asks once more if the connection ends. */
  private <T> T askNode(long node, Call<T> call) {
    return deadline()
        .await(
            cluster
                .callNode(node, Lane.PRODUCE, call)
                .exceptionallyCompose(
                    error ->
                        Loop.unwrap(error).kind() == Kind.CONNECTION
                            ? cluster.callNode(node, Lane.PRODUCE, call)
                            : failedFuture(error)));
  }

  private <T> void askLeaders(
      List<MetadataTopic> topics,
      Call<T> call,
      Function<T, Coverage> coverage,
      BiConsumer<T, Map<UUID, String>> answers) {
    Map<UUID, String> names =
        topics.stream().collect(Collectors.toMap(MetadataTopic::topicId, MetadataTopic::name));
    for (long node : Leaders.of(topics)) {
      T response = askNode(node, call);
      Leaders.checkCoverage(topics, node, Collections.singletonList(coverage.apply(response)));
      answers.accept(response, names);
    }
  }

  private Topic lookUp(String name) {
    cluster.declarations().beforeUse(name);
    return askAny(broker -> cluster.metadata().refresh(name));
  }

  private List<MetadataResponse> topicPages(boolean complete) {
    List<MetadataResponse> pages = new ArrayList<>();
    ByteBuffer cursor = FIRST_PAGE;
    do {
      ByteBuffer from = cursor;
      pages.add(askAny(broker -> cluster.metadata().list(broker, from, complete)));
      cursor = pages.getLast().cursor();
    } while (cursor.hasRemaining());
    return pages;
  }

  private static List<TopicConfig> configs(Map<String, String> settings) {
    return settings.entrySet().stream()
        .map(each -> new TopicConfig(each.getKey(), each.getValue()))
        .toList();
  }
}
