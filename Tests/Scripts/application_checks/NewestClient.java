// Uses the consumer protocol and reassignments with Apache Kafka's own client. It prints one line for each case.
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.serialization.*;

public class NewestClient {
    static final int COUNT = 300;
    static String brokers;
    static Admin admin;

    static Map<String, Object> settings(Object... pairs) {
        var all = new HashMap<String, Object>(Map.of("bootstrap.servers", brokers, "enable.metrics.push", false));
        for (int at = 0; at < pairs.length; at += 2) all.put((String) pairs[at], pairs[at + 1]);
        return all;
    }

    static KafkaConsumer<String, String> consumer(String group, String protocol) {
        return new KafkaConsumer<>(
            settings("group.id", group, "group.protocol", protocol, "auto.offset.reset", "earliest",
                "enable.auto.commit", false, "isolation.level", "read_committed", "max.poll.records", 10),
            new StringDeserializer(), new StringDeserializer());
    }

    static KafkaProducer<String, String> producer(Object... pairs) {
        return new KafkaProducer<>(settings(pairs), new StringSerializer(), new StringSerializer());
    }

    static void check(String name, boolean holds, Object found) {
        System.out.println((holds ? "holds\t" : "fails\t") + name + "\t" + found);
    }

    static ConsumerRecords<String, String> poll(Consumer<String, String> consumer) {
        return consumer.poll(Duration.ofMillis(50));
    }

    static String failure(Callable<?> body) {
        try {
            while (true) body.call();
        } catch (Exception error) {
            return error.toString();
        }
    }

    static ConsumerGroupDescription describe(String group) throws Exception {
        return admin.describeConsumerGroups(List.of(group)).all().get().get(group);
    }

    /** A second member joins while the first one copies. */
    static void copy() throws Exception {
        try (var one = consumer("copy", "consumer"); var other = consumer("copy", "consumer");
                var producer = producer("transactional.id", "copy")) {
            producer.initTransactions();
            one.subscribe(new SubscriptionPattern("in-.*"));
            int copied = 0;
            while (copied < COUNT || one.assignment().size() != 2 || other.assignment().size() != 2) {
                if (copied > 0 && other.subscription().isEmpty()) other.subscribe(List.of("in-1"));
                for (var member : copied > 0 ? List.of(one, other) : List.of(one)) {
                    var records = poll(member);
                    if (records.isEmpty()) continue;
                    producer.beginTransaction();
                    for (var record : records) producer.send(new ProducerRecord<>("out", record.value()));
                    producer.sendOffsetsToTransaction(records.nextOffsets(), member.groupMetadata());
                    producer.commitTransaction();
                    copied += records.count();
                }
            }
            var group = describe("copy");
            check("two members are described", group.type() == GroupType.CONSUMER && group.members().size() == 2, group);
            one.commitSync();
            try (var classic = consumer("copy", "classic")) {
                classic.subscribe(List.of("in-1"));
                var found = failure(() -> poll(classic));
                check("a classic member is refused", found.contains("InconsistentGroupProtocol"), found);
            }
        }
    }

    /** The group changes its protocol in the middle of the topic. */
    static void read() throws Exception {
        var values = new ArrayList<String>();
        for (var protocol : List.of("classic", "consumer")) {
            try (var reader = consumer("reader", protocol)) {
                reader.subscribe(List.of("out"));
                int wanted = protocol.equals("classic") ? COUNT / 2 : COUNT;
                while (values.size() < wanted) poll(reader).forEach(record -> values.add(record.value()));
                reader.commitSync();
                var type = describe("reader").type();
                check("a group is described as " + protocol, type == GroupType.parse(protocol), type);
            }
        }
        check("each record is read once", values.size() == COUNT && Set.copyOf(values).size() == COUNT, values.size());
    }

    static void move() throws Exception {
        var partition = new TopicPartition("out", 0);
        var wanted = List.of(3, 2);
        admin.alterPartitionReassignments(Map.of(partition, Optional.of(new NewPartitionReassignment(wanted))))
            .all().get();
        while (!admin.listPartitionReassignments().reassignments().get().isEmpty()) Thread.sleep(100);
        var replicas = admin.describeTopics(List.of("out")).allTopicNames().get().get("out").partitions().get(0)
            .replicas().stream().map(Node::id).toList();
        check("a partition moves", replicas.equals(wanted), replicas);
        var found = failure(() -> admin.alterPartitionReassignments(Map.of(partition, Optional.empty())).all().get());
        check("a complete move can't be cancelled", found.contains("NoReassignmentInProgress"), found);
    }

    static void declined() {
        try (var shared = new KafkaShareConsumer<>(
                settings("group.id", "shared"), new StringDeserializer(), new StringDeserializer())) {
            shared.subscribe(List.of("out"));
            var found = failure(() -> shared.poll(Duration.ofMillis(50)));
            check("a share consumer fails", found.contains("UnsupportedVersion"), found);
        }
        var found = failure(() -> admin.describeUserScramCredentials().all().get());
        check("the calls for SCRAM fail", found.contains("UnsupportedVersion"), found);
    }

    public static void main(String[] arguments) throws Exception {
        brokers = arguments[0];
        admin = Admin.create(settings());
        admin.createTopics(List.of(new NewTopic("in-1", 4, (short) 3), new NewTopic("out", Map.of(0, List.of(1)))))
            .all().get();
        try (var producer = producer()) {
            for (int number = 0; number < COUNT; number++) {
                producer.send(new ProducerRecord<>("in-1", number % 4, null, "" + number));
            }
        }
        copy();
        move();
        read();
        declined();
        admin.close();
    }
}
