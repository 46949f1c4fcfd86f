// Kafka's own Java code for the tests. Kafka.ts starts it.
// With arguments, it formats the storage of a node and runs the node. Without, it is a client: it reads one JSON command
// from each line, runs it in a thread of its own, and prints one JSON line with the same `id`. Bytes are in base 64.
import com.fasterxml.jackson.databind.*;
import java.io.*;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.quota.*;
import org.apache.kafka.common.resource.*;
import org.apache.kafka.common.serialization.*;

public class KafkaTool {
  static final ObjectMapper json = new ObjectMapper();
  static final String servers = System.getProperty("servers");
  static final Map<String, KafkaProducer<byte[], byte[]>> producers = new ConcurrentHashMap<>();
  static final Set<String> openTransactions = ConcurrentHashMap.newKeySet();
  static Admin admin;

  public static void main(String[] arguments) throws Exception {
    if (arguments.length > 0) {
      kafka.tools.StorageTool.execute(Arrays.copyOfRange(arguments, 1, arguments.length), System.out);
      kafka.Kafka.main(new String[] {arguments[0]});
      return;
    }
    admin = Admin.create(Map.of("bootstrap.servers", servers, "request.timeout.ms", 5000));
    var output = new PrintStream(System.out, true, StandardCharsets.UTF_8);
    var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    for (String line; (line = input.readLine()) != null;) {
      JsonNode command = json.readTree(line);
      new Thread(() -> {
        var response = json.createObjectNode().put("id", command.get("id").asInt());
        try {
          response.set("result", json.valueToTree(run(command)));
        } catch (Throwable error) {
          response.put("error", error.toString());
        }
        output.println(response);
      }).start();
    }
    Runtime.getRuntime().halt(0);
  }

