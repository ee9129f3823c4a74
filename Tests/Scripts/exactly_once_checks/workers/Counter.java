import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ListOffsetsOptions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.IsolationLevel;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.TopicExistsException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Counts each key's records with the calls that Kafka Streams makes for exactly_once_v2. See ../crew.py. */
public final class Counter implements ConsumerRebalanceListener {
    private static final String CHANGELOG = "counts";
    private static final int ABORT_EVERY = 10;
    private static final Duration PAUSE = Duration.ofMillis(200);

    private final Map<String, Object> connections;
    private final Path holdFile;
    private final Admin admin;
    private final KafkaProducer<String, String> producer;
    private final KafkaConsumer<String, String> consumer;
    private final KafkaConsumer<String, String> restorer;
    /** The counts of each partition that has been restored. */
    private final Map<Integer, Map<String, Integer>> stores = new HashMap<>();

    private Counter(String bootstrap, String identity, String timeout, String name) {
        connections = Map.of(
            "bootstrap.servers", bootstrap, "client.id", name, "enable.metrics.push", false,
            "request.timeout.ms", 2000, "socket.connection.setup.timeout.ms", 1000,
            "socket.connection.setup.timeout.max.ms", 1000, "metadata.max.age.ms", 1000);
        holdFile = Path.of(name + ".hold");
        admin = Admin.create(connections);
        producer = new KafkaProducer<>(
            settings(Map.of("transactional.id", identity, "transaction.timeout.ms", timeout,
                            "delivery.timeout.ms", Integer.MAX_VALUE)),
            new StringSerializer(), new StringSerializer());
        consumer = reader(Map.of(
            "group.id", "chain", "enable.auto.commit", false, "session.timeout.ms", 4000, "heartbeat.interval.ms", 500,
            "partition.assignment.strategy", "org.apache.kafka.clients.consumer.CooperativeStickyAssignor",
            "internal.throw.on.fetch.stable.offset.unsupported", true));
        restorer = reader(Map.of("client.id", name + "-restore", "fetch.max.wait.ms", 50));
    }

    public static void main(String[] words) {
        try {
            new Counter(words[0], words[1], words[2], words[3]).work();
        } catch (Exception error) {
            report(error);
            error.printStackTrace();
            System.exit(1);
        }
    }

    private static void report(Throwable error) {
        var cause = error;
        while (cause.getCause() != null) {
            cause = cause.getCause();
        }
        System.out.println("error " + cause.getClass().getSimpleName() + " " + error);
    }

    private Map<String, Object> settings(Map<String, Object> own) {
        var all = new HashMap<>(connections);
        all.putAll(own);
        return all;
    }

    private KafkaConsumer<String, String> reader(Map<String, Object> own) {
        var all = settings(own);
        all.putAll(Map.of("isolation.level", "read_committed", "auto.offset.reset", "earliest"));
        return new KafkaConsumer<>(all, new StringDeserializer(), new StringDeserializer());
    }

    private void work() throws Exception {
        producer.initTransactions();
        createChangelog();
        consumer.subscribe(List.of("input"), this);
        for (int number = 1; ; number++) {
            Thread.sleep(PAUSE.toMillis());
            var records = consumer.poll(PAUSE);
            if (!records.isEmpty() && !process(records, number % ABORT_EVERY > 0)) {
                producer.abortTransaction();
                onPartitionsRevoked(records.partitions());
                records.partitions().forEach(each -> consumer.seek(each, records.records(each).get(0).offset()));
            }
        }
    }

    private void createChangelog() throws Exception {
        var topic = new NewTopic(CHANGELOG, 3, (short) -1)
            .configs(Map.of("cleanup.policy", "compact", "segment.ms", "1"));
        try {
            admin.createTopics(List.of(topic)).all().get();
        } catch (ExecutionException error) {
            if (!(error.getCause() instanceof TopicExistsException)) {
                throw error;
            }
        }
    }

    /** Returns whether the transaction is committed. If not, it is still open. */
    private boolean process(ConsumerRecords<String, String> records, boolean shouldCommit) throws Exception {
        for (var each : records.partitions()) {
            if (!stores.containsKey(each.partition())) {
                stores.put(each.partition(), restore(new TopicPartition(CHANGELOG, each.partition())));
            }
        }
        var group = consumer.groupMetadata();
        producer.beginTransaction();
        for (var record : records) {
            var count = stores.get(record.partition()).merge(record.key(), 1, Integer::sum);
            producer.send(new ProducerRecord<>(CHANGELOG, record.partition(), record.key(), count.toString()));
            producer.send(new ProducerRecord<>("output", record.value(), record.value() + " " + count));
        }
        producer.flush();
        if (!shouldCommit) {
            return false;
        }
        hold();
        try {
            producer.sendOffsetsToTransaction(records.nextOffsets(), group);
        } catch (CommitFailedException error) {
            report(error);
            return false;
        }
        producer.commitTransaction();
        return true;
    }

    /** Reads up to the high watermark, and so waits for every transaction that is open in the changelog. */
    private Map<String, Integer> restore(TopicPartition partition) throws Exception {
        var options = new ListOffsetsOptions(IsolationLevel.READ_UNCOMMITTED);
        var end = admin.listOffsets(Map.of(partition, OffsetSpec.latest()), options).partitionResult(partition).get();
        var store = new HashMap<String, Integer>();
        System.out.println("restoring " + partition + " up to " + end.offset());
        restorer.assign(List.of(partition));
        restorer.seekToBeginning(List.of(partition));
        while (restorer.position(partition) < end.offset()) {
            restorer.poll(Duration.ofMillis(50)).forEach(each -> store.put(each.key(), Integer.valueOf(each.value())));
        }
        restorer.unsubscribe();
        System.out.println("restored");
        return store;
    }

    private void hold() throws InterruptedException {
        if (Files.exists(holdFile)) {
            System.out.println("holding");
            while (Files.exists(holdFile)) {
                Thread.sleep(5);
            }
            System.out.println("released");
        }
    }

    @Override
    public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
        partitions.forEach(each -> stores.remove(each.partition()));
    }

    @Override
    public void onPartitionsAssigned(Collection<TopicPartition> partitions) {}
}