  static Object run(JsonNode command) throws Exception {
    String topic = command.path("topic").asText();
    int partitions = command.path("partitions").asInt();
    switch (command.get("action").asText()) {
      case "createTopic":
        var created = new NewTopic(topic, Optional.of(partitions), Optional.empty()).configs(texts(command.path("configs")));
        admin.createTopics(List.of(created)).all().get();
        return awaitLeaders(topic, partitions);
      case "addPartitions":
        admin.createPartitions(Map.of(topic, NewPartitions.increaseTo(partitions))).all().get();
        return awaitLeaders(topic, partitions);
      case "deleteTopic":
        return admin.deleteTopics(List.of(topic)).all().get();
      case "configure":
        var changes = new ArrayList<AlterConfigOp>();
        texts(command.path("configs")).forEach((name, value) ->
          changes.add(new AlterConfigOp(new ConfigEntry(name, value), AlterConfigOp.OpType.SET)));
        return admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.TOPIC, topic), changes)).all().get();
      case "describe":
        return describe(topic).stream().map(partition -> Map.of(
          "leader", partition.leader() == null ? -1 : partition.leader().id(),
          "inSync", partition.isr().stream().map(Node::id).toList())).toList();
      case "electLeaders":
        return admin.electLeaders(ElectionType.PREFERRED, null).partitions().get().size();
      case "deleteRecords":
        var before = RecordsToDelete.beforeOffset(command.get("offset").asLong());
        return admin.deleteRecords(Map.of(new TopicPartition(topic, command.get("partition").asInt()), before)).all().get();
      case "allow":
        var type = ResourceType.fromString(command.get("type").asText());
        var resource = new ResourcePattern(type, command.get("name").asText(), PatternType.LITERAL);
        var operation = AclOperation.fromString(command.get("operation").asText());
        var entry = new AccessControlEntry("User:" + command.get("user").asText(), "*", operation, AclPermissionType.ALLOW);
        var binding = new AclBinding(resource, entry);
        admin.createAcls(List.of(binding)).all().get();
        while (admin.describeAcls(binding.toFilter()).values().get().isEmpty()) Thread.sleep(20);
        return null;
      case "limitRate":
        var user = new ClientQuotaEntity(Map.of(ClientQuotaEntity.USER, command.get("user").asText()));
        var rate = new ClientQuotaAlteration.Op("producer_byte_rate", command.get("bytes").asDouble());
        return admin.alterClientQuotas(List.of(new ClientQuotaAlteration(user, List.of(rate)))).all().get();
      case "committed":
        var committed = new TreeMap<Integer, Long>();
        admin.listConsumerGroupOffsets(command.get("group").asText()).partitionsToOffsetAndMetadata().get()
          .forEach((partition, at) -> {
            if (at != null && partition.topic().equals(topic)) committed.put(partition.partition(), at.offset());
          });
        return committed;
      case "count":
        var ends = new HashMap<TopicPartition, OffsetSpec>();
        describe(topic).forEach(partition -> ends.put(new TopicPartition(topic, partition.partition()), OffsetSpec.latest()));
        return admin.listOffsets(ends).all().get().values().stream().mapToLong(end -> end.offset()).sum();
      case "retriableCodes":
        var retriable = new TreeMap<Short, Boolean>();
        for (var error : Errors.values()) retriable.put(error.code(), error.exception() instanceof RetriableException);
        return retriable;
      case "produce":
        return produce(topic, command);
      case "consume":
        return consume(topic, command.path("from"));
      default:
        throw new IllegalArgumentException("unknown action");
    }
  }

  static Map<String, String> texts(JsonNode object) {
    var texts = new HashMap<String, String>();
    object.fieldNames().forEachRemaining(name -> texts.put(name, object.get(name).asText()));
    return texts;
  }

  static List<TopicPartitionInfo> describe(String topic) throws Exception {
    return admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions();
  }

  /** Waits until the leader of each partition serves it. */
  static Object awaitLeaders(String topic, int partitions) throws Exception {
    var ends = new HashMap<TopicPartition, OffsetSpec>();
    for (int index = 0; index < partitions; index++) ends.put(new TopicPartition(topic, index), OffsetSpec.latest());
    for (int tries = 0;; tries++) {
      try {
        if (describe(topic).size() == partitions) return admin.listOffsets(ends).all().get().size();
      } catch (ExecutionException error) {
        if (tries > 600) throw error;
      }
      Thread.sleep(50);
    }
  }

  static byte[] bytes(JsonNode text) {
    return text.isTextual() ? Base64.getDecoder().decode(text.asText()) : null;
  }

  static KafkaProducer<byte[], byte[]> newProducer(String compression, String transactionalId) {
    var settings = new HashMap<String, Object>(Map.of(
      "bootstrap.servers", servers, "compression.type", compression, "linger.ms", 1000, "batch.size", 262144,
      "max.request.size", 30_000_000, "request.timeout.ms", 5000, "delivery.timeout.ms", 180_000, "max.block.ms", 180_000));
    if (!transactionalId.isEmpty()) settings.put("transactional.id", transactionalId);
    var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
    if (!transactionalId.isEmpty()) producer.initTransactions();
    return producer;
  }

  static Object produce(String topic, JsonNode command) throws Exception {
    String compression = command.path("compression").asText("none");
    String transaction = command.path("transaction").asText("");
    String transactionalId = transaction.isEmpty() ? "" : command.path("transactionalId").asText(topic);
    String name = transaction.isEmpty() ? "plain " + compression : transactionalId;
    var producer = producers.computeIfAbsent(name, unused -> newProducer(compression, transactionalId));
    try {
      if (!transaction.isEmpty() && openTransactions.add(name)) producer.beginTransaction();
      var sent = new ArrayList<Future<RecordMetadata>>();
      for (JsonNode one : command.get("records")) {
        Integer partition = one.has("partition") ? one.get("partition").asInt() : null;
        Long timestamp = one.has("timestamp") ? one.get("timestamp").asLong() : null;
        var record = new ProducerRecord<>(topic, partition, timestamp, bytes(one.path("key")), bytes(one.path("value")));
        for (JsonNode header : one.path("headers")) record.headers().add(header.get(0).asText(), bytes(header.get(1)));
        sent.add(producer.send(record));
      }
      producer.flush();
      var places = new ArrayList<Object>();
      for (var one : sent) places.add(Map.of("partition", one.get().partition(), "offset", one.get().offset()));
      if (transaction.equals("commit")) producer.commitTransaction();
      if (transaction.equals("abort")) producer.abortTransaction();
      if (!transaction.equals("open")) openTransactions.remove(name);
      return places;
    } catch (Exception error) {
      openTransactions.remove(name);
      producers.remove(name);
      producer.close(Duration.ZERO);
      throw error;
    }
  }

  static Object consume(String topic, JsonNode from) throws Exception {
    var settings = Map.<String, Object>of(
      "bootstrap.servers", servers, "isolation.level", "read_committed", "fetch.max.wait.ms", 20, "max.poll.records", 10_000,
      "auto.offset.reset", "earliest", "request.timeout.ms", 5000);
    try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
      var partitions = consumer.partitionsFor(topic).stream().map(one -> new TopicPartition(topic, one.partition())).toList();
      consumer.assign(partitions);
      texts(from).forEach((index, offset) -> consumer.seek(new TopicPartition(topic, Integer.parseInt(index)), Long.parseLong(offset)));
      var ends = consumer.endOffsets(partitions);
      var records = new ArrayList<Object>();
      while (partitions.stream().anyMatch(one -> consumer.position(one) < ends.get(one))) {
        for (var record : consumer.poll(Duration.ofMillis(50))) {
          var headers = new ArrayList<Object>();
          for (var header : record.headers()) headers.add(Arrays.asList(header.key(), header.value()));
          records.add(Arrays.asList(record.partition(), record.offset(), record.timestamp(), record.key(), record.value(), headers));
        }
      }
      return records;
    }
  }
}
